import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { changesOf } from "./by-key.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-by-key-"));
after(() => rmSync(dir, { recursive: true }));

const key = Buffer.from("k");
const timeAt = (second: number) => new Date(second * 1000).toISOString();
const restore = (second: number, revision: number) => ({ time: timeAt(second), start_revision: revision });

/** One put of the key for each revision, at the second with the same number. */
const puts = (first: number, last: number) =>
  Array.from({ length: last - first + 1 }, (_, at) => ({
    time: timeAt(first + at),
    changes: [{ put: "k" }],
    revision: first + at,
  }));

/** Returns the revisions that a search with a limit of 3 keeps, in order. */
async function kept(logs: object[][], compacted = 10_000n, listed: bigint[] = []): Promise<number[]> {
  const paths = logs.map((records, member) => {
    const path = join(dir, `${member}.log`);
    writeFileSync(path, records.map((record) => `${JSON.stringify(record)}\n`).join(""));
    return path;
  });
  const changes = await changesOf(paths, key, { revisions: new Set(listed), compacted, limit: 3 });
  return [...changes.keys()].map(Number).sort((a, b) => a - b);
}

describe("a key's changes with a limit", () => {
  it("are the latest, and no more than twice the limit", async () => {
    const revisions = await kept([puts(2, 1000)]);
    assert.deepEqual(revisions.slice(-3), [998, 999, 1000]);
    assert.ok(revisions.length <= 6, `kept ${revisions.length}`);
  });

  it("are the latest compacted ones, and those that the store has", async () => {
    const revisions = await kept([puts(2, 1000)], 500n, [700n]);
    assert.deepEqual(revisions.slice(-4), [498, 499, 500, 700]);
  });

  it("precede a restore that has undone the last records", async () => {
    const revisions = await kept([[...puts(2, 1000), restore(2000, 500)]]);
    assert.deepEqual(revisions.slice(-3), [498, 499, 500]);
  });

  it("precede a restore that only another member's log shows", async () => {
    const revisions = await kept([puts(2, 1000), [restore(2000, 500)]]);
    assert.deepEqual(revisions.slice(-3), [498, 499, 500]);
  });

  it("follow another member's restore, although the undone revisions are higher", async () => {
    const rewritten = puts(501, 503).map((record) => ({ ...record, time: timeAt(3000) }));
    const later = puts(504, 520).map((record) => ({ ...record, time: timeAt(1500) }));
    const revisions = await kept([[...puts(2, 500), ...rewritten, ...later], [restore(2000, 500)]]);
    assert.deepEqual(revisions.slice(-3), [501, 502, 503]);
  });
});
