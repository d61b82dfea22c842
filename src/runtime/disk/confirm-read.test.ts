import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { confirmRead, transientMsMax } from "./confirm-read.ts";

const ioError = Object.assign(new Error("EIO"), { code: "EIO" });

/** Confirms a read that takes longer than a transient error may last, and has the outcomes of `outcomeOf`. */
async function confirmLongRead(outcomeOf: (attempt: number) => string | Error): Promise<string> {
  const clock = new FakeClock();
  let attempt = 0;
  const read = async () => {
    clock.advance(2 * transientMsMax);
    const outcome = outcomeOf(++attempt);
    if (outcome instanceof Error) throw outcome;
    return outcome;
  };

  let isDone = false;
  const result = confirmRead(read, { clock, findingOf: (text) => text })
    .catch(String)
    .finally(() => (isDone = true));
  while (!isDone) {
    await nextIteration();
    clock.advance(100);
  }
  return result;
}

it("does not let one failure decide a long read", async () => {
  for (const failure of [ioError, "zeros"]) {
    for (const failing of [1, 2])
      assert.equal(await confirmLongRead((attempt) => (attempt === failing ? failure : "data")), "data");
  }
});

it("ends a long read that keeps failing, or never returns the same", async () => {
  assert.equal(await confirmLongRead(() => ioError), "Error: EIO");
  assert.equal(await confirmLongRead((attempt) => `result ${attempt}`), "result 3");
});
