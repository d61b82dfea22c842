import assert from "node:assert/strict";
import { it } from "node:test";
import { type MemberId, noMember } from "../../lib/ids.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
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
