import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Revision } from "../../../../lib/ids.ts";
import { Prng } from "../../../../lib/testing/prng.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { tombstoneFields } from "../format/key-metadata.ts";
import { linkTo } from "../format/lineage.ts";
import { encodeRecord } from "../format/record.ts";
import { schema } from "../format/schema.ts";
import { formatReference } from "../format/value-file.ts";
import { type LogPosition, LogPrefetcher, LogPrefetchReader } from "./read-ahead.ts";

const at = (revision: number, sub = 0) => ({ revision: revision as Revision, sub });

/** A position in a `log` that has one row per revision. */
const rowAt = (seq: number): LogPosition => ({ seq, modRevision: seq, sub: 0 });

/** A `log` of 3,000 rows, of which 99 have 900 kB. `positions` maps each row's `seq` to "revision.sub". */
async function logWithLargeValues() {
  const db = (await sqliteDriver()).open(":memory:", { readOnly: false });
  for (const statement of schema) db.exec(statement);
  const insert = db.prepare("INSERT INTO log VALUES (?, ?)");
  const positions = new Map<number, string>();
  for (let n = 1; n <= 3000; n++) {
    // Include gaps, as left by compaction, and several changes per revision.
    const [seq, main, sub] = [n * 3, Math.floor(n / 4), n % 4];
    const valueBytes = n > 1000 && n < 1100 ? 900_000 : 10;
    const reference = formatReference({ valueBytes, crc32: 0, crc32c: 0, extents: [] });
    const fields = { ...tombstoneFields(main, sub, linkTo(0, seq, 0)), version: 1, valueBytes };
    insert.run(seq, encodeRecord(Uint8Array.of(1), fields, valueBytes > 10 ? reference : new Uint8Array(10)));
    positions.set(seq, `${main}.${sub}`);
  }
  return { db, positions };
}

describe("history prefetch", () => {
  for (const seed of [1, 2, 3]) {
    it(`never lets the reader pass the prefetched rows (seed ${seed})`, async () => {
      const random = new Prng(seed);
      const batchRows = 512;
      const rows = 200_000;
      let read = 0;
      let reads = 0;
      const prefetcher = new LogPrefetcher(async (seq) => {
        assert.equal(seq, read);
        reads++;
        await new Promise(setImmediate);
        const batches = 1 + random.below(4);
        read = seq + batches * batchRows;
        if (read >= rows) return undefined;
        return { last: rowAt(read), lastBatch: batches > 1 ? rowAt(read - batchRows) : undefined };
      }, rowAt(0));
      let waits = 0;
      for (let position = 0; position < rows; position += 1 + random.below(batchRows)) {
        const reading = prefetcher.before(at(position));
        if (reading) waits++;
        await reading;
        assert.ok(
          position + batchRows <= read,
          `read from ${position}, but the log is prefetched only up to ${read}`,
        );
        // The reader is sometimes slower than the disk.
        if (random.chance(0.7)) await new Promise(setImmediate);
      }
      assert.ok(waits < reads, `${waits} waits for ${reads} reads`);
    });
  }

  it("does not wait at the end or after a read error", async () => {
    for (const read of [() => Promise.resolve(undefined), () => Promise.reject(new Error("no disk"))]) {
      const prefetcher = new LogPrefetcher(read, rowAt(0));
      await prefetcher.before(at(0));
      assert.equal(prefetcher.before(at(0)), undefined);
      assert.equal(prefetcher.before(at(100)), undefined);
    }
  });

  it("covers all rows, regardless of their size", async () => {
    const { db, positions } = await logWithLargeValues();
    const reader = new LogPrefetchReader(db, "store.db");
    for (const content of ["values", "digests", "verified digests"] as const) {
      let windows = 0;
      let seq = 0;
      for (let prefetched = reader.prefetch(seq, content, 10); prefetched !== undefined; windows++) {
        const { last, lastBatch } = prefetched;
        assert.ok(last.seq > (lastBatch?.seq ?? seq));
        for (const position of [last, lastBatch ?? last]) {
          assert.equal(positions.get(position.seq), `${position.modRevision}.${position.sub}`);
        }
        seq = last.seq;
        prefetched = reader.prefetch(seq, content, 10);
      }
      // 90 MB of values are read 8 MiB at a time.
      if (content !== "digests") assert.ok(windows >= 8, `${windows} windows`);
    }
    db.close();
  });
});
