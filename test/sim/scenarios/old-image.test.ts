/** One member of a pair starts from an old image of its disk. The witness is correct. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { openClaimFile } from "../../../src/member/witness/witness.ts";
import { bytesOf } from "../clients/workload.ts";
import { claimDir, type SimMember } from "../world/sim-member.ts";
import { logOf, solo, started, witnessOf } from "./sim-witnessed-cluster.ts";

type World = Awaited<ReturnType<typeof started>>;

async function write({ client, cluster }: World, member: SimMember, key: string, count: number) {
  for (let left = count; left > 0; left--) await client.put(member, key, "1");
  await cluster.run(200);
}

function startImage({ cluster, witness, leader }: World): void {
  for (const member of cluster.members) member.crash("kill");
  witness.cutOff.clear();
  assert.ok(leader.rollBack());
  leader.start();
}

async function pairedAfterImage(reachesWitness: boolean): Promise<World> {
  const world = await solo(true);
  const { cluster, witness, leader, follower } = world;
  leader.keepImage();
  if (!reachesWitness) witness.cutOff.add(leader);
  follower.start();
  await cluster.run(8_000);
  return world;
}

/** Each keeps an image of `leader` that the witness cannot tell from its current disk. */
const images: Record<string, () => Promise<World>> = {
  "the current paired term": async () => {
    const world = await started(1, true);
    world.leader.keepImage();
    return world;
  },
  "the current solo term": async () => {
    const world = await solo(true);
    world.leader.keepImage();
    world.follower.start();
    await world.cluster.until("contact", () => world.follower.server?.hasLeader === true);
    return world;
  },
  "a solo term whose end the witness has missed": () => pairedAfterImage(false),
};

async function assertSplit(world: World, winner: SimMember): Promise<void> {
  const { pair, cluster, client, leader, follower } = world;
  const loser = winner === leader ? follower : leader;
  const has = async (member: SimMember, key: string) =>
    (await client.call(member, "range", { key: bytesOf(key), serializable: true })).kvs.length === 1;
  follower.start();
  await cluster.run(5_000);
  for (const member of cluster.members) assert.match(witnessOf(member).status.problem ?? "", /split brain/);
  await cluster.run(10_000);
  await client.put(winner, "a", "3");
  await assert.rejects(client.put(loser, "a", "4"));
  assert.equal(loser.server!.availability.absence, undefined, "the operator must be able to read its data");
  assert.deepEqual([await has(follower, "before"), await has(leader, "after")], [true, true]);

  // A member that has not been ready since its start rejoins without an exit.
  const removedId = loser.id!;
  await client.call(winner, "memberRemove", { ID: removedId });
  await cluster.until(
    "the removed member to exit or rejoin",
    () => !loser.isRunning || loser.id !== removedId,
  );
  loser.start();
  await pair.redundant();
}

describe("an old disk image in a pair", () => {
  for (const [reachesWitness, delayMs] of [
    [true, 60_000],
    [false, 8_000],
  ] as const) {
    it(`loses nothing if it was solo, and its peer starts ${delayMs} ms later`, async () => {
      const world = await pairedAfterImage(reachesWitness);
      const { pair, cluster, client, leader, follower } = world;
      await write(world, leader, "before", 3);
      startImage(world);
      await cluster.run(delayMs);
      follower.start();
      await pair.redundant();
      assert.equal(await client.get(leader, "before"), "1");
    });
  }

  for (const [origin, prepare] of Object.entries(images)) {
    // The larger number of writes compacts the log.
    for (const [before, after] of [
      [150, 3],
      [5, 150],
    ] as const) {
      it(`keeps ${before} and ${after} diverged writes if it is from ${origin}`, async () => {
        const world = await prepare();
        const { cluster, leader, follower } = world;
        await write(world, leader, "before", before);
        startImage(world);
        await cluster.run(13_000);
        await write(world, leader, "after", after);
        leader.crash("kill");
        leader.start();
        await cluster.run(13_000);
        await assertSplit(world, before > after ? follower : leader);
      });
    }
  }

  it("pairs again if only the claim has survived from several solo terms", async () => {
    const { pair, cluster, client, leader, follower } = await started();
    await cluster.run(200);
    leader.keepImage();
    follower.crash("kill");
    for (let round = 0; round < 3; round++) {
      leader.crash("kill");
      leader.start();
      await cluster.run(13_000);
    }
    leader.crash("kill");
    const { initial: claim } = await openClaimFile(leader.disk, claimDir);
    leader.rollBack();
    await (await openClaimFile(leader.disk, claimDir)).save(claim!);
    for (const member of cluster.members) member.start();
    await pair.redundant();
    for (const member of cluster.members) await client.put(member, "a", "2");
    pair.assertLogged(/lost the end of its WAL after it led alone/);
  });

  it("fails over after both disks were rolled back by several terms", async () => {
    const { pair, cluster, client, leader, follower } = await started();
    for (const member of cluster.members) member.keepImage();
    for (const next of [follower, leader, follower, leader, follower, leader]) {
      await client.wait(logOf(cluster.leader!).transferLeadership(next.id!));
      await cluster.run(1_000);
    }
    for (const member of cluster.members) {
      member.crash("kill");
      member.rollBack();
    }
    for (const member of cluster.members) member.start();
    await cluster.until("a leader", () => cluster.leader !== undefined);
    // The follower reads the record before the leader has corrected it.
    cluster.witness!.cutOff.add(cluster.leader!);
    await cluster.run(2_000);
    cluster.witness!.cutOff.clear();
    await cluster.run(60_000);
    const survivor = cluster.leader === leader ? follower : leader;
    cluster.leader!.crash("kill");
    assert.ok((await pair.pauseMs(survivor)) < 5_000);
  });

  for (const isRestarted of [false, true]) {
    it(`raises the alarm at a conflicting ${isRestarted ? "append" : "vote request"} if the witness has missed elections`, async () => {
      const world = await started(1, true);
      const { cluster, client, witness, leader, follower } = world;
      leader.keepImage();
      for (const member of cluster.members) witness.cutOff.add(member);
      for (const next of [follower, leader, follower, leader]) {
        await client.wait(logOf(cluster.leader!).transferLeadership(next.id!));
        await cluster.run(500);
      }
      await write(world, follower, "before", 5);
      startImage(world);
      await cluster.run(13_000);
      await write(world, leader, "after", isRestarted ? 20 : 2);
      if (isRestarted) leader.crash("kill");
      leader.start();
      await assertSplit(world, isRestarted ? leader : follower);
    });
  }
});
