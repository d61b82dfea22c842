/** Lease deadlines across the elections of a pair with a witness. `LeaseCheck` verifies every expiry. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { LeaseId } from "../../../src/lib/ids.ts";
import { RawNode } from "../../../src/raft/raw-node.ts";
import { LeaseCheck } from "../check/lease-check.ts";
import { Truth } from "../check/truth.ts";
import { urlOf } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { makeWatchedNode } from "../world/sim-node.ts";
import { logOf, stall, started } from "./sim-witnessed-cluster.ts";

const ID = 5n as LeaseId;
const ttlSeconds = 30;
const ttlMs = ttlSeconds * 1000;
const seeds = [1, 2, 3];

/** Starts a pair with one lease. */
async function withLease(seed: number) {
  const truth = new Truth(2);
  const check = new LeaseCheck(truth);
  // No lease exists while the cluster starts.
  let nowMs = () => 0;
  const world = await started(seed, false, {
    hooks: {
      makeNode: (config, start, { name }) =>
        makeWatchedNode(RawNode, config, start, {
          onReady: () => {},
          onApplied: () => {},
          onCommitted: (entries) => {
            for (const entry of entries) truth.committed(entry, name, nowMs());
          },
        }),
    },
  });
  const { cluster, client, leader } = world;
  nowMs = () => cluster.events.nowMs;

  const grantedMs = nowMs();
  await client.call(leader, "grant", { ID, TTL: BigInt(ttlSeconds) });
  check.granted(ID, ttlSeconds, grantedMs);

  /** Waits until `member` can renew leases in a later term. */
  const elected = (member: SimMember, after = member.node!.term) => {
    const isReady = () => member.node!.term > after && member.server?.lessor.isPrimary === true;
    return cluster.until("an election", isReady, 60_000);
  };

  return {
    ...world,
    elected,
    nowMs,
    grantedMs,
    isAlive: () => truth.leases.has(ID),

    async renew(through: SimMember): Promise<void> {
      const startMs = nowMs();
      assert.equal(await client.keepAlive(through, ID), ttlSeconds);
      check.renewed(ID, ttlSeconds, startMs);
    },

    /** Reports the time until the leader has won an election as an outage, and returns it. */
    async outage(after = leader.node!.term): Promise<number> {
      const fromMs = nowMs();
      await elected(leader, after);
      check.outage(fromMs, nowMs());
      return nowMs() - fromMs;
    },

    /** Returns the time of the expiry. @throws Violation if it is early. */
    async expiry(): Promise<number> {
      await cluster.until("the expiry", () => !truth.leases.has(ID), 60_000);
      check.checkNewEntries();
      return truth.revokedAtMs.get(ID)!;
    },
  };
}

type World = Awaited<ReturnType<typeof withLease>>;

const departures: Record<string, (world: World) => unknown> = {
  crashes: ({ follower }) => follower.crash("kill"),
  "is suspended": ({ follower }) => follower.clock!.freeze(),
  "receives nothing": ({ cluster, witness, leader, follower }) => {
    cluster.network.cut(leader, follower);
    witness.cutOff.add(follower);
  },
};

/** Each ends when the original leader has won an election that must start the TTL again. */
const otherElections: Record<string, (world: World) => Promise<void>> = {
  "its peer has renewed the lease and transferred leadership back": async (world) => {
    const { client, leader, follower } = world;
    await client.wait(logOf(leader).transferLeadership(follower.id!));
    await world.renew(follower);
    await client.wait(logOf(follower).transferLeadership(leader.id!));
  },

  "its peer has led and renewed the lease": async ({ client, leader, follower, renew, elected }) => {
    await client.wait(logOf(leader).transferLeadership(follower.id!));
    await renew(leader);
    follower.crash("kill");
    await elected(leader);
  },

  "its peer has renewed the lease solo and released the witness": async (world) => {
    const { cluster, client, leader, follower } = world;
    cluster.network.cut(follower, leader);
    leader.clock!.freeze();
    await world.elected(follower);
    await world.renew(follower);
    await client.wait(follower.stop());
    leader.clock!.thaw();
    await world.elected(leader);
  },

  "it has restarted": async ({ leader, follower, elected }) => {
    const { term } = leader.node!;
    follower.crash("kill");
    leader.crash("kill");
    leader.start();
    await elected(leader, term);
  },

  "it has lost its quorum": async ({ cluster, witness, leader, follower, elected }) => {
    witness.cutOff.add(leader);
    follower.crash("kill");
    await cluster.until("no leader", () => cluster.leader === undefined);
    witness.cutOff.clear();
    await elected(leader);
  },
};

