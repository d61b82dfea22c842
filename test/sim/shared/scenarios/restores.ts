/** A store that is restored from a backup, or that moves to another server. */
import assert from "node:assert/strict";
import type { SimMember } from "../../world/sim-member.ts";
import { bugs } from "../bugs.ts";
import type { Scenario, SimSharedLogCluster } from "../sim-shared-log-cluster.ts";

/** Writes `kept`, and returns the version of the store that a backup would hold. */
async function backUp({ client, database }: SimSharedLogCluster, member: SimMember): Promise<number> {
  await client.put(member, "kept", "v");
  return database.version;
}

/** Writes `lost`, and returns the header of the response once the members have stored the write. */
async function writeLost(stage: SimSharedLogCluster, member: SimMember) {
  const { header } = await stage.client.put(member, "lost", "v");
  await stage.run(200);
  return header!;
}

/**
 * Asserts that `member` serves the backup, and that a client that has seen `lost` cannot overlook the
 * restore.
 */
async function assertRestored(
  stage: SimSharedLogCluster,
  member: SimMember,
  lost: { revision: bigint; raftTerm: bigint },
) {
  const { client } = stage;
  assert.deepEqual(
    [await client.get(member, "kept"), await client.get(member, "lost")],
    ["v", undefined],
    "the restore was undone",
  );
  const { header } = await client.put(member, "new", "v");
  assert.ok(
    header!.revision > lost.revision && header!.raftTerm > lost.raftTerm,
    "a revision was issued twice",
  );
  assert.ok(header!.revision < 10n ** 14n, "Lua's JSON encoder would round the revision");
  const resumed = stage.watch(member, lost.revision + 1n);
  await stage.run(20);
  assert.ok(resumed.compactRevision! > lost.revision);
}

export const restores: readonly Scenario[] = [
  {
    name: "does not undo a restore under running members, and raises the revision once",
    size: 2,
    detects: [[bugs.noDetection, /both members rebuild/]],
    async run(stage, ...members) {
      const version = await backUp(stage, members[0]);
      // In the second round, the lost revisions are close to those of the new mark.
      for (const rebuilds of [2, 4]) {
        const lost = await writeLost(stage, members[0]);
        stage.rollBack(version, "restore");
        await stage.until("both members rebuild", () => stage.check.counts.rebuilds === rebuilds, 15_000);
        for (const member of members.slice(0, 2))
          await assertRestored(stage, await stage.serving(member), lost);
        assert.equal(stage.check.truth.jumpRevision, stage.check.truth.markRevision);
      }
    },
  },
  ...([["restore"], ["promotion"], ["hidden"], ["hidden", 1970], ["hidden", 2200]] as const).map(
    ([how, year]): Scenario => ({
      name: `issues no revision twice if one backup is restored twice (${how}${year ? `, store's clock in ${year}` : ""}) and all caches are gone`,
      size: 2,
      detects: how === "restore" ? [[bugs.noDetection, /restore: m3 serves revision/]] : [],
      async run(stage, member) {
        const version = await backUp(stage, member);
        for (let round = 0; round < 2; round++) {
          const lost = await writeLost(stage, member);
          await stage.run(40_000 * round);
          for (const old of stage.cluster.running) stage.wipe(old);
          stage.rollBack(version, how);
          if (how === "hidden") await stage.markRestored(year && Date.UTC(year, 0));
          member = await stage.serving(stage.add());
          await assertRestored(stage, member, lost);
          assert.deepEqual(await stage.listed(member), [member.name]);
        }
      },
    }),
  ),
  {
    name: "cancels the watchers of running members whose log is marked, and keeps their data",
    size: 2,
    async run(stage, leader, follower) {
      const { header } = await stage.client.put(leader, "kept", "v");
      const ids = [leader.id, follower.id];
      await stage.markRestored();
      await stage.until(
        "both join again",
        () => [leader, follower].every(({ isServing, id }) => isServing && !ids.includes(id)),
        15_000,
      );
      await assertRestored(stage, await stage.serving(follower), header!);
      assert.deepEqual(await stage.listed(await stage.serving(leader)), ["m1", "m2"]);
      assert.equal(stage.check.counts.rebuilds, 0);
    },
  },
  ...["idle", "busy", "stopping", "restarted", "replaced"].map(
    (state): Scenario => ({
      name: `keeps its revision after a failover without loss, if the only member is ${state} and a new one starts`,
      size: 1,
      async run(stage, old) {
        const { client, database, cluster } = stage;
        await client.put(old, "kept", "v");
        if (state === "restarted") await client.wait(old.stop());
        database.failOver();
        if (state === "stopping") await client.wait(old.stop());
        if (state === "restarted") old.start();
        if (state === "replaced") {
          await stage.run(11_000);
          stage.wipe(old);
        }
        const putSoon = () => {
          void stage.startPut(old, "k");
          cluster.events.after(500, putSoon);
        };
        if (state === "busy") putSoon();
        const { header } = await client.put(await stage.serving(stage.add()), "k", "v");
        assert.ok(header!.revision < 100n);
      },
    }),
  ),
];
