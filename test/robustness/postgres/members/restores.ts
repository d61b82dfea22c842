import assert from "node:assert/strict";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import { quarantinesOf } from "../../../framework/corrupt-rows.ts";
import { mustExec } from "../../../framework/exec.ts";
import { postgresBinDir, postgresUrl, startPgBouncer } from "../../../framework/postgres.ts";
import { runRestoreStep } from "../../../framework/restore-procedure.ts";
import { outcomeOf, retried, Watch } from "./client.ts";
import { type Check, jumpedRevision, partOf, type SharedLogCluster } from "./shared-log-cluster.ts";

const step = ({ database, cluster, dir }: SharedLogCluster, name: Parameters<typeof runRestoreStep>[0]) =>
  runRestoreStep(name, {
    server: database.primary,
    schema: "etclite",
    binary: cluster.members[0]!.binary!,
    dir,
  });

const forEachTable = (statement: (table: string) => string) =>
  ["cluster", "log", "snapshot", "part"].map(statement).join(";");
const copyRows = forEachTable((table) => `CREATE TABLE public.${table} AS TABLE etclite.${table}`);
const reloadRows = forEachTable(
  (table) => `TRUNCATE etclite.${table}; INSERT INTO etclite.${table} TABLE public.${table}`,
);

/** Each way takes a backup, and resolves to the function that restores it. */
const ways = {
  async pg_restore(scene: SharedLogCluster) {
    await step(scene, "pg_dump");
    return () => step(scene, "pg_restore");
  },
  async "a reload into the same tables"({ database: { primary } }: SharedLogCluster) {
    await primary.sql(copyRows);
    return () => primary.sql(reloadRows);
  },
  async "point-in-time recovery"(scene: SharedLogCluster) {
    const recover = await scene.database.primary.backUp();
    return () => recover();
  },
  async "a recovery that shows only a new timeline"(scene: SharedLogCluster) {
    const recover = await scene.database.primary.backUp();
    return () => recover("hidden target");
  },
  async "a disk snapshot and mark-restored"(scene: SharedLogCluster) {
    const recover = await scene.database.primary.backUp();
    return () => recover("no recovery").then(() => step(scene, "utl mark-restored"));
  },
};

async function writeLost(member: ClusterMember) {
  for (let n = 0; n < 70; n++) await member.client.put(`lost${n}`, "1");
  return member.client.status();
}

/**
 * Asserts that the members serve the backup, and that a client that has `seen` more cannot overlook the
 * restore.
 */
async function assertRestored(
  scene: SharedLogCluster,
  seen: { revision: number; raftTerm: number },
): Promise<void> {
  const members = scene.cluster.members.filter(({ isUp }) => isUp);
  const isCurrent = async ({ client }: ClusterMember) =>
    (await retried(() => client.status())).revision > seen.revision;
  for (const member of members)
    await eventually("the revision rises", () => isCurrent(member), { timeoutMs: 60_000 });
  assert.deepEqual(await scene.agreedKeys({ hasLostWrites: true }), { kept: "1" });
  for (const member of members) {
    // Elections within seconds of an earlier mark take the term past the clock.
    if (seen.revision < jumpedRevision) assert.ok((await member.client.status()).raftTerm > seen.raftTerm);
    assert.equal((await member.client.memberList()).length, members.length);
    const resumed = await Watch.open(member, { startRevision: seen.revision + 1 });
    await eventually("a resumed watch fails with ErrCompacted", () => resumed.compactRevision !== undefined);
  }
}

const withoutCaches = Object.entries(ways).map(
  ([way, backUp]): Check => ({
    name: `${way}, twice from one backup, with all caches gone`,
    size: 1,
    async run(scene) {
      let [member] = await scene.roles();
      await member.client.put("kept", "1");
      const restore = await backUp(scene);
      for (let round = 0; round < 2; round++) {
        const seen = await writeLost(member);
        await member.kill();
        await restore();
        member = await scene.start();
        assert.ok((await member.client.status()).revision > seen.revision, "the member was ready too early");
        await assertRestored(scene, seen);
      }
    },
  }),
);

