/**
 * Mistakes in the flags, the database or the data directory: the member exits with a clear error, and changes
 * nothing.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { createEtcdDir } from "../../../../src/datadir/testing/etcd-dir.ts";
import type { ClusterMember, Settings } from "../../../framework/cluster/member.ts";
import { GrpcError } from "../../../framework/grpc-client.ts";
import { freePort } from "../../../framework/ports.ts";
import { owner, postgresUrl } from "../../../framework/postgres.ts";
import { withTimeout } from "../../../framework/report.ts";
import { isHealthy, outcomeOf } from "./client.ts";
import { type Check, partOf, type SharedLogCluster } from "./shared-log-cluster.ts";

/** The hash of each file below `dir`, or undefined if it does not exist. */
function filesIn(dir: string): string[] | undefined {
  if (!existsSync(dir)) return undefined;
  const hashOf = (path: string) =>
    statSync(path).isFile() ? createHash("sha256").update(readFileSync(path)).digest("hex") : "";
  return readdirSync(dir, { recursive: true, encoding: "utf8" })
    .map((name) => `${name} ${hashOf(join(dir, name))}`)
    .sort();
}

/** All schemas, tables and rows of the database. */
const contentsOf = ({ database }: SharedLogCluster) =>
  database.primary.sql(`
    SELECT nspname, tablename, md5(query_to_xml('TABLE ' || quote_ident(nspname) || '.' || quote_ident(tablename), true, false, '')::text)
    FROM pg_namespace LEFT JOIN pg_tables ON schemaname = nspname
    WHERE nspname !~ '^pg_|^information_schema$' ORDER BY 1, 2`);

/**
 * Starts `member`, by default one without data, and asserts that it exits with `expected` as its last
 * message.
 */
async function assertRejected(
  scene: SharedLogCluster,
  expected: RegExp,
  settings: Settings = {},
  member?: ClusterMember,
  clusterState: "new" | "existing" = "new",
): Promise<void> {
  const started = member ?? (await scene.cluster.newMember());
  const state = async () => ({ files: filesIn(started.dataDir), tables: await contentsOf(scene) });
  const before = await state();
  const own = await scene.database.settingsFor(started.name);
  started.startFromFile(`${started.name}=${started.peerUrl}`, clusterState, { ...own, ...settings });
  const server = started.server!;
  started.server = undefined;
  const { status } = await withTimeout(server.exited, 60_000, "the exit").finally(() => server.kill());
  assert.ok(status === 1 || status === 2, `the exit status is ${status}`);
  assert.match(server.logTail(3), expected);
  assert.doesNotMatch(server.log(), /SECRET/);
  assert.deepEqual(await state(), before);
}

/** Returns the scene's member, stopped after it has written a key. */
async function stoppedMember(scene: SharedLogCluster): Promise<ClusterMember> {
  const [member] = await scene.roles();
  await member.client.put("key", "1");
  await member.server!.stop();
  return member;
}

async function assertStillWorks(scene: SharedLogCluster, member: ClusterMember): Promise<void> {
  await scene.start(member);
  assert.deepEqual(await scene.agreedKeys(), { key: "1" });
}

const wrongUrl: Check = {
  name: "a wrong URL",
  size: 0,
  tls: true,
  async run(scene) {
    const { primary, standby } = scene.database;
    const rejects = (url: string, expected: RegExp) =>
      assertRejected(scene, expected, { "shared-log": url, "shared-log-password-file": "" });
    const withPassword = (url: string) => url.replace("@", ":SECRET@");
    await Promise.all([
      rejects("mysql://user:SECRET@host/db", /--shared-log: expected a URL of the form postgres:/),
      rejects(
        withPassword(primary.url()),
        /password authentication failed .* check the user and the password/,
      ),
      rejects(
        withPassword(primary.url({ sslrootcert: "system" })),
        /failed to verify certificate.* set sslrootcert/,
      ),
      rejects(
        withPassword(postgresUrl([{ port: await freePort() }])),
        /cannot connect to 127\.0\.0\.1:\d+: .*ECONNREFUSED/,
      ),
      assertRejected(scene, /is a standby/, { "shared-log": standby.url() }),
      assertRejected(scene, /does not exist .* create the database/, {
        "shared-log": primary.url().replace(`/${owner}?`, "/other?"),
      }),
    ]);
  },
};

const missingPrivileges: Check = {
  name: "missing privileges",
  size: 1,
  async run(scene) {
    const { primary } = scene.database;
    const member = await stoppedMember(scene);
    await primary.sql("CREATE ROLE guest LOGIN; GRANT USAGE ON SCHEMA etclite TO guest");
    const asGuest = (schema: string) => ({
      "shared-log": primary.url({ schema }).replace(`//${owner}@`, "//guest@"),
    });
    await assertRejected(scene, /GRANT CREATE ON DATABASE etclite TO guest/, asGuest("other"));
    await assertRejected(
      scene,
      /GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES/,
      asGuest("etclite"),
      member,
    );
    await assertStillWorks(scene, member);
  },
};

