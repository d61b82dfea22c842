/** The operations of the system call sweep, and what must hold after each. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { Maintenance } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { messageOf } from "../../../src/lib/caught.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { databaseOf, fillFile } from "../../framework/corrupt-files.ts";
import type { ExecResult } from "../../framework/exec.ts";
import { httpGet } from "../../framework/http.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import { hangMs, type Member, type Site } from "./syscall-site.ts";

/**
 * Runs one trial: the operation under fail-call, and then the next attempt without it. Resolves with the
 * error of the first, or undefined if it succeeded.
 * @throws Error if a key is missing, the next attempt fails, or something hangs.
 */
export type Operation = () => Promise<string | undefined>;

type Keys = Map<string, string>;

const polling = { timeoutMs: hangMs, intervalMs: 100 };

/** The messages of a member that has given up for longer than a trial can wait. */
const gaveUp =
  /member halted|waiting to restore|waiting for an operator|cannot catch up|found no database.*\n.*requests a copy/;

/** Adds `count` keys to the member and to `keys`. Every other value is too large for the database's pages. */
async function write(member: Member, keys: Keys, count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    const key = `key${keys.size}`;
    const value = key.padEnd(i % 2 === 0 ? 100 : 9_000, "v");
    await member.client.put(key, value, { timeoutMs: hangMs });
    keys.set(key, value);
  }
}

/** Resolves with the keys that are missing or wrong, or with undefined if the member does not serve. */
async function missingKeys(member: Member, keys: Keys): Promise<string[] | undefined> {
  const found = await member.client.readAll(0).catch(() => undefined);
  if (found === undefined) return undefined;

  const values = new Map(found.rows.map(({ key, value }) => [key, value]));
  return [...keys.keys()].filter((key) => values.get(key) !== keys.get(key));
}

function lastErrorOf(server: ServerProcess): string {
  const lines = server.log().trimEnd().split("\n");
  return lines.findLast((line) => /"level":"(error|fatal)"/.test(line)) ?? lines.at(-1)!;
}

/** Waits until `isDone`. Resolves with the server's error if it exits or gives up first. */
async function errorUnless(server: ServerProcess, isDone: () => Promise<boolean>) {
  let error: string | undefined;
  const hasOutcome = async () => {
    // Calls to a member that is still starting would take much of the sweep's CPU time.
    const log = server.log();
    if (log.includes("ready to serve client requests") && (await isDone())) return true;

    const hasFailed = server.exit !== undefined || gaveUp.test(log);
    if (hasFailed) error = lastErrorOf(server);
    return hasFailed;
  };
  await eventually("the member serves or fails", hasOutcome, polling);
  return error;
}

/** Waits until the member serves, and checks its keys. Resolves with its error if it does not serve. */
async function errorUnlessServing(server: ServerProcess, member: Member, keys: Keys) {
  let missing: string[] | undefined;
  const error = await errorUnless(server, async () => {
    missing = await missingKeys(member, keys);
    return missing !== undefined;
  });

  assert.ok(!missing?.length, `the member serves without ${missing?.length} of ${keys.size} keys`);
  return error;
}

async function mustServe(site: Site, member: Member, flags: readonly string[], keys: Keys) {
  const server = site.spawn(member, flags);
  const error = await errorUnlessServing(server, member, keys);
  assert.ok(error === undefined, `the next start fails: ${error}`);
  return server;
}

const errorOf = ({ status, stderr }: ExecResult): string | undefined =>
  status === 0 ? undefined : `status ${status}: ${stderr.trim().split("\n").at(-1)}`;

async function mustRun(site: Site, args: readonly string[], input = ""): Promise<string> {
  const result = await site.run(args, { input });
  assert.ok(result.status === 0, `${args.slice(0, 2).join(" ")} fails without a fault: ${errorOf(result)}`);
  return result.stdout;
}

