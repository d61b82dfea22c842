import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RaftIndex, Revision } from "../lib/ids.ts";
import { type BackupFileName, formatName, parseName, timelineId } from "./names.ts";

const point = { index: 1_234 as RaftIndex, revision: 99 as Revision, atMs: 1_798_052_400_123 };

describe("names of a backup's files", () => {
  const timeline = timelineId(Date.UTC(2026, 11, 23, 19, 5, 6, 789), 0xabc);

  it("start with a timeline ID", () => {
    assert.equal(timeline, "20261223T190506Z-00000abc");
  });

  it("round-trip", () => {
    const names: readonly [BackupFileName, string][] = [
      [{ kind: "metadata", timeline }, "timeline.json"],
      [
        { kind: "snapshot", timeline, ...point },
        "snapshot-0000000000001234-0000000000000099-0001798052400123.db",
      ],
      [
        { kind: "entries", timeline, firstIndex: 1_000 as RaftIndex, ...point },
        "entries-0000000000001000-0000000000001234-0000000000000099-0001798052400123.log",
      ],
    ];
    for (const [name, file] of names) {
      assert.equal(formatName(name), `${timeline}/${file}`);
      assert.deepEqual(parseName(`${timeline}/${file}`), name);
    }
  });

  it("do not match other files", () => {
    const number = "0000000000000001";
    for (const name of [
      "timeline.json",
      `${timeline}/timeline.json.part`,
      `x${timeline}/timeline.json`,
      `a/${timeline}/timeline.json`,
      `20261323T190506Z-00000abc/timeline.json`,
      `${timeline}/snapshot-${number}-${number}.db`,
      `${timeline}/snapshot-${number}-${number}-1.db`,
      `${timeline}/snapshot-9999999999999999-${number}-${number}.db`,
      // The last index precedes the first.
      `${timeline}/entries-0000000000000002-${number}-${number}-${number}.log`,
    ]) {
      assert.equal(parseName(name), undefined, name);
    }
  });
});
