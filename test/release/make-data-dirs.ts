/**
 * `bun test/release/make-data-dirs.ts 0.1.0` builds a released version, has it write the fixtures in
 * test/fixtures/0.1.0, and records its responses. Without a tag, it builds the working tree.
 * The README.md there describes the contents.
 */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { create } from "tar";
import { Permission_Type } from "../../src/codec/gen/authpb/auth_pb.ts";
import { Auth, KV, Lease, Maintenance } from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { eventually } from "../../src/lib/testing/eventually.ts";
import { Cluster } from "../framework/cluster/cluster.ts";
import { mustExec } from "../framework/exec.ts";
import { repository } from "../framework/paths.ts";
import { type Released, releasedBinary } from "../framework/released.ts";
import { scratchDir } from "../framework/scratch.ts";
import { type Login, TestClient } from "../framework/test-client.ts";
import { agreedState, storedState } from "./state.ts";

const version = process.argv[2] as Released;
const scratch = scratchDir("data-folders");
const binary = (await releasedBinary(version)) ?? (await compileWorkingTree());
const fixtures = join(repository, "test", "fixtures", version);
mkdirSync(fixtures, { recursive: true });

async function compileWorkingTree(): Promise<string> {
  const outfile = join(scratch, "etclite");
  const args = ["run", "compile", "--", "--no-aot", "--outfile", outfile];
  await mustExec("npm", args, { cwd: repository, timeoutMs: 600_000 });
  return outfile;
}

/** Low enough that the WAL contains snapshot records, with entries after the last one. */
const settings = { "snapshot-count": 40, "snapshot-catchup-entries": 5 };

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const put = (client: TestClient, key: string, value: string | Uint8Array, lease = 0n) =>
  client.call(KV.method.put, {
    key: bytes(key),
    value: typeof value === "string" ? bytes(value) : value,
    lease,
  });

/** The users in the "alone" fixture. */
const logins = [
  { name: "root", password: "change-me", role: "root" },
  { name: "alice", password: "secret", role: "app" },
] as const;

/**
 * Writes keys with several revisions, deletions, a transaction and practically permanent leases, and compacts
 * part of the history.
 */
async function fill(client: TestClient, leases: readonly [bigint, bigint]): Promise<void> {
  for (let i = 0; i < 60; i++) await put(client, `app/${i % 20}`, `${i}`);
  const { header } = await put(client, "bytes", Uint8Array.of(0, 255, 10, 13));
  await client.call(KV.method.compact, { revision: header!.revision, physical: true });
  await put(client, "empty", "");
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

/**
 * Saves a cluster as a fixture. Restarts the members cleanly so that their databases are complete and small,
 * then kills them after two more writes so that some data exists only in the WAL.
 */
async function saveFixture(name: string, cluster: Cluster, login?: Login): Promise<void> {
  await Promise.all(cluster.members.map(({ server }) => server!.stop()));
  await Promise.all(cluster.members.map((member) => cluster.startMember(member)));
  await cluster.ready();
  const clients = cluster.urls.map((url) => new TestClient(url));
  if (login) for (const client of clients) await client.login(login);
  await put(clients[0]!, "app/4", "newer");
  const { header } = await put(clients[0]!, "app/4", "newest");
  const hasAll = async (client: TestClient) =>
    (await client.call(Maintenance.method.status, {})).header!.revision === header!.revision;
  const allHaveAll = async () => (await Promise.all(clients.map(hasAll))).every(Boolean);
  await eventually("all members have caught up", allHaveAll);
  const [state, ...others] = await Promise.all(clients.map(storedState));
  for (const other of others) assert.deepEqual(other, state);
  const all = { ...state, ...(await agreedState(clients[0]!)), ...(login ? { logins } : {}) };
  // A member persists its commit index with its next write, or after five seconds.
  await new Promise((resolve) => setTimeout(resolve, 6_000));
  await cluster.close();
  writeFileSync(join(fixtures, `${name}.json`), JSON.stringify(all));
  const options = { cwd: join(scratch, name), gzip: { level: 9 }, portable: true, mtime: new Date(0) };
  const data = cluster.members.map((member) => `${member.name}/data`);
  // The disk reserve is 64 MiB of zeros, which a member creates again.
  const filter = (path: string) => !path.endsWith("/reserve");
  await create({ file: join(fixtures, `${name}.tar.gz`), filter, ...options }, data);
}

async function alone(): Promise<void> {
  const cluster = await Cluster.start({ binary, dir: join(scratch, "alone"), size: 1, settings });
  const [url] = cluster.urls as [string];
  const client = new TestClient(url);
  await fill(client, [7n, 8n]);
  await addUsers(client);
  const backup = join(scratch, "backup.db");
  const [{ name, password }] = logins;
  const args = ["ctl", "--endpoints", url, "--user", `${name}:${password}`, "snapshot", "save", backup];
  await mustExec(binary, args);
  writeFileSync(join(fixtures, "backup.db.gz"), gzipSync(readFileSync(backup), { level: 9 }));
  await saveFixture("alone", cluster, logins[0]);
}

async function three(): Promise<void> {
  const cluster = await Cluster.start({ binary, dir: join(scratch, "three"), size: 3, settings });
  for (const [at, url] of cluster.urls.entries()) {
    const client = new TestClient(url);
    await fill(client, [BigInt(at * 2 + 1), BigInt(at * 2 + 2)]);
  }
  await saveFixture("three", cluster);
}

await alone();
await three();
await mustExec("npx", ["biome", "format", "--write", fixtures], { cwd: repository });
process.exit();
