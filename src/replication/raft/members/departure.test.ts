import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../../codec/errors/table.ts";
import type { MemberId, RaftIndex } from "../../../lib/ids.ts";
import { FakeClock, settle } from "../../../lib/testing/fake-clock.ts";
import type { Cluster } from "../../../state/membership/cluster.ts";
import type { Member } from "../../../state/membership/member.ts";
import { Departure } from "./departure.ts";

/** The applied index of each peer that responds; undefined for an etcd member. */
type Applied = Map<string, bigint | undefined>;

/** A member that is removed by entry 20. Its peers are m2, m3 and a learner. */
function createDeparture(applied: Applied, checksPeers = true, moreVoters: readonly string[] = []) {
  const members = ["m2", "m3", "m4", ...moreVoters].map((name, at) => ({
    id: BigInt(at + 2) as MemberId,
    name,
    isLearner: name === "m4",
  }));
  const clock = new FakeClock();
  const departure = new Departure({
    cluster: {
      localId: 1n,
      voters: () => members.filter(({ isLearner }) => !isLearner),
    } as unknown as Cluster,
    peers: {
      report: async ({ name }: Member) => {
        // The peer hangs with its connections open.
        if (!applied.has(name)) return new Promise(() => {});
        const raftAppliedIndex = applied.get(name);
        return { problem: "", status: raftAppliedIndex === undefined ? {} : { raftAppliedIndex } };
      },
    },
    clock,
    commitIndex: () => 20 as RaftIndex,
    checksPeers,
  });
  return { clock, departure };
}

function trackPropagation(applied: Applied, checksPeers?: boolean) {
  const { clock, departure } = createDeparture(applied, checksPeers);
  let isKnown = false;
  void departure.waitForPropagation().then(() => {
    isKnown = true;
  });
  return { clock, isKnown: () => isKnown };
}

describe("a removed member", () => {
  it("waits until all voters have applied the removal", async () => {
    const applied: Applied = new Map([
      ["m2", 21n],
      ["m3", 19n],
    ]);
    const { clock, isKnown } = trackPropagation(applied);
    await clock.advance(1000);
    assert.equal(isKnown(), false);
    applied.set("m3", 20n);
    await clock.advance(100);
    assert.ok(isKnown());
  });

  it("bounds the wait, and does not wait for etcd members, which report no applied index", async () => {
    const { clock, isKnown } = trackPropagation(new Map([["m2", undefined]]));
    await settle();
    await clock.advance(1900);
    assert.equal(isKnown(), false);
    await clock.advance(200);
    assert.ok(isKnown());
    const mixed = trackPropagation(
      new Map([
        ["m2", undefined],
        ["m3", 20n],
      ]),
    );
    await mixed.clock.advance(0);
    assert.ok(mixed.isKnown());
    const asInEtcd = trackPropagation(new Map(), false);
    await settle();
    assert.ok(asInEtcd.isKnown());
  });

  it("exits within a second if the removal leaves the quorum unchanged, even if no peer responds", async () => {
    const { clock, departure } = createDeparture(new Map(), false);
    let mayExit = false;
    void departure.waitUntilSafeToExit().then(() => {
      mayExit = true;
    });
    await clock.advance(100);
    assert.equal(mayExit, false);
    await clock.advance(800);
    assert.ok(mayExit);
  });

  it("keeps running until a majority has known for a second if the removal lowers the quorum", async () => {
    const applied: Applied = new Map([
      ["m2", 21n],
      ["m3", 19n],
      ["m5", 19n],
    ]);
    const { clock, departure } = createDeparture(applied, false, ["m5"]);
    let mayExit = false;
    void departure.waitUntilSafeToExit().then(() => {
      mayExit = true;
    });
    await clock.advance(10_000);
    assert.equal(mayExit, false);
    applied.set("m3", 20n);
    await clock.advance(1_500);
    // A peer that was killed within that second may have lost the removal.
    applied.set("m2", 19n);
    await clock.advance(1_000);
    assert.equal(mayExit, false);
    applied.set("m2", 20n);
    await clock.advance(3_000);
    assert.ok(mayExit);
  });

  it("cannot be removed if too few peers respond to form a quorum without it", async () => {
    const check = async (names: readonly string[], checksPeers?: boolean) => {
      const { clock, departure } = createDeparture(new Map(names.map((name) => [name, 1n])), checksPeers);
      const checked = departure.check();
      checked.catch(() => {});
      await settle();
      await clock.advance(1000);
      await checked;
    };
    await check(["m2", "m3"]);
    await assert.rejects(check(["m2", "m4"]), { message: errors.unhealthy.text });
    await check([], false);
  });
});