/** A start, a write and a stop. */
function starting(site: Site, member: Member, flags: readonly string[], saved: Keys): Operation {
  return async () => {
    const keys = new Map(saved);
    const error = await site.whileTracing(async () => {
      const server = site.spawn(member, flags, { isTraced: true });
      const startError = await errorUnlessServing(server, member, keys);
      const writeError = startError ?? (await write(member, keys, 1).catch(messageOf));
      await server.stop(hangMs);
      return startError ?? (server.exit?.status === 0 ? undefined : lastErrorOf(server)) ?? writeError;
    });

    await mustServe(site, member, flags, keys);
    return error ?? undefined;
  };
}

/** A command that replaces the data of a stopped member. */
function replacing(site: Site, member: Member, args: readonly string[], keys: Keys): Operation {
  return async () => {
    const error = errorOf(await site.whileTracing(() => site.run(args, { isTraced: true })));

    if (error !== undefined) {
      // A supervisor may start the member before the operator repeats the command.
      const server = site.spawn(member, []);
      await errorUnlessServing(server, member, keys);
      await server.stop(hangMs);
      await mustRun(site, args);
    }

    await mustServe(site, member, [], keys);
    return error;
  };
}

const snapshotCount = (backup: string): number =>
  readdirSync(backup, { recursive: true }).filter((name) => /snapshot-.*\.db$/.test(`${name}`)).length;

/** A stopped member that heals itself. */
interface BackedUp {
  readonly member: Member;
  readonly backup: string;
  readonly flags: readonly string[];
  readonly keys: Keys;
}

/** Its backup has all its keys. */
async function backedUpMember(site: Site): Promise<BackedUp> {
  const member = await site.addMember();
  const backup = join(site.root, "backup");
  mkdirSync(backup);
  const flags = [`--backup-to=${backup}`, "--recovery=automatic", "--initial-cluster-state=auto"];
  const keys: Keys = new Map();

  const server = await mustServe(site, member, flags, keys);
  await write(member, keys, 2);
  await eventually("the backup has a snapshot", () => snapshotCount(backup) > 0, polling);

  // The shutdown uploads these entries.
  await write(member, keys, 2);
  await server.stop(hangMs);
  return { member, backup, flags, keys };
}

const restoreCommand = ({ member, backup }: BackedUp): string[] => [
  "utl",
  "restore",
  `--from=${backup}`,
  "--replace",
  ...member.identityFlags,
];

/** Its WAL lacks the first keys, so it cannot rebuild its database without a base. */
async function restoredMember(site: Site): Promise<BackedUp> {
  const backedUp = await backedUpMember(site);
  const { member, backup, flags, keys } = backedUp;
  await mustRun(site, restoreCommand(backedUp));

  const earlierCount = snapshotCount(backup);
  const server = await mustServe(site, member, flags, keys);
  await eventually("the backup has a new snapshot", () => snapshotCount(backup) > earlierCount, polling);

  await write(member, keys, 2);
  await server.stop(hangMs);
  return backedUp;
}

/** Adds keys that only the data directory has, so that a needless restore loses some. */
async function memberAheadOfBackup(site: Site, prepare = backedUpMember): Promise<BackedUp> {
  const { member, backup, flags, keys } = await prepare(site);
  const server = await mustServe(site, member, [...flags, "--backup-delay=1h"], keys);
  await write(member, keys, 2);
  await server.kill();
  return { member, backup, flags, keys };
}

function corruptDatabase({ dataDir }: Member): void {
  const database = databaseOf(dataDir);
  for (const suffix of ["-wal", "-shm"]) rmSync(`${database}${suffix}`, { force: true });
  fillFile(database, 0, 4096);
}

async function start(site: Site): Promise<Operation> {
  const { member, flags, keys } = await memberAheadOfBackup(site);
  return starting(site, member, [...flags, `--audit-log=${join(site.root, "audit.log")}`], keys);
}

async function importEtcd(site: Site): Promise<Operation> {
  const member = await site.addMember();
  const keys: Keys = new Map();

  const etcd = site.spawn(member, [], { binary: await tool("etcd") });
  await etcd.ready(hangMs, polling.intervalMs);
  await write(member, keys, 4);
  await etcd.stop(hangMs);
  return starting(site, member, [], keys);
}

async function restore(site: Site): Promise<Operation> {
  const backedUp = await backedUpMember(site);
  return replacing(site, backedUp.member, restoreCommand(backedUp), backedUp.keys);
}