for (const seed of seeds) {
  describe(`the leader of a pair, with seed ${seed},`, () => {
    for (const [departure, depart] of Object.entries(departures)) {
      it(`expires an abandoned lease on time while its follower repeatedly ${departure}`, async () => {
        const world = await withLease(seed);
        const { cluster, follower } = world;
        // The leader polls twice a second.
        let latestMs = world.grantedMs + ttlMs + 1_000;
        while (world.isAlive() && world.nowMs() < latestMs) {
          depart(world);
          // The last heartbeat precedes the departure, and the return is an election too.
          latestMs += (await world.outage()) + 400;
          await cluster.run(2_000);

          cluster.network.heal();
          follower.clock!.thaw();
          follower.start();
          await world.elected(world.leader);
          await cluster.run(2_000);
        }

        const endMs = await world.expiry();
        assert.ok(endMs <= latestMs, `${endMs - latestMs} ms late`);
      });
    }

    it("completes a renewal although the deadline passes while it waits for the follower", async () => {
      const { cluster, leader, follower, renew, expiry } = await withLease(seed);
      await cluster.run(ttlMs - 300);
      follower.crash("kill");
      await renew(leader);
      await expiry();
    });

    it("keeps a renewal that the follower has forwarded", async () => {
      const { cluster, follower, renew, outage, expiry } = await withLease(seed);
      await cluster.run(10_000);
      await renew(follower);
      follower.crash("kill");
      await outage();
      await expiry();
    });

    it("adds the time that a slow disk needs for the first entry of the term", async () => {
      const { cluster, leader, follower, outage, expiry } = await withLease(seed);
      await cluster.run(10_000);
      stall(leader, 800);
      follower.crash("kill");
      await outage();
      stall(leader, 1);
      await expiry();
    });

    const atReturn: Record<string, (follower: SimMember) => unknown> = {
      "dies again": (follower) => follower.crash("kill"),
      "has a slow disk": (follower) => stall(follower, 400),
    };
    for (const [fault, inject] of Object.entries(atReturn)) {
      it(`keeps the deadline if the follower ${fault} during the election at its return`, async () => {
        const { cluster, leader, follower, grantedMs, outage, expiry } = await withLease(seed);
        follower.crash("kill");
        const departureMs = await outage();

        const { term } = leader.node!;
        follower.start();
        while (leader.node!.term === term) await cluster.run(0.5);
        inject(follower);
        const returnMs = await outage(term);
        stall(follower, 1);

        assert.ok((await expiry()) < grantedMs + ttlMs + departureMs + returnMs + 1_000);
      });
    }

    it("adds the time in which only a learner responds", async () => {
      const { cluster, client, leader, follower, outage, expiry } = await withLease(seed);
      await cluster.run(5_000);
      await client.call(leader, "memberAdd", { peerURLs: [urlOf("m3")], isLearner: true });
      const learner = cluster.join("m3", new Map(["m1", "m2", "m3"].map((name) => [name, [urlOf(name)]])));
      learner.start();
      await cluster.until("the learner to catch up", () => learner.server?.isLearner === true);

      follower.crash("kill");
      await outage();
      await expiry();
    });

    it("adds a process pause during the outage, up to the full TTL", async () => {
      const { cluster, leader, follower, outage, expiry, nowMs } = await withLease(seed);
      follower.crash("kill");
      leader.clock!.freeze();
      cluster.events.after(45_000, () => leader.clock!.thaw());
      await outage();

      const electedMs = nowMs();
      assert.ok((await expiry()) < electedMs + ttlMs + 2_000);
    });

    for (const [cause, elect] of Object.entries(otherElections)) {
      it(`gives the full TTL after ${cause}`, async () => {
        const world = await withLease(seed);
        await world.cluster.run(15_000);
        await elect(world);

        const electedMs = world.nowMs();
        const leftMs = (await world.expiry()) - electedMs;
        assert.ok(leftMs >= ttlMs, `${leftMs} ms`);
      });
    }
  });
}
