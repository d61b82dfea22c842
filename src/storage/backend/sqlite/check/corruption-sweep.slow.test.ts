/**
 * A sample of the exhaustive `npm run suite -- crash --only sweep`: every corrupt byte is reported and never
 * served.
 */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { Prng } from "../../../../lib/testing/prng.ts";
import { trialsOf } from "../../../../lib/testing/share.ts";
import {
  randomMask,
  type SweptStore,
  storeToSweep,
  tryByte,
  violationIn,
} from "../../testing/corruption-sweep.ts";
import { ByteUse } from "../../testing/used-bytes.ts";

const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);
const trials = Number(process.env["ETCLITE_TEST_DAMAGES"] ?? trialsOf(40));
const tempDir = mkdtempSync(join(tmpdir(), "etclite-sweep-"));
after(() => rmSync(tempDir, { recursive: true, force: true }));

describe("a corrupt byte in a store", () => {
  let store: SweptStore;
  before(async () => {
    const dir = join(tempDir, "store");
    mkdirSync(dir);
    store = await storeToSweep(dir, seed);
  });

  const sweep = async (offsets: readonly number[], changes: Prng) => {
    const violations: string[] = [];
    for (const offset of offsets) {
      const violation = violationIn(await tryByte(join(tempDir, "copy"), store, offset, randomMask(changes)));
      if (violation) violations.push(violation);
    }
    assert.deepEqual(violations, [], `seed ${seed}`);
  };

  it(`is reported if it is used, and never served (seed ${seed})`, { timeout: 120_000 }, async () => {
    const random = new Prng(seed);
    const used = [...store.used.keys()].filter((offset) => store.used[offset] !== ByteUse.none);
    assert.ok(used.length > store.bytes.length / 4, `${used.length} bytes of ${store.bytes.length} are used`);
    const rowBytes = store.rows.reduce((sum, { start, end }) => sum + end - start, 0);
    assert.ok(rowBytes > used.length / 4, `${rowBytes} of ${used.length} used bytes have a known key`);
    await sweep(
      Array.from({ length: trials }, () => random.pick(used)),
      random,
    );
  });

  it(`is reported in the file header (seed ${seed})`, { timeout: 120_000 }, async () => {
    const random = new Prng(seed);
    // Header fields that SQLite writes but rarely or never reads.
    await sweep([18, 19, 25, 45, 47, 50, 59, 67, 72, 91, 92, 95], random);
  });

  it("is reported in a table name, although SQLite ignores case", async () => {
    const names = store.bytes.indexOf("statestate");
    const toUpperCase = 32;
    for (const offset of [names, names + 9]) {
      const violation = violationIn(await tryByte(join(tempDir, "copy"), store, offset, toUpperCase));
      assert.equal(violation, undefined);
    }
  });

  it("is detected by key order when an interior page references a child twice", async () => {
    let changed = 0;
    for (const [offset, change] of doubledPages(store)) {
      changed++;
      const { reported, read } = await tryByte(join(tempDir, "copy"), store, offset, change);
      assert.ok(reported, `byte ${offset}`);
      assert.equal(typeof read, "string", `byte ${offset}, changed by ${change}: ${JSON.stringify(read)}`);
    }
    assert.ok(changed > 3, `${changed} pages`);
  });

  it(`is harmless in unused space (seed ${seed})`, { timeout: 120_000 }, async () => {
    const random = new Prng(seed);
    const unused = [...store.used.keys()].filter((offset) => store.used[offset] === ByteUse.none);
    for (let i = 0; i < trials / 4; i++) {
      const trial = await tryByte(join(tempDir, "copy"), store, random.pick(unused), randomMask(random));
      const { offset, reported, read, counted } = trial;
      assert.deepEqual(
        [reported, read, counted],
        [false, "correct", "correct"],
        `byte ${offset}, seed ${seed}`,
      );
    }
  });
});

/** Yields byte changes that make a child pointer in an interior index page equal to the next one. */
function* doubledPages({ bytes, used }: SweptStore): Generator<readonly [offset: number, change: number]> {
  const pageSize = bytes.readUInt16BE(16);
  for (let page = pageSize; page < bytes.length; page += pageSize) {
    if (used[page] === ByteUse.none || bytes[page] !== innerIndexPage) continue;
    const cells = bytes.readUInt16BE(page + 3);
    const cellAt = (i: number) => page + bytes.readUInt16BE(page + 12 + 2 * i);
    for (let i = 0; i + 1 < cells; i++) {
      const change = (bytes.readUInt32BE(cellAt(i)) ^ bytes.readUInt32BE(cellAt(i + 1))) >>> 0;
      if (change < 256) yield [cellAt(i) + 3, change];
    }
  }
}

/** SQLite's page type for an interior page of an index or a WITHOUT ROWID table. */
const innerIndexPage = 2;
