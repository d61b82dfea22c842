/**
 * Tests that the injected changes are real anomalies. The suite itself verifies on every run that the checker
 * detects them.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Random } from "../../framework/random.ts";
import { History, type MicroOp } from "./history.ts";
import { withLostAppend, withStaleRead } from "./injected-anomalies.ts";

/** Two sequential appends to key 1, followed by a read of key 1 and a read of key 2. */
function history(): History {
  const recorded = new History();
  const process = recorded.newProcess();
  const done = (value: readonly MicroOp[]) => {
    recorded.invoke(process, value);
    recorded.complete(process, "ok", value);
  };
  done([["append", 1, 10]]);
  done([["append", 1, 11]]);
  done([["r", 1, [10, 11]]]);
  done([["r", 2, []]]);
  return recorded;
}

describe("anomaly injection", () => {
  it("makes a read miss a previously acknowledged append", () => {
    const { operations } = history();
    const injected = withStaleRead(operations, new Random(1));
    assert.deepEqual(injected[5]!.value, [["r", 1, [10]]]);
    assert.deepEqual(injected.toSpliced(5, 1), operations.toSpliced(5, 1));
  });

  it("never changes a read that was concurrent with the append, because missing it would be legal", () => {
    const recorded = new History();
    const [writer, reader] = [recorded.newProcess(), recorded.newProcess()];
    recorded.invoke(reader, [["r", 1, null]]);
    recorded.invoke(writer, [["append", 1, 10]]);
    recorded.complete(writer, "ok", [["append", 1, 10]]);
    recorded.complete(reader, "ok", [["r", 1, [10]]]);
    assert.throws(() => withStaleRead(recorded.operations, new Random(1)), /no read that could be stale/);
  });

  it("removes an acknowledged append from all reads", () => {
    const { operations } = history();
    const injected = withLostAppend(operations, new Random(1));
    const [, , list] = injected[5]!.value[0]!;
    assert.equal((list as readonly number[]).length, 1);
    assert.deepEqual(injected.slice(0, 4), operations.slice(0, 4));
  });
});
