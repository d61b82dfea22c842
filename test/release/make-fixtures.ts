/**
 * `bun test/release/make-fixtures.ts VERSION` builds a released version, has it write the fixtures that
 * test/fixtures/VERSION lacks, and records its responses. It needs PostgreSQL. test/fixtures/README.md
 * describes the contents.
 */
import assert from "node:assert/strict";
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import type { JsonObject } from "@bufbuild/protobuf";
import { create } from "tar";
import { Permission_Type } from "../../src/codec/gen/authpb/auth_pb.ts";
import { Auth, KV, Lease } from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { StoreProcess } from "../../src/embed/testing/store-process.ts";
import { eventually } from "../../src/lib/testing/eventually.ts";
import { Cluster, flagsOf } from "../framework/cluster/cluster.ts";
import { ClusterMember } from "../framework/cluster/member.ts";
import { mustExec } from "../framework/exec.ts";
import { projectOf } from "../framework/npm-package.ts";
import { repository } from "../framework/paths.ts";
import { PostgresServer } from "../framework/postgres.ts";
import { type Released, releasedBuild } from "../framework/released.ts";
import { runRestoreStep } from "../framework/restore-procedure.ts";
import { scratchDir } from "../framework/scratch.ts";
import type { Login, TestClient } from "../framework/test-client.ts";
import { untilRedundant } from "../robustness/witness/test-witness.ts";
import { setUpEncryptedHost } from "./encrypted-host.ts";
import {
  dailyTtlSeconds,
  fixturesOf,
  type RecordedEmbedded,
  type RecordedHost,
  witnessKey,
} from "./fixtures.ts";
import { agreedState, storedState } from "./state.ts";
import { Host } from "./upgrade/host.ts";

const version = process.argv[2] as Released;
const scratch = scratchDir("fixtures");
const build = await releasedBuild(version);
const { binary } = build;
const fixtures = fixturesOf(version);
mkdirSync(fixtures, { recursive: true });

/** Low enough that the WAL contains snapshot records, with entries after the last one. */
const settings = { "snapshot-count": 40, "snapshot-catchup-entries": 5 };

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const put = (client: TestClient, key: string, value: string | Uint8Array, lease = 0n) =>
  client.call(KV.method.put, {
    key: bytes(key),
    value: typeof value === "string" ? bytes(value) : value,
    lease,
  });

/** Compresses well, although no two of its blocks of 512 bytes are equal. */
function largeValue(name: string, length: number): string {
  const blocks = Array.from({ length: Math.ceil(length / 512) }, (_, at) => `${name} ${at}`.padEnd(512));
  return blocks.join("").slice(0, length);
}

/** The users of the fixtures that have authentication. */
const logins = [
  { name: "root", password: "change-me", role: "root" },
  { name: "alice", password: "secret", role: "app" },
] as const;

/**
 * Writes keys with several revisions, large values, deletions, a transaction and practically permanent
 * leases, and compacts part of the history.
 */
async function fill(client: TestClient, leases: readonly [bigint, bigint]): Promise<void> {
  for (let i = 0; i < 60; i++) await put(client, `app/${i % 20}`, `${i}`);
  // The compaction frees the blocks of the first value. Values from 2,048 bytes have a file of their own.
  for (const name of ["compacted", "kept"]) await put(client, "large/replaced", largeValue(name, 5000));
  const { header } = await put(client, "bytes", Uint8Array.of(0, 255, 10, 13));
  await client.call(KV.method.compact, { revision: header!.revision, physical: true });
  await put(client, "empty", "");
  for (const length of [2047, 2048, 100_000]) await put(client, `large/${length}`, largeValue("new", length));
  await client.call(KV.method.deleteRange, { key: bytes("app/1"), rangeEnd: bytes("app/2") });
  for (const ID of leases) await client.call(Lease.method.leaseGrant, { ID, TTL: 3_000_000_000n });
  await put(client, "leased/a", "a", leases[0]);
  await put(client, "leased/b", "b", leases[0]);
  const [a, b] = ["txn/a", "txn/b"].map((key) => ({
    request: { case: "requestPut" as const, value: { key: bytes(key), value: bytes("both") } },
  }));
  await client.call(KV.method.txn, { success: [a!, b!] });
  await put(client, "app/3", "newest");
}

