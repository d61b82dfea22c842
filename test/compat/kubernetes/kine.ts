/** Checks the migration from kine: an API server fills kine, and continues on the imported data. */
import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { CompactedError, connect, type EtcdClient } from "../../../src/client/entry/client.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Daemon } from "../../framework/daemon.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { ownerPassword, PostgresServer, postgresBinDir } from "../../framework/postgres.ts";
import type { Report } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import { type ControlPlanes, type Member, stopStore } from "./control-planes.ts";
import { assertSameHistory, type History, readHistory } from "./kine-history.ts";
import type { KubeClient, KubeObject } from "./kube-client.ts";
import { assertRejected, configMap } from "./objects.ts";

/** A comparison of every revision takes over a minute on a busy host. */
const comparisonTimeoutMs = 240_000;

interface Database {
  /** For kine's `--endpoint` and for `--from`. */
  readonly endpoint: string;
  /** Returns a hash of the stored data. */
  fingerprint(): Promise<string>;
  /** Makes kine skip some revisions, as failed inserts do. */
  skipRevisions?(): Promise<unknown>;
}

/** What clients saw before the migration. */
interface Before {
  readonly history: History;
  readonly objects: Readonly<Record<string, KubeObject[]>>;
  /** The resourceVersion of a list that precedes `recentChanges`, and its items. */
  readonly listVersion: string;
  readonly listed: readonly KubeObject[];
}

const base = "/api/v1/namespaces/default";
const configMaps = `${base}/configmaps`;
const resources = [
  configMaps,
  `${base}/secrets`,
  `${base}/events`,
  "/apis/rbac.authorization.k8s.io/v1/clusterroles",
];
const recentChanges = ["MODIFIED c0", "DELETED c1", "ADDED c1", "DELETED c2", "MODIFIED c0"];
/** kine never compacts this many recent revisions. They include `recentChanges`. */
const retainedRevisions = 100;
const compactOften = "--etcd-compaction-interval=2s";
const slow = { timeoutMs: 90_000, intervalMs: 200 };

export async function kineChecks(world: ControlPlanes, newReport: (prefix: string) => Report): Promise<void> {
  if ((await exec(world.store, ["utl", "version"])).status !== 0) {
    return newReport("kine").skipped("migration", "the server binary is not etclite");
  }
  const file = join(world.createDir("sqlite"), "state.db");
  await migrate(world, newReport("kine on SQLite"), {
    endpoint: `sqlite://${file}?_journal=WAL&_busy_timeout=30000&_txlock=immediate`,
    fingerprint: async () =>
      createHash("sha256")
        .update(readFileSync(file))
        .update(readFileSync(`${file}-wal`))
        .digest("hex"),
  });
  const report = newReport("kine on PostgreSQL");
  if (postgresBinDir() === undefined)
    return report.lacksPrerequisite("migration", "PostgreSQL is not installed");
  const postgres = await PostgresServer.start({ tls: true });
  const url = postgres.url({ sslmode: "verify-full" });
  await migrate(world, report, {
    endpoint: url.replace("@", `:${encodeURIComponent(ownerPassword)}@`),
    fingerprint: async () =>
      JSON.stringify(await postgres.sql("SELECT md5(string_agg(kine::text, '' ORDER BY id)) FROM kine")),
    skipRevisions: () => postgres.sql("SELECT nextval('kine_id_seq') FROM generate_series(1, 3)"),
  });
  await report.check("wrong passwords and schemas are explained", () => postgresErrors(world, postgres, url));
  await postgres.stop();
}

async function migrate(world: ControlPlanes, report: Report, database: Database): Promise<void> {
  const before = await fillKine(world, database);
  const { revision, states, events } = before.history;
  console.log(
    `kine: revision ${revision}, ${states[0]!.length} keys, ${states.length} revisions, ${events.length} events`,
  );
  const snapshot = join(world.createDir("snapshot"), "kine.db");
  const fingerprint = await database.fingerprint();
  await mustExec(world.store, ["utl", "import-kine", "--from", database.endpoint, "--to", snapshot]);
  await report.check("the import does not modify the source", async () =>
    assert.equal(await database.fingerprint(), fingerprint),
  );
  await report.check(
    "etcdutl restores the file, and etcd responds like kine at every revision",
    () => compareOnEtcd(world, snapshot, before.history),
    comparisonTimeoutMs,
  );
  const members = await world.startStore(1, [], snapshot);
  await using store = await connectTo(world, members[0]!.clientUrl);
  await report.check(
    "etclite responds like kine at every revision",
    () => assertSameHistory(store, before.history),
    comparisonTimeoutMs,
  );
  await report.check(
    "the API server serves lists and watches from resourceVersions of kine",
    () => readOldVersions(world, members, before),
    240_000,
  );
  await report.check(
    "the API server accepts updates with resourceVersions of kine, and continues to compact",
    () => continueWriting(world, members, store, before),
    240_000,
  );
  await stopStore(members);
}

