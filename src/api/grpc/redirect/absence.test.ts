import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { MemberId } from "../../../lib/ids.ts";
import { FakeMember } from "./testing/fake-member.ts";

/** `changes` lists each closing, by its reason, and each reopening. */
function observe(member: FakeMember) {
  const changes: string[] = [];
  member.availability.watch(() => {
    const state = member.availability.absence ?? "open";
    if (state !== (changes.at(-1) ?? "open")) changes.push(state);
  });
  return { member, clock: member.clock, changes };
}

async function running() {
  const member = new FakeMember();
  member.recover();
  await member.clock.advance(8_000);
  return observe(member);
}

describe("the client ports", () => {
  it("stay open, without a query, through a start, a lost leader and a lag", async () => {
    const { member, clock, changes } = observe(new FakeMember());
    await clock.advance(20_000);
    member.change({ leader: 1n as MemberId, leaderAgeMs: 0 });
    await clock.advance(2_500);
    member.recover();

    member.loseLeader();
    await clock.advance(20_000);
    member.recover();
    member.change({ lagMs: 60_000 });
    await clock.advance(20_000);
    assert.deepEqual([changes, member.queries], [[], 0]);
  });

  it("stay open during a slow start, and hold connections until the member has caught up", async () => {
    const { member, clock, changes } = observe(new FakeMember());
    member.change({ leader: 1n as MemberId, leaderAgeMs: 0 });
    await clock.advance(60_000);
    assert.deepEqual([changes, member.availability.holdsConnections], [[], true]);

    member.recover();
    assert.equal(member.availability.holdsConnections, false);
  });

  it("hold connections after a start without a quorum, also in a pair, and name the missing peers", async () => {
    for (const isDispensable of [true, false]) {
      const { member, clock } = observe(new FakeMember());
      const holdAfter = async (ms: number) => {
        await clock.advance(ms);
        return [member.availability.holdsConnections, member.availability.startWait];
      };
      member.change({ isDispensable });
      assert.deepEqual(await holdAfter(900), [true, undefined]);
      assert.deepEqual(await holdAfter(60_000), [true, "waiting for a quorum, with no connection to m2, m3"]);

      member.disconnected = [];
      assert.deepEqual(await holdAfter(100), [true, "waiting for a quorum"]);
      member.change({ leader: 1n as MemberId, isDispensable: true });
      assert.deepEqual(await holdAfter(100), [true, "catching up with the cluster"]);
      member.change({ isLeader: true });
      assert.deepEqual(await holdAfter(100), [true, "catching up with the cluster"]);

      member.recover();
      member.loseLeader();
      assert.deepEqual(await holdAfter(60_000), [false, undefined]);
    }
  });

  it("hold no connection of a full or yielded member that starts alone, which redirects instead", async () => {
    for (const hasYielded of [true, false]) {
      const { member, clock } = observe(new FakeMember());
      Object.assign(member, { hasYielded, isPeerServing: undefined });
      member.setFault(hasYielded ? undefined : "disk-full");
      await clock.advance(10_000);
      assert.deepEqual(
        [member.availability.holdsConnections, member.availability.impairment],
        [false, "starting"],
      );
    }
  });

  it("close as soon as a peer has responded, without waiting for a tick", async () => {
    const { member, clock, changes } = await running();
    member.setFault("disk-full");
    await clock.advance(1);
    assert.deepEqual(changes, ["disk-full"]);
  });

  for (const [isPeerServing, waitMs] of [
    [true, 1],
    [undefined, 1_000],
  ] as const) {
    it(`are about to close until the peer ${isPeerServing ? "has responded" : "is too late"}`, async () => {
      const { member, clock } = await running();
      assert.equal(member.availability.isAboutToClose(), false);

      member.isPeerServing = isPeerServing;
      member.fault = () => "disk-full";
      assert.equal(member.availability.isAboutToClose(), true);

      await clock.advance(waitMs);
      assert.equal(member.availability.isAboutToClose(), false);
    });
  }

  it("of a leader that fails to hand over are about to close for only an election timeout", async () => {
    const { member, clock } = await running();
    member.change({ isLeader: true });
    member.setFault("disk-full");
    await clock.advance(900);
    assert.equal(member.availability.isAboutToClose(), true);

    await clock.advance(100);
    assert.deepEqual(
      [member.availability.impairment, member.availability.isAboutToClose()],
      ["leaving", false],
    );
  });

  it("stay closed after a fault until the member has caught up", async () => {
    const { member, clock, changes } = await running();
    member.setFault("disk-full");
    await clock.advance(200);
    member.change({ lagMs: 60_000 });
    member.setFault(undefined);
    await clock.advance(10_000);
    assert.deepEqual(changes, ["disk-full", "catching-up"]);

    member.recover();
    assert.equal(changes.at(-1), "open");
  });

  for (const isPeerServing of [false, undefined]) {
    it(`outlast an election, but reopen if the peer ${isPeerServing === false ? "does not serve" : "is silent"}`, async () => {
      const { member, clock, changes } = await running();
      member.setFault("stuck");
      await clock.advance(1_000);
      member.isPeerServing = isPeerServing;
      await clock.advance(2_000);
      assert.deepEqual(changes, ["stuck"]);

      await clock.advance(1_100);
      assert.deepEqual(changes, ["stuck", "open"]);
      assert.equal(member.availability.impairment, undefined);
    });
  }

  it("of a full member without a leader give the real error, unless its peers may be serving elsewhere", async () => {
    const { member, clock } = await running();
    member.isPeerServing = false;
    member.loseLeader();
    member.setFault("disk-full");
    await clock.advance(5_000);
    assert.equal(member.availability.impairment, undefined);

    member.isPeerServing = undefined;
    await clock.advance(5_000);
    assert.equal(member.availability.impairment, "leaderless");
  });

  it("do not follow a fault that comes and goes", async () => {
    const { member, clock, changes } = await running();
    for (let round = 0; round < 10; round++) {
      member.setFault(round % 2 === 0 ? "disk-full" : undefined);
      await clock.advance(2_000);
    }
    assert.deepEqual(changes, ["disk-full"]);
  });

  it("stay open if all disks were full, and a peer's recovers first", async () => {
    const { member, clock, changes } = await running();
    member.isPeerServing = false;
    member.setFault("disk-full");
    await clock.advance(5_000);
    member.isPeerServing = true;
    await clock.advance(2_000);
    member.setFault(undefined);
    await clock.advance(5_000);
    assert.deepEqual(changes, []);
  });

  it("of a leader close only after a transfer, which is not repeated at once", async () => {
    const { member, clock, changes } = await running();
    member.change({ isLeader: true });
    member.setFault("disk-full");
    await clock.advance(10_000);
    assert.deepEqual([changes, member.transfers], [[], [2n, 2n]]);

    member.change({ isLeader: false });
    assert.deepEqual(changes, ["disk-full"]);
  });
});
