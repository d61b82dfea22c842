import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { emptyConfState } from "../../codec/raftpb/entry.ts";
import type { MemberId } from "../../lib/ids.ts";
import { confStateFromJson, confStateRow, confStateToJson } from "./conf-state-row.ts";

describe("conf state row", () => {
  it("round-trips 64-bit IDs without loss", () => {
    const state = {
      voters: [1n, 17818111502421262061n] as MemberId[],
      learners: [2n] as MemberId[],
      votersOutgoing: [3n] as MemberId[],
      learnersNext: [4n] as MemberId[],
      autoLeave: true,
    };
    assert.deepEqual(confStateFromJson(confStateRow(state).value!), state);
    assert.deepEqual(confStateFromJson(confStateRow(emptyConfState).value!), emptyConfState);
  });

  it("matches etcd's JSON", () => {
    const state = { ...emptyConfState, voters: [17818111502421262061n as MemberId] };
    assert.equal(confStateToJson(state), '{"voters":[17818111502421262061],"auto_leave":false}');
  });
});
