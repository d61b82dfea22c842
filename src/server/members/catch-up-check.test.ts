import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../codec/errors/table.ts";
import { type MemberId, noMember, type RaftIndex } from "../../lib/ids.ts";
import type { ReplicatedLog } from "../../replication/log.ts";
import { CatchUpCheck } from "./catch-up-check.ts";

function follower(readIndex: ReplicatedLog["readIndex"]) {
  const incomingSnapshot = undefined as object | undefined;
  const log = { leader: 1n as MemberId, isLeader: false, readIndex, incomingSnapshot };
  const machine = { appliedIndex: 7 as RaftIndex };
  const check = new CatchUpCheck({ log, machine });
  const problemAfter = (polls: number) => {
    for (let poll = 0; poll < polls; poll++) check.poll();
    return check.problem ?? "";
  };
  return { log, machine, problemAfter };
}

describe("the catch-up check", () => {
  it("reports a follower whose reads fail, until one succeeds", () => {
    const { log, problemAfter } = follower((_, failed) => failed(errors.timeout()));
    assert.equal(problemAfter(5), "");
    assert.match(problemAfter(1), /cannot catch up .* index 7/);

    log.readIndex = (ready) => ready();
    assert.deepEqual([problemAfter(1), problemAfter(100)], ["", ""]);
  });

  it("reports a follower whose read hangs, until it applies an entry", () => {
    let reads = 0;
    const { machine, problemAfter } = follower(() => void reads++);
    assert.match(problemAfter(6), /cannot catch up/);
    assert.equal(reads, 1);

    machine.appliedIndex++;
    assert.deepEqual([problemAfter(0), problemAfter(5)], ["", ""]);
  });

  it("does not report a long snapshot transfer, but transfers that keep failing", () => {
    const { log, problemAfter } = follower(() => {});
    log.incomingSnapshot = {};
    assert.equal(problemAfter(100), "");

    for (let transfer = 0; transfer < 5; transfer++) {
      log.incomingSnapshot = {};
      problemAfter(4);
    }
    assert.match(problemAfter(0), /cannot catch up/);
  });

  it("does not count the time without a leader", () => {
    const { log, problemAfter } = follower(() => {});
    log.leader = noMember;
    assert.equal(problemAfter(100), "");

    log.leader = 2n as MemberId;
    assert.equal(problemAfter(1), "");
  });
});
