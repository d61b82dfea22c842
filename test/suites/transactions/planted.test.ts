/**
 * Tests that the injected changes are real anomalies. The suite itself verifies on every run that the checker
 * detects them.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Random } from "../../support/random.ts";
import { History, type MicroOp } from "./history.ts";
import { withLostAppend, withStaleRead } from "./planted.ts";

/** Two sequential appends to key 1, followed by a read of key 1 and a read of key 2. */
function history(): History {
  const made = new History();
  const process = made.newProcess();
  const done = (value: readonly MicroOp[]) => {
    made.invoke(process, value);
    made.complete(process, "ok", value);
  };
  done([["append", 1, 10]]);
  done([["append", 1, 11]]);
  done([["r", 1, [10, 11]]]);
  done([["r", 2, []]]);
  return made;
}

describe("anomaly injection", () => {
  it("makes a read miss a previously acknowledged append", () => {
    const { operations } = history();
    const planted = withStaleRead(operations, new Random(1));
    assert.deepEqual(planted[5]!.value, [["r", 1, [10]]]);
    assert.deepEqual(planted.toSpliced(5, 1), operations.toSpliced(5, 1));
  });

  it("never changes a read that was concurrent with the append, because missing it would be legal", () => {
    const made = new History();
    const [writer, reader] = [made.newProcess(), made.newProcess()];
    made.invoke(reader, [["r", 1, null]]);
    made.invoke(writer, [["append", 1, 10]]);
    made.complete(writer, "ok", [["append", 1, 10]]);
    made.complete(reader, "ok", [["r", 1, [10]]]);
    assert.throws(() => withStaleRead(made.operations, new Random(1)), /no read that could be stale/);
  });

  it("removes an acknowledged append from all reads", () => {
    const { operations } = history();
    const planted = withLostAppend(operations, new Random(1));
    const [, , list] = planted[5]!.value[0]!;
    assert.equal((list as readonly number[]).length, 1);
    assert.deepEqual(planted.slice(0, 4), operations.slice(0, 4));
  });
});