function connectTo(world: ControlPlanes, endpoint: string): Promise<EtcdClient> {
  const read = (name: string) => readFileSync(world.files.path(name));
  const tls = { ca: read("etcd-ca.crt"), cert: read("etcd-client.crt"), key: read("etcd-client.key") };
  return connect({ endpoints: [endpoint], tls });
}

function isCompacted(store: EtcdClient, revision: number): Promise<boolean> {
  return store.kv.get("/registry/health", { revision }).then(
    () => false,
    (error) => error instanceof CompactedError || Promise.reject(error),
  );
}

async function listAll(client: KubeClient): Promise<Record<string, KubeObject[]>> {
  const objects: Record<string, KubeObject[]> = {};
  for (const path of resources) objects[path] = (await client.list(path)).items;
  return objects;
}

/** Runs an API server on kine, records the responses of both, and kills kine. */
async function fillKine(world: ControlPlanes, database: Database): Promise<Before> {
  const { path } = world.files;
  const address = `127.0.0.1:${await freePort()}`;
  const flags = [
    // kine decodes the URL once before it parses it.
    `--endpoint=${database.endpoint.replaceAll("%", "%25")}`,
    `--listen-address=${address}`,
    "--metrics-bind-address=0",
    `--server-cert-file=${path("etcd-server.crt")}`,
    `--server-key-file=${path("etcd-server.key")}`,
    `--compact-min-retain=${retainedRevisions}`,
  ];
  const kine = new Daemon(await tool("kine"), flags, join(world.createDir("kine"), "log"));
  await eventually("kine listens", () => {
    if (kine.exit !== undefined) throw new Error(`kine exited (${kine.exit})\n${kine.logTail()}`);
    return kine.log().includes("Kine available");
  });
  await using store = await connectTo(world, `https://${address}`);
  const api = await world.startApi([{ clientUrl: `https://${address}` }], [compactOften]);
  const { client } = api;
  await createObjects(client);
  const old = Number(
    (await client.patch(`${configMaps}/c0`, { data: { at: "old" } })).metadata.resourceVersion!,
  );
  for (let i = 0; i < retainedRevisions + 10; i++)
    await client.patch(`${configMaps}/c3`, { data: { at: `${i}` } });
  await eventually("kine compacts", () => isCompacted(store, old), slow);
  const { metadata, items: listed } = await client.list(configMaps);
  await client.patch(`${configMaps}/c0`, { data: { at: "recent" } });
  await client.delete(`${configMaps}/c1`);
  await database.skipRevisions?.();
  await client.create(configMaps, configMap("c1"));
  await client.delete(`${configMaps}/c2`);
  await client.patch(`${configMaps}/c0`, { data: { at: "latest" } });
  const objects = await listAll(client);
  await api.stop();
  // k3s stores its encrypted certificates under such a key.
  const key = Buffer.from("/bootstrap/0123456789ab");
  const { header } = await store.kv.txn({
    compare: [{ key, target: 2, result: 0, mod_revision: 0n }],
    success: [{ request_put: { key, value: randomBytes(20_000) } }],
  });
  const history = await readHistory(store, Number(header!.revision));
  assert.ok(history.states.length >= retainedRevisions && history.states.length < history.revision);
  // After SIGKILL, the latest revisions are only in SQLite's -wal file.
  process.kill(kine.pid, "SIGKILL");
  await kine.stop();
  return { history, objects, listVersion: metadata.resourceVersion, listed };
}