async function automaticRestore(site: Site): Promise<Operation> {
  const { member, flags, keys } = await backedUpMember(site);
  rmSync(member.dataDir, { recursive: true });

  // The member first watches the target for three times this delay.
  return starting(site, member, [...flags, "--backup-delay=300ms"], keys);
}

async function repair(site: Site): Promise<Operation> {
  const { member, keys } = await backedUpMember(site);
  corruptDatabase(member);
  return replacing(site, member, ["utl", "repair", `--data-dir=${member.dataDir}`], keys);
}

async function automaticRepair(site: Site): Promise<Operation> {
  const { member, flags, keys } = await memberAheadOfBackup(site);
  corruptDatabase(member);
  return starting(site, member, flags, keys);
}

async function baseFromBackup(site: Site): Promise<Operation> {
  const { member, flags, keys } = await memberAheadOfBackup(site, restoredMember);
  corruptDatabase(member);
  return starting(site, member, flags, keys);
}

async function repairWithBase(site: Site): Promise<Operation> {
  const { member, backup, keys } = await memberAheadOfBackup(site, restoredMember);
  corruptDatabase(member);

  const configFile = join(site.root, "etclite.yml");
  writeFileSync(configFile, JSON.stringify({ "data-dir": member.dataDir, "backup-to": backup }));
  return replacing(site, member, ["utl", "repair", `--config-file=${configFile}`], keys);
}

/** One of two voters has a corrupt database, so there is no leader. Both began with a snapshot. */
async function baseFromPeer(site: Site): Promise<Operation> {
  const [peer, member] = [await site.addMember("n1"), await site.addMember("n2")];
  const cluster = `--initial-cluster=n1=${peer.peerUrl},n2=${member.peerUrl}`;
  const flags = [cluster, "--initial-cluster-state=auto"];
  const keys: Keys = new Map();

  const snapshot = join(site.root, "snapshot.db");
  const source = await mustServe(site, peer, [], keys);
  await write(peer, keys, 2);
  await mustRun(site, ["ctl", `--endpoints=127.0.0.1:${peer.clientPort}`, "snapshot", "save", snapshot]);
  await source.stop(hangMs);
  rmSync(peer.dataDir, { recursive: true });

  for (const { identityFlags } of [peer, member])
    await mustRun(site, ["utl", "snapshot", "restore", snapshot, ...identityFlags, cluster]);
  await Promise.all([peer, member].map((voter) => mustServe(site, voter, flags, keys)));
  await write(member, keys, 2);
  await site.killAll();
  corruptDatabase(member);

  const startMember = starting(site, member, flags, keys);
  return () => {
    site.spawn(peer, flags);
    return startMember();
  };
}

/** A learner returns to a leader that has trimmed its log. */
async function snapshotInstallation(site: Site): Promise<Operation> {
  const [leader, learner] = [await site.addMember("n1"), await site.addMember("n2")];
  const leaderFlags = ["--snapshot-count=2", "--snapshot-catchup-entries=1"];
  const learnerFlags = [
    `--initial-cluster=n1=${leader.peerUrl},n2=${learner.peerUrl}`,
    "--initial-cluster-state=existing",
  ];
  const keys: Keys = new Map();

  // A learner serves only serializable reads, which may be stale until it has caught up.
  const hasCaughtUp = async () => {
    const read = (key: string) => learner.client.get(key, { serializable: true }).catch(() => undefined);
    for (const [key, value] of [...keys].reverse()) if ((await read(key)) !== value) return false;
    return true;
  };
  const catchUp = async (isTraced: boolean) => {
    const server = site.spawn(learner, learnerFlags, { isTraced });
    const error = await errorUnless(server, hasCaughtUp);
    await server.stop(hangMs);
    return { error, hasSnapshot: server.log().includes("receiving database snapshot") };
  };

  const first = await mustServe(site, leader, leaderFlags, keys);
  await write(leader, keys, 2);
  await leader.client.memberAdd(learner.peerUrl, true);
  assert.equal((await catchUp(false)).error, undefined);
  await write(leader, keys, 8);
  await first.stop(hangMs);

  return async () => {
    await mustServe(site, leader, leaderFlags, keys);
    const { error, hasSnapshot } = await site.whileTracing(() => catchUp(true));

    const next = await catchUp(false);
    assert.ok(next.error === undefined, `the next start fails: ${next.error}`);
    assert.ok(hasSnapshot || next.hasSnapshot, "the learner has caught up without a snapshot");
    return error;
  };
}

