/**
 * One random run of a pair whose witness lies. Writes may then diverge, so the usual checkers do not apply.
 * Instead, once the members are in contact, either both have every acknowledged write, or both report a split
 * brain, one serves, and each write is on one of them.
 */
import assert from "node:assert/strict";
import { Prng } from "../../src/lib/testing/prng.ts";
import { bytesOf } from "./clients/workload.ts";
import { logOf, started } from "./scenarios/sim-witnessed-cluster.ts";
import type { SimMember } from "./world/sim-member.ts";

export const lies = ["grants twice", "rolls back", "forgets", "exists in two copies"] as const;

/** Resolves with whether the run has ended in a split brain. Without `lie`, the witness is correct. */
export async function runWithLie(seed: number, lie: (typeof lies)[number] | undefined): Promise<boolean> {
  const random = new Prng(seed, 3);
  const isAuto = random.chance(0.5);
  const { pair, cluster, client, witness, leader, follower } = await started(seed, isAuto);
  const { members, network } = cluster;
  const acknowledged: string[] = [];
  const put = async (member: SimMember) => {
    const key = `k${cluster.events.nowMs}`;
    if (!member.server?.hasLeader) return false;
    return client.put(member, key, "").then(
      () => acknowledged.push(key) > 0,
      () => false,
    );
  };
  const keysAt = async (member: SimMember) => {
    const { kvs } = await client.call(member, "range", {
      key: bytesOf("k"),
      rangeEnd: bytesOf("l"),
      serializable: true,
    });
    return kvs.map(({ key }) => new TextDecoder().decode(key));
  };
  const assertKept = (keys: string[]) =>
    assert.deepEqual(
      acknowledged.filter((key) => !keys.includes(key)),
      [],
    );
  const cut = () => {
    network.cut(leader, follower);
    network.cut(follower, leader);
  };

  const earlier = [witness.stored];
  witness.raceMs = lie === "grants twice" ? 1_500 : 0;
  witness.forgets = lie === "forgets";
  if (lie === "exists in two copies") witness.copies.set(follower, { stored: witness.stored });
  if (random.chance(0.7)) cut();
  for (let step = 0; step < 12; step++) {
    const member = random.pick(members);
    // Enough writes to compact the log.
    const write = async () => {
      for (let left = random.pick([1, 3, 150]); left > 0 && (await put(member));) left--;
    };
    const start = () => member.start();
    const stop = () => member.isUp && client.wait(member.stop());
    const relink = () => (random.chance(0.5) ? cut() : network.heal());
    await random.pick<() => unknown>([
      write,
      write,
      start,
      start,
      stop,
      relink,
      () => member.crash("power"),
    ])();
    await cluster.run(random.pick([100, 2_000, 12_000]));
    earlier.push(witness.stored);
    if (lie === "rolls back") witness.stored = random.pick([earlier[0], random.pick(earlier)]);
  }

  Object.assign(witness, { raceMs: 0, forgets: false }).copies.clear();
  network.heal();
  cluster.startAll();
  await cluster.until("both members", () => members.every(({ isUp }) => isUp));
  await cluster.run(4_000);
  const alarms = members.filter((member) => /split brain/.test(logOf(member).witness.status.problem ?? ""));
  for (const member of members) await client.wait(logOf(member).witness.inspectHere());
  if (alarms.length === 0) {
    await pair.redundant();
    for (const member of members) assertKept(await keysAt(member));
    return false;
  }
  assert.equal(alarms.length, 2);
  const writers = async () => {
    await cluster.run(15_000);
    return [await put(leader), await put(follower)];
  };
  const before = await writers();
  assert.notEqual(before[0], before[1], "exactly one member accepts writes");
  cut();
  for (const member of members) member.crash("power");
  cluster.startAll();
  await cluster.until("both members", () => members.every(({ isUp }) => isUp));
  assert.deepEqual(await writers(), before, "the same member continues after a restart without contact");
  assertKept([...(await keysAt(leader)), ...(await keysAt(follower))]);
  if (!isAuto) return true;
  const [winner, loser] = before[0] ? [leader, follower] : [follower, leader];
  network.heal();
  await cluster.run(8_000);

  // A member that has not been ready since its start rejoins without an exit.
  const removedId = loser.id!;
  await client.call(winner, "memberRemove", { ID: removedId });
  await cluster.until(
    "the removed member to exit or rejoin",
    () => !loser.isRunning || loser.id !== removedId,
  );
  loser.start();
  await pair.redundant();
  return true;
}
