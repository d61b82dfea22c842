import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { type AppliedPoint, RecoveryPointsFile, type TextFile } from "./recovery-points-file.ts";

const pointAt = (index: number) =>
  ({ index, term: 2, revision: index + 100, atMs: 1_790_000_000_000 + index }) as AppliedPoint;

describe("RecoveryPointsFile", () => {
  it("returns only points that were written, wherever a power failure truncates the last line", async () => {
    let content = "";
    const text: TextFile = {
      read: async () => content,
      append: async (more) => {
        content += more;
      },
      replace: async (next) => {
        content = next;
      },
    };
    const [first, torn, later] = [pointAt(11), pointAt(12), pointAt(13)];

    new RecoveryPointsFile(text, "a member").replace([first, torn]);
    await nextIteration();
    const complete = content;
    const lastLineStart = complete.lastIndexOf("\n", complete.length - 2) + 1;

    for (let length = lastLineStart; length < complete.length; length++) {
      content = complete.slice(0, length);
      const restarted = new RecoveryPointsFile(text, "a member");
      assert.deepEqual(await restarted.read(), [first]);

      restarted.add(later, [first, later]);
      await nextIteration();
      assert.deepEqual(await new RecoveryPointsFile(text, "a member").read(), [first, later]);
    }
  });
});
