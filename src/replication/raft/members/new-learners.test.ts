import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ConfChangeType } from "../../../codec/conf-change.ts";
import type { MemberId, Term } from "../../../lib/ids.ts";
import { NewLearners } from "./new-learners.ts";

const id = 2n as MemberId;

function withNewLearner() {
  const node = { term: 3 as Term };
  let sinceMs: number | undefined;
  const learners = new NewLearners({ node, peers: { activeSinceMs: () => sinceMs } });
  const connectAt = (ms: number) => {
    sinceMs = ms;
    learners.tick();
  };

  learners.leaderReady();
  learners.applied({ type: ConfChangeType.addLearnerNode, nodeId: id });
  learners.tick();
  assert.equal(learners.has(id), false);

  connectAt(100);
  assert.equal(learners.has(id), true);
  return { node, learners, connectAt };
}

describe("a learner is new", () => {
  it("until it reconnects", () => {
    const { learners, connectAt } = withNewLearner();
    connectAt(200);
    assert.equal(learners.has(id), false);
  });

  it("only in the term in which it was added", () => {
    const { node, learners } = withNewLearner();
    node.term++;
    assert.equal(learners.has(id), false);

    learners.leaderReady();
    assert.equal(learners.has(id), false);
  });
});
