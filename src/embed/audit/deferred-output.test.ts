import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { withFakeTimers } from "../../client/testing/fake-timers.ts";
import { DeferredOutput } from "./deferred-output.ts";

it("counts audit records as dropped until their file can be opened, and then writes them", () =>
  withFakeTimers(async (clock) => {
    const lines: string[] = [];
    const file = {
      droppedLines: 0,
      write: (line: string) => void lines.push(line),
      rotate() {},
      async close() {},
    };
    let isMounted = false;
    let droppedAtOpen: number | undefined;
    const output = new DeferredOutput({
      cause: new Error("not mounted"),
      open: () => (isMounted ? Promise.resolve(file) : Promise.reject(new Error("still not mounted"))),
      onOpen: (count) => {
        droppedAtOpen = count;
      },
    });

    const retry = async () => {
      await clock.advance(5_000);
      // The system clock's timers wait for two iterations of the event loop.
      for (let iteration = 0; iteration < 3; iteration++) await nextIteration();
    };

    output.write("first", false);
    await retry();
    output.write("second", false);
    assert.equal(output.problem, "still not mounted");

    isMounted = true;
    await retry();
    output.write("third", false);
    assert.deepEqual(
      [output.problem, droppedAtOpen, output.droppedLines, lines],
      [undefined, 2, 2, ["third"]],
    );
    await output.close();
  }));
