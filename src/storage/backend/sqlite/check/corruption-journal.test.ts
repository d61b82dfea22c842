import assert from "node:assert/strict";
import { appendFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { openCorruptionJournal } from "./corruption-journal.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-journal-"));
after(() => rmSync(root, { recursive: true, force: true }));

const rejection = (index: number) => ({ event: "rejected", index, location: "row 3" }) as const;

describe("the corruption journal keeps the records around a line with", () => {
  const invalidLines = {
    "a part of a record": Buffer.from('{"event":"rej\n'),
    "bytes that are no text": Buffer.of(0, 0xff, 0xfe, 0x0a),
    "JSON that is no record": Buffer.from("null\n"),
  };

  for (const [name, line] of Object.entries(invalidLines)) {
    it(name, async () => {
      const dir = mkdtempSync(join(root, "store-"));
      await (await openCorruptionJournal(dir)).append(rejection(1));
      appendFileSync(join(dir, "corruption.jsonl"), line);
      await (await openCorruptionJournal(dir)).append(rejection(2));

      const { records } = await openCorruptionJournal(dir);
      assert.deepEqual(records, [rejection(1), rejection(2)]);
    });
  }
});
