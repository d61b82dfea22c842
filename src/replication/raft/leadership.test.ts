import assert from "node:assert/strict";
import { it } from "node:test";
import { type MemberId, noMember, type Term } from "../../lib/ids.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { leaderChangeMessage } from "../leader-change.ts";
import { type LeadershipDependencies, RaftLeadership } from "./leadership.ts";

it("does not report the age of a lost leader as the time without one", async () => {
  const clock = new FakeClock();
  const node = { leader: 2n as MemberId, role: "follower" as const, term: 1 };
  const metrics = { leaderChanges: { inc() {} } };
  const dependencies = { node, clock, metrics, logger: silentLogger, cluster: { localId: 1n } };
  const leadership = new RaftLeadership(dependencies as unknown as LeadershipDependencies);

  leadership.softStateChanged(node);
  await clock.advance(5_000);
  assert.equal(leadership.unchangedMs(clock.monotonicMs()), 5_000);

  node.leader = noMember;
  assert.equal(leadership.unchangedMs(clock.monotonicMs()), 0);

  leadership.softStateChanged(node);
  await clock.advance(200);
  assert.equal(leadership.unchangedMs(clock.monotonicMs()), 200);
});

it("logs each change of the leader once, in etcd's words", () => {
  const lines: string[] = [];
  const logger = { named: () => ({ info: (line: string) => lines.push(line) }) };
  const metrics = { leaderChanges: { inc() {} } };
  const node = { term: 4 };
  const dependencies = { node, clock: new FakeClock(), metrics, logger, cluster: { localId: 0xan } };
  const leadership = new RaftLeadership(dependencies as unknown as LeadershipDependencies);

  for (const leader of [noMember, 0xbn, 0xbn, 0xcn, noMember]) {
    leadership.softStateChanged({ leader: leader as MemberId, role: "follower" });
  }

  assert.deepEqual(lines, [
    "raft.node: a elected leader b at term 4",
    "raft.node: a changed leader from b to c at term 4",
    "raft.node: a lost leader c at term 4",
  ]);
});

it("describes another term of the same leader as an election", () => {
  const id = 0xan as MemberId;
  assert.equal(leaderChangeMessage(id, id, id, 5 as Term), "raft.node: a elected leader a at term 5");
});
