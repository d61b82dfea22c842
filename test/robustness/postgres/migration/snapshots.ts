/** Moves data between etcd, a Raft member and a shared log, by snapshot or from a member's cache. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { mustExec } from "../../../framework/exec.ts";
import { etcdDir } from "../../../framework/tools.ts";
import type { PartContext } from "../part.ts";
import { asRoot, fill, memberNames, stateOf, withoutHistory, write } from "./data.ts";
import { type Log, type MigrationServers, runChecks } from "./migration-servers.ts";

async function fromEtcdAndBack(site: MigrationServers, tools: string): Promise<void> {
  const [etcd, etcdctl, etcdutl] = ["etcd", "etcdctl", "etcdutl"].map((name) => join(tools, name));
  const source = await site.start("suite", [], etcd);
  await fill(source);
  const before = await stateOf(source);
  const log = site.newLog();
  const output = await site.utl("snapshot", "restore", await site.save(source, etcdctl), ...log.flags);
  assert.match(output, new RegExp(`created the shared log.*"revision": ${before.revision},`));
  const term = Number((await (await asRoot(source))("kv/range", { key: "AA==" })).header.raft_term);
  const [stored] = await site.postgres.sql<{ term: string }>(`SELECT term FROM ${log.schema}.log`);
  assert.ok(Number(stored!.term) >= term, `the log starts in term ${stored!.term}, below ${term}`);
  await source.kill();

  const [first, second] = [await site.start("first", log.flags), await site.start("second", log.flags)];
  for (const member of [first, second]) assert.deepEqual(await stateOf(member), before);
  assert.deepEqual(await memberNames(first), ["first", "second"]);
  await write(second, "shared");
  const after = await stateOf(first);
  assert.equal(after.revision, before.revision + 4);

  const file = await site.save(second, etcdctl);
  await mustExec(etcdutl!, ["snapshot", "restore", file, `--data-dir=${site.dataDir("etcd")}`]);
  await site.utl("snapshot", "restore", file, `--data-dir=${site.dataDir("raft")}`);
  const copy = site.newLog();
  await site.utl("snapshot", "restore", file, ...copy.flags);
  const starts = [
    ["etcd", [], etcd],
    ["raft", []],
    ["copy", copy.flags],
  ] as const;
  for (const [name, flags, binary] of starts) {
    const server = await site.start(name, flags, binary);
    assert.deepEqual(await stateOf(server), after, name);
    assert.deepEqual(await memberNames(server), [name]);
    await write(server, name);
    await server.kill();
  }
}

/** Returns a snapshot of a Raft member, and its state. */
async function raftSnapshot(site: MigrationServers) {
  const source = await site.start("suite");
  await fill(source);
  const saved = { file: await site.save(source), state: await stateOf(source) };
  await source.kill();
  return saved;
}

async function bumpsRevision(site: MigrationServers): Promise<void> {
  const { file, state } = await raftSnapshot(site);
  const log = site.newLog();
  const config = site.path("etclite.yaml");
  writeFileSync(config, log.flags.map((flag) => `${flag.slice(2).replace("=", ': "')}"\n`).join(""));
  await site.utl(
    "snapshot",
    "restore",
    file,
    `--config-file=${config}`,
    "--bump-revision=1000",
    "--mark-compacted",
  );
  const bumped = await stateOf(await site.start("member", log.flags));
  assert.deepEqual(withoutHistory(bumped), withoutHistory(state));
  assert.deepEqual([bumped.revision, bumped.compactRevision], [state.revision + 1000, state.revision + 1000]);
}