const foreignSchema: Check = {
  name: "a schema with foreign tables",
  size: 0,
  async run(scene) {
    await scene.database.primary.sql(
      `SET ROLE ${owner}; CREATE SCHEMA etclite; CREATE TABLE etclite.log AS SELECT 1 AS id`,
    );
    await assertRejected(scene, /has other tables \(log\); choose an empty schema/);
  },
};

const newerFormat: Check = {
  name: "a newer format",
  size: 1,
  async run(scene) {
    const member = await stoppedMember(scene);
    await scene.database.primary.sql("UPDATE etclite.cluster SET format = format + 1");
    for (const started of [member, undefined])
      await assertRejected(scene, /has format 3, .* use the version of etclite that wrote it/, {}, started);
  },
};

const otherCluster: Check = {
  name: "another cluster's log",
  size: 1,
  async run(scene) {
    const member = await stoppedMember(scene);
    const other = { "shared-log": scene.database.primary.url({ schema: "other" }) };
    await assertRejected(scene, /has no log, but this member's data belongs to cluster/, other, member);
    await (await scene.start(undefined, other)).server!.stop();
    await assertRejected(
      scene,
      /has the log of cluster \w+, but this member's data belongs to cluster/,
      other,
      member,
    );
    await assertStillWorks(scene, member);
  },
};

const droppedTables: Check = {
  name: "dropped tables, under a running member and at its next start",
  size: 1,
  async run(scene) {
    const [member] = await scene.roles();
    await member.client.put("key", "1");
    await scene.database.primary.sql("DROP SCHEMA etclite CASCADE");
    const before = await contentsOf(scene);
    const calls = [outcomeOf(member.client.put("key", "2")), outcomeOf(member.client.get("key"))];
    for (const outcome of await Promise.all(calls)) assert.ok(outcome instanceof GrpcError, `got ${outcome}`);
    assert.equal(await isHealthy(member), false);
    assert.match(member.server!.log(), /the log's tables do not exist; restore the database/);
    await member.server!.stop();
    assert.deepEqual(await contentsOf(scene), before);
    await assertRejected(scene, /has no log, .* --force-new-cluster and without --shared-log/, {}, member);
    await assertRejected(
      scene,
      /has no log, but --initial-cluster-state is existing/,
      {},
      undefined,
      "existing",
    );
    // The first advice works.
    await scene.start(member, { "shared-log": "", "force-new-cluster": true });
    assert.deepEqual(await scene.agreedKeys({ hasLostWrites: true }), { key: "1" });
  },
};

const replacedLog: Check = {
  name: "a running member keeps its data while an empty log replaces its own, and continues when that returns",
  size: 1,
  async run(scene) {
    const [member] = await scene.roles();
    await member.client.put("key", "1");
    member.pause();
    await scene.database.primary.sql("ALTER SCHEMA etclite RENAME TO aside");
    const other = await scene.start();
    await other.client.put("other", "1");
    const write = outcomeOf(member.client.put("key", "2"));
    member.resume();
    assert.ok((await write) instanceof GrpcError);
    await member.server!.logged(/has the log of cluster \w+, but this member's data belongs to cluster/);
    assert.equal(await isHealthy(member), false);
    assert.equal(await member.client.get("key", { serializable: true }), "1");
    assert.equal(await other.client.get("key"), undefined);
    await other.server!.stop();
    await scene.database.primary.sql("DROP SCHEMA etclite CASCADE; ALTER SCHEMA aside RENAME TO etclite");
    assert.deepEqual(await scene.agreedKeys(), { key: "1" });
  },
};

const otherDataDirs: Check = {
  name: "a Raft member's or etcd's data directory",
  size: 0,
  async run(scene) {
    const expected = /belongs to a Raft member, but --shared-log is set: use an empty data directory/;
    const raft = await scene.start(undefined, { "shared-log": "" });
    await raft.server!.stop();
    await assertRejected(scene, expected, {}, raft);
    const etcd = await scene.cluster.newMember();
    await createEtcdDir(etcd.dataDir);
    await assertRejected(scene, expected, {}, etcd);
  },
};

const missingFlag: Check = {
  name: "a shared log's data directory without --shared-log",
  size: 1,
  async run(scene) {
    const member = await stoppedMember(scene);
    await assertRejected(
      scene,
      /is the cache of a shared log, .* set --shared-log/,
      { "shared-log": "" },
      member,
    );
    await assertStillWorks(scene, member);
  },
};

export const memberErrors = partOf([
  wrongUrl,
  missingPrivileges,
  foreignSchema,
  newerFormat,
  otherCluster,
  droppedTables,
  replacedLog,
  otherDataDirs,
  missingFlag,
]);
