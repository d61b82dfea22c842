import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { jumpRevisions } from "../lib/ids.ts";
import { afterBump, inSync } from "./history-state.ts";

const bumpAt = (index: number, revision: number) => ({ index, revision, raisedTo: revision + jumpRevisions });

describe("a second bump without a comparison", () => {
  const first = afterBump(inSync, bumpAt(20, 10), "first");

  it("keeps the end before the first, which would otherwise hide that the backup is ahead", () => {
    const { since } = afterBump(first, bumpAt(jumpRevisions + 25, jumpRevisions + 10), "second");
    assert.deepEqual(since, { index: 20, revision: 10, idleRevision: 2 * jumpRevisions + 10 });
  });

  it("does not take the writes of a recovery point for the member's own", () => {
    const made = { ...bumpAt(30, 18), isRecoveryPoint: true } as const;
    const { since } = afterBump(first, made, "second");
    assert.deepEqual(since, { index: 30, revision: 18, idleRevision: jumpRevisions + 18 });
  });

  it("records an earlier end if the data has lost entries since", () => {
    const { since } = afterBump(first, bumpAt(15, 6), "second");
    assert.deepEqual(since, { index: 15, revision: 6, idleRevision: jumpRevisions + 6 });
  });
});
