import assert from "node:assert/strict";
import { it } from "node:test";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { damageLog } from "./damage-log.ts";

it("damage is logged at once, and then once a minute", () => {
  const logger = recordingLogger();
  let nowMs = 0;
  const log = damageLog(logger, { monotonicMs: () => nowMs });
  for (; nowMs < 150_000; nowMs += 1_000) log(new Error(`at ${nowMs}`));
  assert.deepEqual(
    logger.lines.map(({ fields }) => fields["error"]),
    ["at 0", "at 60000", "at 120000"],
  );
});