async function changesNothingOnError(site: MigrationServers): Promise<void> {
  const { file, state } = await raftSnapshot(site);
  const log = site.newLog();
  const fails = (expected: RegExp, ...args: string[]) =>
    site.utlFails(expected, "snapshot", "restore", ...args);
  const bytes = readFileSync(file);
  const [wrongHash, noHash] = [site.path("wrong-hash.db"), site.path("no-hash.db")];
  writeFileSync(noHash, bytes.subarray(0, -32));
  bytes[bytes.length - 1]! ^= 1;
  writeFileSync(wrongHash, bytes);
  await fails(/expected sha256/, wrongHash, ...log.flags);
  await fails(/snapshot missing hash/, noHash, ...log.flags);
  await fails(/--data-dir does not apply/, file, ...log.flags, "--data-dir=x");
  await fails(/requires a password; set --shared-log-password-file/, file, log.flags[0]!);
  await fails(/--shared-log-password-file needs --shared-log/, file, log.flags[1]!);
  await fails(/--shared-log: expected a URL/, file, "--shared-log=mysql://host/db");
  assert.deepEqual(await site.postgres.sql("SELECT FROM pg_namespace WHERE nspname = $1", [log.schema]), []);

  await site.utl("snapshot", "restore", noHash, "--skip-hash-check", ...log.flags);
  const before = await tablesOf(site, log);
  await fails(
    /has a log already, which was not changed/,
    file,
    "--bump-revision=5",
    "--mark-compacted",
    ...log.flags,
  );
  assert.deepEqual(await tablesOf(site, log), before);
  assert.deepEqual(await stateOf(await site.start("member", log.flags)), state);
}

const tablesOf = ({ postgres }: MigrationServers, { schema }: Log) =>
  Promise.all(
    ["cluster", "log", "snapshot", "part"].map((table) =>
      postgres.sql(`SELECT md5(t::text) FROM ${schema}.${table} t ORDER BY 1`),
    ),
  );

/** Leaves the cache of "second", a stopped member of a log that has another member. */
async function stoppedCache(site: MigrationServers) {
  const log = site.newLog();
  await site.utl("snapshot", "restore", (await raftSnapshot(site)).file, ...log.flags);
  const [first, second] = [await site.start("first", log.flags), await site.start("second", log.flags)];
  await write(first, "cached");
  const state = await stateOf(second);
  await second.stop();
  return { log, first, state };
}

async function forcesNewCluster(site: MigrationServers): Promise<void> {
  const { log, first, state } = await stoppedCache(site);
  await assert.rejects(site.start("second"), /is the cache of a shared log/);
  const forced = await site.start("second", ["--force-new-cluster"]);
  const raised = await stateOf(forced);
  assert.deepEqual([withoutHistory(raised), raised.revision], [withoutHistory(state), state.revision + 1e9]);
  assert.deepEqual(await memberNames(forced), ["second"]);
  await write(forced, "forced");
  const after = await stateOf(forced);
  await forced.kill();
  assert.deepEqual(await stateOf(first), state);

  await assert.rejects(site.start("second", log.flags), /belongs to a Raft member/);
  assert.match(await site.utl("check", `--data-dir=${site.dataDir("second")}`), /^log: /);
  assert.deepEqual(await stateOf(await site.start("second")), after);
}

async function toolsOnCache(site: MigrationServers): Promise<void> {
  const { log, state } = await stoppedCache(site);
  const dir = site.dataDir("second");
  const flag = `--data-dir=${dir}`;
  await site.utl("defrag", flag);
  assert.match(
    await site.utl("check", flag),
    /note: this is the cache of a shared log.*\nstart: .*set --shared-log.*\nno problems found/,
  );
  const { revision: hashRevision, compactRevision, hash } = state;
  assert.deepEqual(JSON.parse(await site.utl("hashkv", dir, "-w", "json")), {
    hash,
    hashRevision,
    compactRevision,
  });
  await site.utlFails(/cache of a shared log and needs no repair: remove it/, "repair", flag);
  await site.utlFails(
    /cache of a shared log.*snapshot save/,
    "export",
    flag,
    `--to-etcd=${site.path("exported")}`,
  );
  assert.ok(!existsSync(site.path("exported")));
  assert.deepEqual(await stateOf(await site.start("second", log.flags)), state);
}

/** `toolsDir` contains etcd, etcdctl and etcdutl. Without it, they are built. */
export async function migrationBySnapshot(context: PartContext, toolsDir: string | undefined): Promise<void> {
  const tools = toolsDir ?? (await etcdDir());
  await runChecks(context, {
    "moves etcd's data into a shared log, and from there to etcd, Raft and another log": (site) =>
      fromEtcdAndBack(site, tools),
    "bumps the revision, and takes the log from a configuration file": bumpsRevision,
    "rejects bad snapshots, bad flags and an existing log without changing the database":
      changesNothingOnError,
    "starts a separate Raft cluster from a cache only with --force-new-cluster": forcesNewCluster,
    "runs each offline tool on a cache, or explains why not": toolsOnCache,
  });
}