async function createObjects(client: KubeClient): Promise<void> {
  await eventually(
    "the default namespace exists",
    async () => (await client.send("GET", base)).status === 200,
  );
  for (let i = 0; i < 25; i++)
    await client.create(configMaps, configMap(`c${i}`, { text: "x".repeat(i ** 4) }));
  await client.create(`${base}/secrets`, { metadata: { name: "s" }, stringData: { word: "sesame" } });
  const involvedObject = { kind: "Pod", namespace: "default", name: "none" };
  await client.create(`${base}/events`, { metadata: { name: "e" }, involvedObject, type: "Normal" });
}

async function compareOnEtcd(world: ControlPlanes, snapshot: string, history: History): Promise<void> {
  const dir = world.createDir("etcd");
  const etcdutl = await tool("etcdutl");
  await mustExec(etcdutl, ["snapshot", "status", snapshot]);
  await mustExec(etcdutl, ["snapshot", "restore", snapshot, "--data-dir", join(dir, "data")]);
  const etcd = await ServerProcess.ready({ binary: await tool("etcd"), dir });
  await using client = await connect({ endpoints: [etcd.url] });
  await assertSameHistory(client, history).finally(() => etcd.kill());
}

/** The watch cache starts at the current revision, so only an API server without it serves older ones. */
async function readOldVersions(
  world: ControlPlanes,
  members: readonly Member[],
  before: Before,
): Promise<void> {
  const api = await world.startApi(members, ["--watch-cache=false", "--etcd-compaction-interval=0"]);
  try {
    const { client } = api;
    const resourceVersion = before.listVersion;
    const { items } = await client.list(
      `${configMaps}?resourceVersion=${resourceVersion}&resourceVersionMatch=Exact`,
    );
    assert.deepEqual(items, before.listed);
    const watch = client.watch(configMaps, { resourceVersion });
    await client.create(configMaps, configMap("new"));
    await client.delete(`${configMaps}/new`);
    await watch.until("the deletion arrives", () => watch.changes().includes("DELETED new"));
    watch.close();
    assert.deepEqual(watch.changes(), [...recentChanges, "ADDED new", "DELETED new"]);
  } finally {
    await api.stop();
  }
}

async function continueWriting(
  world: ControlPlanes,
  members: readonly Member[],
  store: EtcdClient,
  before: Before,
): Promise<void> {
  const api = await world.startApi(members, [compactOften]);
  try {
    const { client } = api;
    assert.deepEqual(await listAll(client), before.objects);
    const changed = (from: readonly KubeObject[]) => ({
      ...from.find(({ metadata }) => metadata.name === "c0"),
      data: {},
    });
    await assertRejected(client.update(`${configMaps}/c0`, changed(before.listed)), 409, "Conflict");
    const { metadata } = await client.update(`${configMaps}/c0`, changed(before.objects[configMaps]!));
    assert.ok(Number(metadata.resourceVersion!) > before.history.revision);
    await eventually("the API server compacts", () => isCompacted(store, before.history.revision), slow);
    const lease = (await store.kv.get("/registry/events/default/e"))!.lease!;
    assert.ok((await store.lease.timeToLive(lease)) > 3000, "the event expires in about an hour");
    await store.lease.revoke(lease);
    await eventually(
      "the event is gone",
      async () => (await client.list(`${base}/events`)).items.length === 0,
    );
  } finally {
    await api.stop();
  }
}

async function postgresErrors(world: ControlPlanes, postgres: PostgresServer, url: string): Promise<void> {
  const to = join(world.createDir("snapshot"), "kine.db");
  const importFrom = async (from: string, ...flags: string[]) =>
    (await exec(world.store, ["utl", "import-kine", "--from", from, "--to", to, ...flags])).stderr;
  assert.match(await importFrom(url), /requires a password; set --password-file/);
  const wrong = await importFrom(url.replace("@", ":sesame@"));
  assert.match(wrong, /check the user and the password/);
  assert.doesNotMatch(wrong, /sesame/);
  await postgres.sql(
    "CREATE SCHEMA other; ALTER TABLE kine SET SCHEMA other; GRANT USAGE ON SCHEMA other TO PUBLIC",
  );
  const password = `--password-file=${postgres.passwordFile}`;
  assert.match(await importFrom(url, password), /has no table named kine/);
  assert.ok(!existsSync(to));
  await postgres.sql("ALTER ROLE etclite SET default_transaction_read_only = on");
  assert.match(await importFrom(`${url}&search_path=other`, password), /imported kine database/);
}