async function addUsers(client: TestClient): Promise<void> {
  await client.call(Auth.method.roleAdd, { name: "app" });
  const perm = { permType: Permission_Type.READWRITE, key: bytes("app/"), rangeEnd: bytes("app0") };
  await client.call(Auth.method.roleGrantPermission, { name: "app", perm });
  for (const { name, password, role } of logins) {
    await client.call(Auth.method.userAdd, { name, password });
    await client.call(Auth.method.userGrantRole, { user: name, role });
  }
  await client.call(Auth.method.authEnable, {});
}

/** Waits until all clients' members have reached `revision`, and returns the state that they agree on. */
async function stateAt(revision: number, clients: readonly TestClient[]): Promise<JsonObject> {
  for (const client of clients)
    await eventually("the member has caught up", async () => (await client.status()).revision === revision);

  const [state, ...others] = await Promise.all(clients.map(storedState));
  for (const other of others) assert.deepEqual(other, state);
  return { ...state, ...(await agreedState(clients[0]!)) };
}

/**
 * Restarts the members cleanly so that their databases are complete and small, then kills them after two more
 * writes so that some data exists only in the WAL. Returns their last state.
 */
async function killAfterWrites(cluster: Cluster, login?: Login): Promise<JsonObject> {
  await cluster.stop();
  await cluster.startAll();
  const clients = cluster.members.map(({ client }) => client);
  if (login) for (const client of clients) await client.login(login);

  await clients[0]!.put("app/4", largeValue("newer", 3000));
  const state = await stateAt(await clients[0]!.put("app/4", "newest"), clients);
  // A member persists its commit index with its next write, or after five seconds.
  await setTimeout(6_000);
  await cluster.close();
  return state;
}

const saveJson = (name: string, recorded: object): void =>
  writeFileSync(join(fixtures, `${name}.json`), JSON.stringify(recorded));

/** Saves `paths`, which are relative to `cwd`. */
async function saveFiles(name: string, paths: readonly string[], cwd = join(scratch, name)): Promise<void> {
  const options = { cwd, gzip: { level: 9 }, portable: true, mtime: new Date(0) };
  // The disk reserve is 64 MiB of zeros, which a member creates again. The holder's record has a local path.
  const filter = (path: string) => !path.endsWith("/reserve") && !path.endsWith("/processes/holder");
  await create({ file: join(fixtures, `${name}.tar.gz`), filter, ...options }, [...paths]);
}

const dataDirsOf = (members: readonly ClusterMember[]): string[] => members.map(({ name }) => `${name}/data`);

async function alone(): Promise<void> {
  const dir = join(scratch, "alone");
  const outputs = {
    "backup-to": join(dir, "backup"),
    "backup-delay": "1s",
    "audit-log": join(dir, "audit.log"),
  };
  const cluster = await Cluster.start({ binary, dir, size: 1, settings: { ...settings, ...outputs } });
  const [{ client, url }] = cluster.members as [ClusterMember];
  await fill(client, [7n, 8n]);
  await addUsers(client);

  await client.login(logins[1]);
  await client.put("app/audited", "by alice");
  await assert.rejects(client.put("denied", "by alice"), /permission denied/);

  const snapshot = join(scratch, "backup.db");
  const [{ name, password }] = logins;
  const args = ["ctl", "--endpoints", url, "--user", `${name}:${password}`, "snapshot", "save", snapshot];
  await mustExec(binary, args);
  writeFileSync(join(fixtures, "backup.db.gz"), gzipSync(readFileSync(snapshot), { level: 9 }));

  saveJson("alone", { ...(await killAfterWrites(cluster, logins[0])), logins });
  await saveFiles("alone", [...dataDirsOf(cluster.members), "backup", "audit.log", "audit.denied.log"]);
}

async function three(): Promise<void> {
  const cluster = await Cluster.start({ binary, dir: join(scratch, "three"), size: 3, settings });
  for (const [at, { client }] of cluster.members.entries())
    await fill(client, [BigInt(at * 2 + 1), BigInt(at * 2 + 2)]);

  saveJson("three", await killAfterWrites(cluster));
  await saveFiles("three", dataDirsOf(cluster.members));
}

