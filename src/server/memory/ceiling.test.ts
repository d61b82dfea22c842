import assert from "node:assert/strict";
import { it } from "node:test";
import { hasRoomNow } from "./ceiling.ts";

const MiB = 1024 * 1024;

it("apply has room for previous values only below the ceiling, or without a measurement", () => {
  const unmeasured = { limitBytes: 128 * MiB, systemBytes: 128 * MiB };
  const measured = { ...unmeasured, gauge: { usedBytes: () => 108 * MiB } };
  const results = [
    hasRoomNow(measured, 4 * MiB),
    hasRoomNow(measured, 5 * MiB),
    hasRoomNow(unmeasured, 5 * MiB),
  ];
  assert.deepEqual(results, [true, false, true]);
});
