/** Failovers to an asynchronous standby that lacks acknowledged writes. */

import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { originStatements } from "../../../../src/replication/shared-log/postgres/statements.ts";
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import { quarantinesOf } from "../../../framework/corrupt-rows.ts";
import { retried, Watch } from "./client.ts";
import { type Check, jumpedRevision, partOf, type SharedLogCluster } from "./shared-log-cluster.ts";

const lostKeys = Array.from({ length: 200 }, (_, n) => `lost${n}`);

/** What a client has seen before the failover. */
interface Seen {
  readonly revision: number;
  readonly raftTerm: number;
}

/** Writes `kept`, stops replication, and writes `lostKeys`. */
async function writeUnreplicated(scene: SharedLogCluster, member: ClusterMember): Promise<Seen> {
  await member.client.put("kept", "1");
  await scene.database.stopReplication();
  for (const key of lostKeys) await member.client.put(key, "1");
  return member.client.status();
}

/**
 * Asserts that the cluster has moved past what a client has `seen` at `member`, and that only `keys` remain.
 */
async function assertRecovered(
  scene: SharedLogCluster,
  member: ClusterMember,
  seen: Seen,
  keys: object,
): Promise<void> {
  await eventually(
    "the revision jumps",
    async () => (await retried(() => member.client.status())).revision > jumpedRevision,
  );
  assert.deepEqual(await scene.agreedKeys({ hasLostWrites: true }), keys);
  for (const other of scene.cluster.members) {
    const { revision, raftTerm } = await other.client.status();
    assert.ok(revision > seen.revision + jumpedRevision, `the revision is ${revision}`);
    assert.ok(raftTerm > seen.raftTerm, `the term went from ${seen.raftTerm} to ${raftTerm}`);
    const resumed = await Watch.open(other, { startRevision: seen.revision + 1 });
    await eventually("a resumed watch fails with ErrCompacted", () => resumed.compactRevision !== undefined);
    assert.deepEqual(resumed.events, []);
  }
  const quarantines = quarantinesOf(member);
  assert.equal(quarantines.length, 1);
  assert.ok(existsSync(join(quarantines[0]!, "store")));
  assert.match(member.server!.log(), new RegExp(`has lost entries .* revision ${seen.revision}\\b`));
}

/**
 * Pauses the only member, fails over, and lets a new member claim the shorter log and write to it. The lost
 * term is higher than that claim, so the term must be raised on purpose.
 */
async function diverge(scene: SharedLogCluster) {
  const [member] = await scene.roles();
  const { raftTerm: replicatedTerm } = await writeUnreplicated(scene, member);
  // Each start claims the log, which raises the term by up to 2^24.
  while ((await member.client.status()).raftTerm < replicatedTerm + 2 ** 26) {
    await member.server!.stop();
    await scene.start(member);
  }
  const seen = await member.client.status();
  member.pause();
  await scene.database.failOverToLagging();
  // Otherwise the new member would see the promotion, and raise the revision itself.
  await scene.database.primary.sql(originStatements("etclite").record);
  const other = await scene.start();
  await other.client.put("new", "1");
  assert.ok((await other.client.status()).raftTerm < seen.raftTerm);
  return { member, seen, watch: await Watch.open(other) };
}

const repaired: Check = {
  name: "the members append the 200 puts that the standby lacks",
  size: 2,
  async run(scene) {
    const [leader, follower] = await scene.roles();
    const watch = await Watch.open(follower);
    await writeUnreplicated(scene, leader);
    await scene.database.failOverToLagging();
    await retried(() => follower.client.put("new", "1"));
    const keys = ["kept", ...lostKeys, "new"];
    assert.deepEqual(
      (await watch.until("new=1")).slice(0, keys.length),
      keys.map((key) => `${key}=1`),
    );
    // Only the database can give the puts to a new member.
    for (const member of [leader, follower]) await member.kill();
    await scene.start();
    assert.deepEqual(Object.keys(await scene.agreedKeys()).sort(), keys.sort());
    assert.deepEqual([leader, follower].flatMap(quarantinesOf), []);
  },
};

const claimed: Check = {
  name: "if the standby also took a claim, watches fail with ErrCompacted, and the revision and term rise",
  size: 1,
  async run(scene) {
    const { member, seen, watch } = await diverge(scene);
    member.resume();
    await eventually(
      "the other member's watch fails with ErrCompacted",
      () => watch.compactRevision !== undefined,
    );
    await assertRecovered(scene, member, seen, { kept: "1", new: "1" });
  },
};

const claimedAndCrashed: Check = {
  name: "that recovery completes after a crash that follows the quarantine",
  size: 1,
  async run(scene) {
    const { member, seen, watch } = await diverge(scene);
    // The lock permits reads but no appends, so the member gets no further than the quarantine.
    const lock = await scene.hold("BEGIN; LOCK etclite.log IN SHARE MODE");
    member.resume();
    await member.server!.logged(/quarantined the old data/);
    await member.kill();
    await lock.query("COMMIT");
    assert.equal(watch.compactRevision, undefined);
    await scene.start(member);
    await eventually(
      "the other member's watch fails with ErrCompacted",
      () => watch.compactRevision !== undefined,
    );
    await assertRecovered(scene, member, seen, { kept: "1", new: "1" });
    // The recovery is not repeated.
    const later = await Watch.open(scene.cluster.members[1]!);
    await member.server!.stop();
    await (await scene.start(member)).client.put("later", "1");
    await later.until("later=1");
  },
};

const crashedEarly: Check = {
  name: "the revision also rises after a crash that precedes the quarantine, although the store shows no loss",
  size: 1,
  async run(scene) {
    const { member, seen, watch } = await diverge(scene);
    // A member reads this table when it starts, but not when it follows the log.
    const lock = await scene.hold("BEGIN; LOCK etclite.snapshot");
    member.resume();
    const marker = join(member.dataDir, "member", "snap", "etclite", "shared-log.json");
    await eventually("the member records the loss", () => readFileSync(marker, "utf8").includes("lost"));
    await member.kill();
    await lock.query("COMMIT");
    assert.deepEqual(quarantinesOf(member), []);
    // The store is written with a delay, so it may lack the lost entries.
    rmSync(join(member.dataDir, "member", "snap", "etclite", "store"), { recursive: true });
    await scene.start(member);
    assert.deepEqual(await scene.agreedKeys({ hasLostWrites: true }), { kept: "1", new: "1" });
    assert.ok((await member.client.status()).raftTerm > seen.raftTerm);
    await eventually(
      "the other member's watch fails with ErrCompacted",
      () => watch.compactRevision !== undefined,
    );
  },
};

const unrepaired: Check = {
  name: "a restarted member, which cannot repair the log, recovers in the same way",
  size: 1,
  async run(scene) {
    const [member] = await scene.roles();
    const seen = await writeUnreplicated(scene, member);
    await member.server!.stop();
    await scene.database.failOverToLagging();
    await scene.start(member);
    assert.ok((await member.client.status()).revision > jumpedRevision, "the member was healthy too early");
    await assertRecovered(scene, member, seen, { kept: "1" });
  },
};

export const laggingStandby = partOf(
  [repaired, claimed, claimedAndCrashed, crashedEarly, unrepaired].map((check) => ({
    ...check,
    synchronous: false,
  })),
);
