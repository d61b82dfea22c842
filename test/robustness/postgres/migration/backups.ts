/** `--backup-to` on members of a shared log, and restores from such a backup. */
import assert from "node:assert/strict";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import type { Part } from "../part.ts";
import { fill, type State, stateOf, withoutHistory, write } from "./data.ts";
import { type Log, type MigrationServers, runChecks } from "./migration-servers.ts";

const jumpRevisions = 1_000_000_000;

interface Chain {
  readonly timeline: string;
  readonly to: { readonly revision: number };
  readonly snapshots: readonly string[];
}

/** A backup target. */
class Backup {
  readonly flags: readonly string[];
  readonly from: string;
  readonly #site: MigrationServers;
  #restores = 0;

  constructor(site: MigrationServers, name = "backup") {
    this.#site = site;
    this.flags = [`--backup-to=${site.path(name)}`, "--backup-delay=1s"];
    this.from = `--from=${site.path(name)}`;
  }

  async chains(): Promise<Chain[]> {
    const { status, stdout } = await this.#site.tryUtl("backups", this.from, "-w", "json");
    return status === 0 ? JSON.parse(stdout).chains : [];
  }

  /** Waits until a chain ends at the state's revision. */
  async reaches(state: State): Promise<State> {
    const isReached = async () => (await this.chains()).some(({ to }) => to.revision === state.revision);
    await eventually(`the backup has revision ${state.revision}`, isReached, { intervalMs: 300 });
    return state;
  }

  /**
   * Restores into a new shared log or a data directory, and resolves to the state of a server that starts
   * from there.
   */
  async restore(into: "log" | "dir", ...flags: readonly string[]): Promise<State> {
    const site = this.#site;
    const name = `restored-${++this.#restores}`;
    const log = into === "log" ? site.newLog().flags : undefined;
    await site.utl("restore", this.from, ...flags, ...(log ?? [`--data-dir=${site.dataDir(name)}`]));
    const server = await site.start(name, log);
    return stateOf(server).finally(() => server.kill());
  }
}

const exactly = ({ revision }: State) => [`--to-revision=${revision}`, "--keep-revisions"];

async function acrossMembers(site: MigrationServers): Promise<void> {
  const backup = new Backup(site);
  const flags = [...site.newLog().flags, ...backup.flags];
  const first = await site.start("first", flags);
  await fill(first);
  const beforeFailover = await backup.reaches(await stateOf(first));
  const second = await site.start("second", flags);
  // The next leader must upload what this one has not.
  await write(second, "forwarded");
  await first.kill();
  await second.logged(/became leader/);
  await write(second, "failover");
  const afterFailover = await backup.reaches(await stateOf(second));
  const time = new Date().toISOString();
  await second.kill();
  const third = await site.start("third", flags);
  await write(third, "replaced");
  const latest = await backup.reaches(await stateOf(third));
  await third.stop();

  assert.deepEqual(
    (await backup.chains()).map(({ snapshots }) => snapshots.length),
    [1],
  );
  await site.utl("drill", backup.from, "--all");
  assert.deepEqual(await backup.restore("dir", ...exactly(beforeFailover)), beforeFailover);
  assert.deepEqual(await backup.restore("log", `--to-time=${time}`, "--keep-revisions"), afterFailover);
  const bumped = await backup.restore("log");
  assert.deepEqual(withoutHistory(bumped), withoutHistory(latest));
  assert.equal(bumped.revision, latest.revision + 1e12);
}

/**
 * Runs a member that writes, and then removes its entries from the log, as a failover to a lagging replica
 * would.
 */
async function loseWrites(site: MigrationServers, { schema, flags }: Log, backup: Backup): Promise<State> {
  const [end] = await site.postgres.sql<{ max: string }>(`SELECT max(last_index) FROM ${schema}.log`);
  const member = await site.start("member", [...flags, ...backup.flags]);
  await backup.reaches(await stateOf(member));
  await write(member, "lost");
  const lost = await backup.reaches(await stateOf(member));
  await member.stop();
  await site.postgres.sql(`DELETE FROM ${schema}.log WHERE first_index > $1`, [end!.max]);
  return lost;
}

/**
 * Loses writes that were backed up to `lostTo`, lets the member recover with a revision jump, and writes
 * again.
 */
async function jump(site: MigrationServers, backup: Backup, lostTo: Backup) {
  const log = site.newLog();
  const start = () => site.start("member", [...log.flags, ...backup.flags]);
  const first = await start();
  await fill(first);
  const before = await backup.reaches(await stateOf(first));
  await first.stop();
  const lost = await loseWrites(site, log, lostTo);
  const member = await start();
  const jumped = await stateOf(member);
  assert.equal(jumped.revision, lost.revision + jumpRevisions);
  const file = await site.save(member);
  await write(member, "after");
  const after = await backup.reaches(await stateOf(member));
  await member.stop();
  return { before, lost, jumped, file, after };
}

async function throughJump(site: MigrationServers): Promise<void> {
  const backup = new Backup(site);
  const { before, lost, jumped, file, after } = await jump(site, backup, new Backup(site, "elsewhere"));
  await site.utl("drill", backup.from, "--all");
  assert.deepEqual(
    (await backup.chains()).map(({ snapshots }) => snapshots.length),
    [1],
  );
  assert.deepEqual(await backup.restore("log", "--keep-revisions"), after);
  assert.deepEqual(await backup.restore("dir", ...exactly(jumped)), jumped);
  assert.deepEqual(await backup.restore("dir", ...exactly(before)), before);
  const skipped = [backup.from, ...exactly(lost), `--data-dir=${site.dataDir("skipped")}`];
  await site.utlFails(/revision \d+ is not in the backup: the cluster skipped it/, "restore", ...skipped);

  // In this snapshot, no key has a revision near the store's.
  const log = site.newLog();
  await site.utl("snapshot", "restore", file, "--bump-revision=10", "--mark-compacted", ...log.flags);
  assert.equal((await stateOf(await site.start("bumped", log.flags))).revision, jumped.revision + 10);
}

async function keepsLostWrites(site: MigrationServers): Promise<void> {
  const backup = new Backup(site);
  const { lost, after } = await jump(site, backup, backup);
  await site.utlFails(/2 separate histories/, "restore", backup.from, ...site.newLog().flags);
  await site.utlFails(/2 separate histories/, "drill", backup.from, "--all");
  const chains = await backup.chains();
  for (const state of [lost, after]) {
    const { timeline } = chains.find(({ to }) => to.revision === state.revision)!;
    await site.utl("drill", backup.from, "--all", `--timeline=${timeline}`);
    assert.deepEqual(await backup.restore("log", `--timeline=${timeline}`, "--keep-revisions"), state);
  }
}

export const migrationByBackup: Part = (context) =>
  runChecks(context, {
    "continues one history after a failover and on a member without data": acrossMembers,
    "continues through a revision jump, and restores the points on both sides of it": throughJump,
    "keeps writes that the log has lost as a separate history": keepsLostWrites,
  });
