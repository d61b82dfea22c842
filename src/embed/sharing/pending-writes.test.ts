import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { StreamListener } from "../../client/call-channel.ts";
import { NotAppliedError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { PendingWrites } from "./pending-writes.ts";

const ignore = () => {};

/** Queries the outcomes of two writes. */
function setUp() {
  const completed: string[] = [];
  const queries: StreamListener[] = [];
  const role = {
    openNow(_: unknown, listener: StreamListener) {
      queries.push(listener);
      return { send: ignore, halfClose: ignore, resume: ignore, cancel: ignore };
    },
  };

  const writes = new PendingWrites(ignore);
  for (const id of [1, 2]) {
    writes.add([
      { query: { run: 1, id, revision: 1 }, complete: (outcome) => completed.push(`${id} ${outcome}`) },
    ]);
  }
  writes.query(role);
  return { completed, queries, queryAgain: () => writes.query(role) };
}

function respondNoEffect(query: StreamListener): void {
  query.onMessage(Uint8Array.of(1));
  query.onEnd(undefined, false);
}

describe("a query for the outcome of a write", () => {
  it("proves nothing if it is rejected, or has no response", () => {
    const { completed, queries } = setUp();
    queries[0]!.onEnd(new NotAppliedError(errors.tooManyRequests()), false);
    queries[1]!.onEnd(undefined, false);
    assert.deepEqual(completed, ["1 unknown", "2 unknown"]);
  });

  it("goes to the next holder if this one ends, and later writes wait for it", () => {
    const { completed, queries, queryAgain } = setUp();
    queries[0]!.onEnd(errors.stopped(), true);
    respondNoEffect(queries[1]!);
    assert.equal(completed.length, 0);

    queryAgain();
    respondNoEffect(queries[2]!);
    assert.deepEqual(completed, ["1 no effect", "2 no effect"]);
  });
});
