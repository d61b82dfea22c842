import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { errors } from "../../codec/errors/table.ts";
import type { MemberId } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import type { Member } from "../../state/membership/member.ts";
import type { RevisionHash } from "../../state/mvcc/types.ts";
import type { PeerHash } from "../peers.ts";
import { compareWithPeer, type PeerComparison } from "./compare-with-peer.ts";
import { LearnerCheck } from "./learner-check.ts";

const peer: Member = { id: 2n as MemberId, name: "", peerUrls: ["a", "b"], clientUrls: [], isLearner: true };
const own = { hash: 7, revision: 20, hashRevision: 20, compactRevision: -1 };

async function pass(clock: FakeClock, ms: number): Promise<void> {
  for (let step = 0; step < 100; step++) {
    await nextIteration();
    clock.advance(ms / 100);
  }
  await nextIteration();
}

describe("the comparison with a peer", () => {
  async function resultOf(respond: (revision: number, url: string) => Partial<PeerHash>, local = own) {
    const clock = new FakeClock();
    const deps = {
      clock,
      timeoutMs: 7_000,
      hashAt: async () => local as RevisionHash,
      linearize: async () => {},
      revisions: () => local,
      peers: { hashKv: async (_: Member, url: string, at: number) => ({ ...local, ...respond(at, url) }) },
    };
    const comparison = compareWithPeer(deps, peer);
    await pass(clock, 20_000);
    return (await comparison).result;
  }

  const cases: readonly [string, Partial<PeerHash>, PeerComparison["result"]][] = [
    ["the same hash", {}, "equal"],
    ["the same hash from etcd 3.5", { hashRevision: 0, compactRevision: 0 }, "equal"],
    ["another hash", { hash: 8 }, "differs"],
    ["revisions that were never committed", { revision: 21 }, "differs"],
    ["another hash after a compaction", { hash: 8, compactRevision: 5 }, "unknown"],
    ["another hash of another revision", { hash: 8, hashRevision: 19 }, "unknown"],
  ];
  for (const [name, response, expected] of cases) {
    it(`is "${expected}" for ${name}`, async () => assert.equal(await resultOf(() => response), expected));
  }

  it("waits for a peer that lags, but not for ever", async () => {
    const lagging = (calls: number) => () => {
      if (calls-- > 0) throw errors.futureRev();
      return {};
    };
    assert.equal(await resultOf(lagging(3)), "equal");
    assert.equal(await resultOf(lagging(Number.POSITIVE_INFINITY)), "unknown");
  });

  it("tries every URL, and concludes nothing from an unreachable peer", async () => {
    assert.equal(await resultOf((_, url) => (url === "a" ? assert.fail("unreachable") : {})), "equal");
    assert.equal(await resultOf(() => assert.fail("unreachable")), "unknown");
  });

  it("does not request the hash of a compaction", async () => {
    const respond = (revision: number) => (revision === 20 ? { hash: 8, compactRevision: -1 } : {});
    assert.equal(await resultOf(respond, { ...own, compactRevision: 20 }), "equal");
  });
});

describe("the check of a learner", () => {
  function checkWith(durationMs: number, ...results: PeerComparison["result"][]) {
    const clock = new FakeClock();
    const compare = () => {
      const result = results.shift()!;
      return new Promise<PeerComparison>((resolve) =>
        clock.after(durationMs, () => resolve({ result, reason: "" })),
      );
    };
    const check = new LearnerCheck({ compare, clock, logger: silentLogger });
    const matches = async (connectedSinceMs = 0) => {
      const result = check.matches(peer, connectedSinceMs);
      await pass(clock, 1_900);
      return result;
    };
    return { check, clock, matches, results };
  }

  it("responds within 2 s, and completes a slow comparison for a later attempt", async () => {
    const { clock, matches, results } = checkWith(600_000, "equal", "differs");
    assert.deepEqual([await matches(), await matches()], [undefined, undefined]);
    await pass(clock, 600_000);
    assert.equal(await matches(), true);
    assert.equal(results.length, 1);
  });

  it("compares again after a reconnection, and after five minutes", async () => {
    const { clock, matches } = checkWith(10, "equal", "differs", "equal");
    assert.deepEqual([await matches(0), await matches(1), await matches(1)], [true, false, false]);
    await pass(clock, 300_000);
    assert.equal(await matches(1), true);
  });

  it("repeats an inconclusive comparison at once, and then less often", async () => {
    const { matches, results } = checkWith(1_000, ...Array<"unknown">(20).fill("unknown"));
    for (let attempt = 0; attempt < 2; attempt++) assert.equal(await matches(), false);
    assert.equal(results.length, 18);
    for (let attempt = 0; attempt < 18; attempt++) await matches();
    assert.ok(results.length >= 13, `${results.length}`);
  });

  it("blames the learner only if a quorum of the voters differs", async () => {
    const divergence = async (...results: PeerComparison["result"][]) => {
      const { check, clock } = checkWith(10, ...results);
      const found = check.findDivergence(results.map(() => peer));
      await pass(clock, 100);
      return found;
    };
    assert.equal(await divergence("differs", "equal", "unknown"), undefined);
    assert.ok(await divergence("differs", "differs", "unknown"));
  });
});
