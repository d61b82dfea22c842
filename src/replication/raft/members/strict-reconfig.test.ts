import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../../codec/errors/table.ts";
import type { ClusterId, MemberId } from "../../../lib/ids.ts";
import { Cluster, ConfChangeType } from "../../../state/membership/cluster.ts";
import { memberToJson } from "../../../state/membership/member.ts";
import { checkAdd, checkPromote, checkRemove } from "./strict-reconfig.ts";

const nowMs = 100_000;

interface MemberSpec {
  readonly id: bigint;
  readonly isLearner?: boolean;
  /** False for a member that was added but has never run. */
  readonly isStarted?: boolean;
  /** How long the member has been connected; undefined if it is disconnected. */
  readonly connectedMs?: number;
}

/** The cluster as seen by member 1. */
function context(...members: readonly MemberSpec[]) {
  const cluster = new Cluster(1n as ClusterId, 1n as MemberId, 5);
  for (const { id, isLearner = false, isStarted = true } of members) {
    const name = isStarted ? `m${id}` : "";
    const member = { id: id as MemberId, peerUrls: [`http://m${id}`], isLearner, name, clientUrls: [] };
    const type = isLearner ? ConfChangeType.addLearnerNode : ConfChangeType.addNode;
    cluster.apply({ type, nodeId: member.id, context: memberToJson(member) });
  }
  const peers = {
    activeSinceMs: (id: MemberId) => {
      const connectedMs = members.find((member) => member.id === id)?.connectedMs;
      return connectedMs === undefined ? undefined : nowMs - connectedMs;
    },
  };
  return { cluster, peers, nowMs };
}

const long = 60_000;
const up = (id: bigint): MemberSpec => ({ id, connectedMs: long });
const down = (id: bigint): MemberSpec => ({ id });
const notStarted = (id: bigint): MemberSpec => ({ id, isStarted: false });
const notEnough = { message: errors.memberNotEnoughStarted.text };
const unhealthy = { message: errors.unhealthy.text };

describe("adding a member", () => {
  it("is allowed if the enlarged cluster has a quorum without the new member", () => {
    checkAdd(context(up(1n)), false);
    checkAdd(context(up(1n), up(2n)), false);
    checkAdd(context(up(1n), up(2n), up(3n)), false);
    checkAdd(context(up(1n), up(2n), up(3n), down(4n)), false);
  });

  it("is rejected if members are unstarted, disconnected or only recently connected", () => {
    assert.throws(() => checkAdd(context(up(1n), notStarted(2n)), false), notEnough);
    assert.throws(() => checkAdd(context(up(1n), down(2n)), false), unhealthy);
    assert.throws(() => checkAdd(context(up(1n), { id: 2n, connectedMs: 4_000 }), false), unhealthy);
    assert.throws(() => checkAdd(context(up(1n), up(2n), down(3n)), false), unhealthy);
  });

  it("is checked less strictly for a learner, which does not count towards the quorum", () => {
    const unnamed = { ...up(3n), isStarted: false };
    checkAdd(context(up(1n), up(2n), unnamed), true);
    assert.throws(() => checkAdd(context(up(1n), up(2n), unnamed), false), notEnough);
    assert.throws(() => checkAdd(context(up(1n), down(2n)), true), unhealthy);
  });
});

describe("removing a member", () => {
  it("is allowed if a quorum remains", () => {
    checkRemove(context(up(1n), up(2n), up(3n)), 3n as MemberId);
    checkRemove(context(up(1n), up(2n), down(3n)), 3n as MemberId);
    checkRemove(context(up(1n), up(2n), notStarted(3n)), 3n as MemberId);
    checkRemove(context(up(1n), down(2n), { id: 3n, isLearner: true }), 3n as MemberId);
  });

  it("is rejected if no quorum would remain", () => {
    assert.throws(() => checkRemove(context(up(1n), up(2n), down(3n)), 2n as MemberId), unhealthy);
    assert.throws(() => checkRemove(context(up(1n), up(2n), down(3n)), 1n as MemberId), unhealthy);
    assert.throws(() => checkRemove(context(up(1n), up(2n), notStarted(3n)), 2n as MemberId), notEnough);
    assert.throws(() => checkRemove(context(up(1n)), 1n as MemberId), notEnough);
  });
});

describe("promoting a learner", () => {
  it("requires a quorum of started voters, counting the learner", () => {
    checkPromote(context(up(1n), { id: 2n, isLearner: true }));
    checkPromote(context(up(1n), up(2n), notStarted(3n), { id: 4n, isLearner: true }));
    assert.throws(
      () => checkPromote(context(up(1n), notStarted(2n), notStarted(3n), { id: 4n, isLearner: true })),
      notEnough,
    );
  });
});
