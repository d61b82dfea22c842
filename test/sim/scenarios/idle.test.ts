/** An idle member wakes up rarely, and its clients and peers cannot tell. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Revision } from "../../../src/lib/ids.ts";
import { finish } from "../../../src/lib/steps.ts";
import type { SimCluster } from "../world/sim-cluster.ts";
import { urlOf } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { electionTicks, tickMs } from "../world/sim-settings.ts";
import { startedCluster } from "./cluster-client.ts";

const electionTimeoutMs = electionTicks * tickMs;
/** The members' clocks drift by a few percent. */
const drift = 0.05;

/** The simulated transport has one timer of its own, which fires at about this rate. */
const redialsPerSecond = 1;

/** Returns how many timers of each server fire per second, over a minute. */
async function wakeUpRates(cluster: SimCluster, members: readonly SimMember[]): Promise<number[]> {
  const counts = members.map(({ clock }) => {
    const count = { fired: 0 };
    const after = clock!.after.bind(clock);
    clock!.after = (delayMs, callback) =>
      after(delayMs, () => {
        count.fired++;
        callback();
      });
    return count;
  });
  await cluster.run(60_000);
  return counts.map(({ fired }) => fired / 60 - redialsPerSecond);
}

/** Starts a cluster, and lets it become idle. Each seed ends at another point between two ticks. */
async function idleCluster(size: number, seed = 1) {
  const started = await startedCluster({ size, seed });
  await started.cluster.run(20_000 + 1_237 * seed);
  return started;
}

async function durationOf(cluster: SimCluster, what: string, isTrue: () => boolean): Promise<number> {
  const startMs = cluster.events.nowMs;
  await cluster.until(what, isTrue);
  return cluster.events.nowMs - startMs;
}

function assertBetween(actual: number, min: number, max: number): void {
  assert.ok(actual >= min && actual <= max, `${actual} is not between ${min} and ${max}`);
}

describe("an idle cluster", () => {
  it("wakes a sole member less than once in two seconds", async () => {
    const { cluster, leader } = await idleCluster(1);
    const [rate] = await wakeUpRates(cluster, [leader]);
    assertBetween(rate!, 0, 0.5);
  });

  it("wakes the leader for every second tick, and the followers by its heartbeats", async () => {
    const { cluster, leader, followers } = await idleCluster(3);
    const [leaderRate, ...followerRates] = await wakeUpRates(cluster, [leader, ...followers]);
    assertBetween(leaderRate!, 4.7, 5.5);
    for (const rate of followerRates) assertBetween(rate, -0.2, 0.5);
    for (const { server } of cluster.members) assertBetween(server!.log.lagMs, 0, 3 * tickMs);
  });

  for (const seed of [1, 2, 3, 4]) {
    it(`suspects a silent leader after an election timeout (seed ${seed})`, async () => {
      const { cluster, leader, followers } = await idleCluster(3, seed);
      leader.clock!.freeze();

      // An election can start and end between two polls.
      const hasTimedOut = () => followers.some(({ node }) => node!.leader !== leader.id);
      const waitedMs = await durationOf(cluster, "an election", hasTimedOut);
      // The last heartbeat is up to two ticks old, and arrived up to one tick before the first that counts.
      const minMs = electionTimeoutMs - 3 * tickMs;
      assertBetween(waitedMs, (1 - drift) * minMs, (1 + drift) * 1.5 * electionTimeoutMs);
    });
  }

  for (const seed of [1, 2, 3, 4]) {
    it(`gives the second voter an election timeout to start (seed ${seed})`, async () => {
      const { cluster, client, leader } = await idleCluster(1, seed);
      await client.call(leader, "memberAdd", { peerURLs: [urlOf("new")] });

      const ledMs = await durationOf(cluster, "the loss of the quorum", () => cluster.leader === undefined);
      assertBetween(ledMs, (1 - drift) * electionTimeoutMs - tickMs, (1 + drift) * 2 * electionTimeoutMs);
    });
  }

  it("keeps its leader when the followers resume after a pause", async () => {
    const { cluster, leader, followers } = await idleCluster(3);
    const { term } = leader.node!;
    for (const { clock } of followers) {
      clock!.freeze();
      await cluster.run(10_000);
      clock!.thaw();
      await cluster.run(2_000);
    }
    assert.deepEqual([cluster.leader, leader.node!.term], [leader, term]);
  });

  for (const size of [1, 3]) {
    it(`expires a lease on time (size ${size})`, async () => {
      const { cluster, client, leader } = await idleCluster(size);
      await client.call(leader, "grant", { ID: 1n, TTL: 20n });

      const livedMs = await durationOf(cluster, "the expiry", () => leader.server!.lessor.size === 0);
      assertBetween(livedMs, (1 - drift) * 20_000, (1 + drift) * 20_600);
    });

    it(`records the time of the next write as certain (size ${size})`, async () => {
      const { cluster, client, leader } = await idleCluster(size);
      await client.put(leader, "a", "the first row is always uncertain");

      for (const idleMs of [2_500, 9_000, 31_000]) {
        await cluster.run(idleMs);
        const { header } = await client.put(leader, "a", "");
        for (const { server } of cluster.members) {
          await cluster.until("the write", () => server!.store.revision === Number(header!.revision));
          const [time] = finish(server!.machine.storage.times.of([server!.store.revision as Revision]));
          assert.equal(time!.isUncertain, false);
        }
      }
    });
  }

  it("does not count a short pause of a sole member against a lease", async () => {
    const { cluster, client, leader } = await idleCluster(1);
    await client.call(leader, "grant", { ID: 1n, TTL: 8n });
    await cluster.run(5_000);

    leader.clock!.freeze();
    await cluster.run(2_500);
    leader.clock!.thaw();

    const leftMs = await durationOf(cluster, "the expiry", () => leader.server!.lessor.size === 0);
    assertBetween(leftMs, 2_500, 4_000);
  });
});