const underRunningMembers = (
  ["pg_restore", "a reload into the same tables", "point-in-time recovery"] as const
).map(
  (way): Check => ({
    name: `${way} under running members, which do not undo it`,
    size: 2,
    async run(scene) {
      const [leader, follower] = await scene.roles();
      await leader.client.put("kept", "1");
      const restore = await ways[way](scene);
      const seen = await writeLost(leader);
      await retried(() => follower.client.get("lost69"));
      await restore();
      await assertRestored(scene, seen);
      assert.deepEqual(
        [leader, follower].map((member) => quarantinesOf(member).length),
        [1, 1],
      );
    },
  }),
);

const slowRestore: Check = {
  name: "a member behind PgBouncer waits for the last step of a restore",
  size: 0,
  async run(scene) {
    const { primary } = scene.database;
    const member = await scene.start(undefined, {
      "shared-log": postgresUrl([await startPgBouncer(primary)]),
      "shared-log-password-file": primary.passwordFile,
    });
    await member.client.put("kept", "1");
    await step(scene, "pg_dump");
    const seen = await writeLost(member);
    const restore = (...flags: string[]) =>
      mustExec(
        `${postgresBinDir()}/pg_restore`,
        [`--dbname=postgres://postgres@127.0.0.1:${primary.port}/etclite`, ...flags, "etclite.dump"],
        { cwd: scene.dir },
      );
    // The member sees no error in between, so it keeps its connection.
    member.pause();
    await primary.sql("DROP SCHEMA etclite CASCADE");
    await restore("--section=pre-data", "--section=data");
    const rows = await scene.select("SELECT count(*) FROM etclite.log");
    member.resume();
    assert.ok((await outcomeOf(member.client.get("kept"))) instanceof Error);
    assert.match(member.server!.log(), /lacks PRIMARY KEY .* let the restore finish/);
    assert.deepEqual(
      [await scene.select("SELECT count(*) FROM etclite.log"), quarantinesOf(member)],
      [rows, []],
    );
    await restore("--section=post-data");
    await assertRestored(scene, seen);
  },
};

/** Events that lose nothing. `agreedKeys` fails if the revision has jumped. */
const harmless: Record<string, (scene: SharedLogCluster, member: ClusterMember) => Promise<unknown>> = {
  "a synchronous failover": (scene) => scene.database.failOver(),
  async "a synchronous failover while the member is stopped"(scene, member) {
    await member.server!.stop();
    await scene.database.failOver();
    await scene.start(member);
  },
  async "a restart of the database and VACUUM FULL"({ database: { primary } }) {
    await primary.restart();
    await primary.sql("VACUUM (FULL, FREEZE)");
  },
  async "a rewrite of all rows, as by pg_repack, while a vacuum runs"(scene) {
    await scene.database.primary.sql(`LOCK etclite.log; ${copyRows}; ${reloadRows}`);
    await scene.hold("BEGIN; LOCK etclite.log IN SHARE UPDATE EXCLUSIVE MODE");
  },
  "the revocation of the functions that identify the server": ({ database }) =>
    database.primary.sql("REVOKE ALL ON FUNCTION pg_control_system FROM PUBLIC"),
};

const withoutJump = Object.entries(harmless).map(
  ([event, happen]): Check => ({
    name: `a rollout right after ${event} keeps the revision and the history`,
    size: 1,
    synchronous: true,
    async run(scene) {
      const [old] = await scene.roles();
      const startRevision = await old.client.put("kept", "1");
      await happen(scene, old);
      const second = await scene.start();
      for (const member of [old, second]) await member.server!.stop();
      const watch = await Watch.open(await scene.start(), { startRevision });
      await watch.until("kept=1");
      assert.deepEqual(await scene.agreedKeys(), { kept: "1" });
    },
  }),
);

export const restores = partOf(
  [...withoutCaches, ...underRunningMembers, slowRestore, ...withoutJump].map((check) => ({
    synchronous: false,
    ...check,
  })),
);