/** The hub is a single member, whose data directory holds the witness's record. */
async function pair(): Promise<void> {
  const dir = join(scratch, "pair");
  const hub = await ClusterMember.create("hub", { binary, dir });
  hub.start(flagsOf([hub]));
  await hub.ready();
  const cluster = await Cluster.start({ binary, dir, size: 2, settings: { witness: hub.url + witnessKey } });
  await untilRedundant(cluster.members.map(({ clientPort }) => clientPort));

  // The leader writes this field shortly after the pair has become redundant.
  const readRecord = async () => JSON.parse((await hub.client.get(witnessKey))!) as JsonObject;
  await eventually("the record has a paired term", async () => "pairedTerm" in (await readRecord()));

  const [solo, other] = cluster.members as [ClusterMember, ClusterMember];
  await solo.client.put("paired", "on both members");
  await other.stop();
  await solo.postPut("solo", "only on n1");
  await solo.kill();

  saveJson("pair", { record: await readRecord() });
  await hub.stop();
  await saveFiles("pair", dataDirsOf([hub, solo, other]));
}

async function sharedLog(): Promise<void> {
  const server = await PostgresServer.start();
  const dir = join(scratch, "shared-log");
  const cluster = await Cluster.start({ binary, dir, size: 1, settings: { "shared-log": server.url() } });
  const [{ client }] = cluster.members as [ClusterMember];
  await fill(client, [7n, 8n]);
  await addUsers(client);
  await client.login(logins[0]);

  saveJson("shared-log", { ...(await stateAt(await client.put("app/4", "newest"), [client])), logins });
  await cluster.stop();
  await runRestoreStep("pg_dump", { server, schema: "etclite", binary, dir });
  copyFileSync(join(dir, "etclite.dump"), join(fixtures, "shared-log.dump"));
}

async function init(): Promise<void> {
  // `init` writes absolute paths, so this one is the same on every machine. It must not exist yet.
  const dir = "/tmp/etclite-fixture";
  mkdirSync(dir, { mode: 0o700 });
  try {
    await using host = await Host.create("n1", dir, build);
    await setUpEncryptedHost(host, join(dir, "backup"));
    writeFileSync(join(dir, "token"), await host.printToken());
    await host.stop("SIGTERM");

    rmSync(join(host.dir, "log"));
    await saveFiles("init", [host.name, "backup", "token"], dir);
    saveJson("init", { dir, port: host.port } satisfies RecordedHost);
  } finally {
    rmSync(dir, { recursive: true });
  }
}

/** An application on this runtime is closed once, and then killed. */
async function embedded(): Promise<void> {
  const packageDir = join(await projectOf(build.tarball), "node_modules", "etclite");
  const env = { ETCLITE_MAIN: join(packageDir, "dist", "npm", "cmd", "package-main.js") };
  const start = () => StoreProcess.start({ dataDir: join(scratch, "embedded", "data") }, { env });

  await using closed = await start();
  await closed.run(`
    await kv.put("permanent", "no TTL");
    await kv.put("daily", "in the database", { ttlSeconds: ${dailyTtlSeconds} });
    await kv.put("leased", "an ordinary lease", { lease: await client.lease.grant(${dailyTtlSeconds}) });
    await kv.put("persisted", "with a TTL", { ttlSeconds: 600 });
    await kv.put("persisted", "its TTL was removed");
    await etcd.close();`);

  await using killed = await start();
  const keys = await killed.run<RecordedEmbedded["keys"]>(`
    await kv.put("replaced", "first TTL", { ttlSeconds: 600 });
    await kv.put("replaced", "second TTL", { ttlSeconds: ${dailyTtlSeconds} });
    const keys = await kv.list("");
    await kv.put("brief", "expires first", { ttlSeconds: 3 });
    return keys.map(({ key, value, modRevision }) => ({ key, value, modRevision }));`);
  await killed.kill();

  await saveFiles("embedded", ["data"]);
  saveJson("embedded", { writtenAtMs: Date.now(), keys } satisfies RecordedEmbedded);
}

for (const [name, write] of Object.entries({ alone, three, pair, "shared-log": sharedLog, init, embedded })) {
  if (!existsSync(join(fixtures, `${name}.json`))) await write();
}
await mustExec("npx", ["biome", "format", "--write", fixtures], { cwd: repository });
process.exit();