async function defragmentation(site: Site): Promise<Operation> {
  const member = await site.addMember();
  const { client } = member;
  const saved: Keys = new Map();
  const defragment = () => client.call(Maintenance.method.defragment, {}, { timeoutMs: hangMs });

  // The free space precedes the live data, which therefore has to move.
  const first = await mustServe(site, member, [], saved);
  for (let i = 0; i < 40; i++) await client.put("replaced", "x".repeat(i % 2 === 0 ? 900 : 9_000));
  await write(member, saved, 6);
  await client.compact((await client.status()).revision, hangMs);
  await first.stop(hangMs);

  return async () => {
    const keys = new Map(saved);
    const server = site.spawn(member, [], { isTraced: true });
    assert.equal(await errorUnlessServing(server, member, keys), undefined);
    const error = await site.whileTracing(() => defragment().then(() => undefined, messageOf));

    const readiness = await httpGet(member.clientPort, "/readyz", hangMs).catch(() => undefined);
    if (error !== undefined && readiness?.status === 200) {
      await write(member, keys, 1)
        .then(defragment)
        .catch((again) => assert.fail(`the member was ready after "${error}", but then failed: ${again}`));
    }
    await server.stop(hangMs);

    await mustServe(site, member, [], keys);
    await defragment();
    assert.deepEqual(await missingKeys(member, keys), []);
    return error;
  };
}

/** The host is n1. The other address is reserved for documentation. */
const placements = ["n1=127.0.0.1", "n2=192.0.2.1"];

/** `init` or `join`, for a user who has a context for another cluster. */
function configuring(site: Site, args: readonly string[], input: string): Operation {
  const contextFile = join(site.root, "etclite", "ctl.yaml");
  mkdirSync(dirname(contextFile));
  writeFileSync(contextFile, "contexts:\n  other:\n    endpoints: other.example:2379\n");

  const dir = join(site.root, "host");
  const command = [...args, "--name=n1", `--config-file=${join(dir, "etclite.yml")}`];
  const readFiles = () => readdirSync(dir).map((name) => [name, readFileSync(join(dir, name), "utf8")]);
  const secretOf = () => readFiles().find(([name]) => name!.includes("secret"))![1];

  return async () => {
    const error = errorOf(await site.whileTracing(() => site.run(command, { isTraced: true, input })));
    const secret = error === undefined ? secretOf() : undefined;

    await mustRun(site, command, input);
    if (secret !== undefined)
      assert.ok(secretOf() === secret, "the repeated command has replaced the secret");
    await mustRun(site, ["utl", "join-token", command.at(-1)!]);

    const contexts = readFileSync(contextFile, "utf8");
    assert.ok(contexts.includes("other.example"), "the other context is lost");
    assert.ok(contexts.includes(dir), "the new context is missing");
    return error;
  };
}

const init = async (site: Site): Promise<Operation> => configuring(site, ["init", ...placements], "");

async function joinCluster(site: Site): Promise<Operation> {
  const configFile = join(site.root, "first", "etclite.yml");
  const token = await mustRun(site, ["init", ...placements, "--name=n2", `--config-file=${configFile}`]);
  rmSync(join(site.root, "etclite"), { recursive: true });
  return configuring(site, ["join"], token);
}

/** Each function creates the files with which every trial starts. */
export const operations: Readonly<Record<string, (site: Site) => Promise<Operation>>> = {
  "automatic repair": automaticRepair,
  "automatic restore": automaticRestore,
  "base from the backup": baseFromBackup,
  "base from a peer": baseFromPeer,
  "repair with a base": repairWithBase,
  "snapshot installation": snapshotInstallation,
  import: importEtcd,
  start,
  restore,
  repair,
  defragmentation,
  init,
  join: joinCluster,
};
