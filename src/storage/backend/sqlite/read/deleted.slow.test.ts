/** Scans of mostly deleted ranges are correct at every revision, skip tombstones and detect corruption. */
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import type { Revision } from "../../../../lib/ids.ts";
import { Prng } from "../../../../lib/testing/prng.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import type { KeySpan, ScanPartOptions } from "../../backend.ts";
import { BackendCorruptError } from "../../errors.ts";
import { countAll, everything, rev } from "../../testing/contract-subject.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { fileName } from "../format/schema.ts";
import type { SqliteBackend } from "../sqlite-backend.ts";

const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);
const tempDir = mkdtempSync(join(tmpdir(), "etclite-deleted-"));
after(() => rmSync(tempDir, { recursive: true, force: true }));

const keyCount = 1600;
const name = (i: number) => `/registry/events/${String(i).padStart(5, "0")}`;

/** Scans an entire span in parts. */
function scanAll(store: SqliteBackend, span: KeySpan, options: ScanPartOptions): string[] {
  const lines: string[] = [];
  let rest: KeySpan | undefined = span;
  while (rest) {
    const part = store.scanPart(rest, options);
    for (const row of part.rows) {
      lines.push(`${row.key} ${row.modRevision} ${Buffer.from(row.value).toString("latin1")}`);
    }
    rest = part.rest;
  }
  return lines;
}

type Live = ReadonlyMap<string, string>;

describe("a range of mostly deleted keys", () => {
  const dir = join(tempDir, "store");
  /** The live keys at revisions before, between and after the deletions. */
  const states: { readonly at: Revision; readonly live: Live }[] = [];
  let store: SqliteBackend;

  before(async () => {
    mkdirSync(dir);
    const random = new Prng(seed);
    const builder = new HistoryBuilder();
    const live = new Map<string, string>();
    store = await openLocally(dir);
    const put = (key: string, value: string, lease: bigint) => {
      builder.put(key, value, lease);
      live.set(key, `${key} ${builder.revision} ${value}`);
    };
    const remove = (key: string) => {
      builder.delete(key);
      live.delete(key);
    };
    const note = () => states.push({ at: rev(builder.revision), live: new Map(live) });
    const write = async () => {
      await store.write(builder.memtable());
      note();
    };
    const leaseOf = (i: number) => (i % 50 === 0 ? 3n : 0n);

    for (let i = 0; i < keyCount; i++) put(name(i), `first ${i}`, leaseOf(i));
    await write();

    // Create tombstone runs of all lengths: the probability of deletion decreases along the range.
    for (let i = 0; i < keyCount; i++) {
      if (!random.chance((i / keyCount) ** 2)) remove(name(i));
      if (i === 1000) note();
    }
    await write();

    for (let i = 0; i < 50; i++) put(name(500 + random.below(1000)), `second ${i}`, 0n);
    await write();

    const tail = Array.from({ length: keyCount - 700 }, (_, i) => name(700 + i));
    for (const key of tail.filter(() => random.chance(0.5))) remove(key);
    await write();
  });
  after(() => store?.close());

  const checkAllRevisions = (store: SqliteBackend) => {
    const random = new Prng(seed);
    const spans: KeySpan[] = [
      everything,
      { from: name(100), to: name(1200) },
      { from: name(3), to: name(4) },
    ];
    for (let i = 0; i < 2; i++) {
      const [from, to] = [random.below(keyCount), random.below(keyCount + 100)].sort((a, b) => a - b);
      spans.push({ from: name(from!), to: name(to!) });
    }
    let turn = 0;
    const shapes = [{ limit: 256, visits: 2048 }, { limit: 7 }, { limit: 1e6, visits: 100, bytes: 300 }];
    for (const { at: atRevision, live } of states) {
      for (const span of spans) {
        const expected = [...live].filter(([key]) => key >= span.from && (!span.to || key < span.to)).sort();
        const lines = expected.map(([, line]) => line);
        const shape = shapes[turn++ % shapes.length]!;
        const what = `${JSON.stringify(span)} at ${atRevision}, ${JSON.stringify(shape)}, seed ${seed}`;
        same(scanAll(store, span, { atRevision, ...shape }), lines, what);
        same(scanAll(store, span, { atRevision, ...shape, keysOnly: true }), keysOf(lines), what);
        const backwards = scanAll(store, span, { atRevision, ...shape, descending: true });
        same(backwards.reverse(), lines, what);
        assert.equal(countAll(store, span, atRevision, 500), lines.length, JSON.stringify(span));
      }
    }
  };

  it(`is scanned correctly at every revision and limit (seed ${seed})`, { timeout: 120_000 }, () => {
    checkAllRevisions(store);
  });

  /** Returns a copy of the store to which `sql` was applied. */
  const modifiedCopy = async (sql: string): Promise<string> => {
    const copy = mkdtempSync(join(tempDir, "copy-"));
    await store.close();
    copyFileSync(join(dir, fileName), join(copy, fileName));
    store = await openLocally(dir);
    const db = (await sqliteDriver()).open(join(copy, fileName), { readOnly: false });
    db.exec(sql);
    db.close();
    return copy;
  };

  it("does not skip a row that only appears deleted because of corruption", async () => {
    const { at: atRevision, live } = states.at(-1)!;
    const first = [...live.keys()].sort().find((key) => key > name(450))!;
    assert.ok(first < name(keyCount - 1), first);
    const dead = name(460);
    const corruptions = [
      { table: "cur", key: first, at: atRevision },
      // This key was live at the first revision.
      { table: "tombstone", key: dead, at: states[0]!.at },
    ];
    for (const { table, key, at } of corruptions) {
      // The record of another key would hide this one.
      const other = table === "cur" ? "tombstone" : "cur";
      const sql = `UPDATE ${table} SET record = (SELECT record FROM ${other}) WHERE key = CAST('${key}' AS BLOB)`;
      const corrupted = await openLocally(await modifiedCopy(sql));
      const scan = (keysOnly: boolean) =>
        scanAll(corrupted, everything, { atRevision: at, limit: 256, visits: 2048, keysOnly });
      assert.throws(() => scan(false), BackendCorruptError, sql);
      assert.throws(
        () => scan(true),
        (error) => error instanceof BackendCorruptError && error.message.includes(key),
        sql,
      );
      await corrupted.close();
    }
  });

  // After a restart no deletion is in memory, so this also covers the search of the tombstone table.
  it("is the same after a restart", { timeout: 120_000 }, async () => {
    const restarted = await openLocally(await modifiedCopy("SELECT 1"));
    checkAllRevisions(restarted);
    await restarted.close();
  });
});

it("visits no old tombstones at the latest revision or shortly before it", async () => {
  const builder = new HistoryBuilder();
  const store = await openLocally(mkdtempSync(join(tempDir, "interleaved-")));
  // Long keys, so that there are more deletions than the backend keeps in memory.
  const long = (i: number) => name(i).padEnd(900, "-");
  for (let i = 0; i < keyCount; i++) builder.put(long(i));
  await store.write(builder.memtable());
  const allLive = rev(builder.revision);
  for (let i = 0; i < keyCount; i++) if (i % 400 !== 399) builder.delete(long(i));
  await store.write(builder.memtable());
  const earlier = rev(builder.revision);
  await store.write(builder.delete(long(399)).put(long(5)).put(long(6)).delete(long(6)).memtable());
  const liveAt = [
    { atRevision: earlier, keys: [399, 799, 1199, 1599].map(long) },
    { atRevision: rev(builder.revision), keys: [5, 799, 1199, 1599].map(long) },
  ];
  for (const { atRevision, keys } of liveAt) {
    for (const descending of [false, true]) {
      const { rows, rest } = store.scanPart(everything, { atRevision, limit: 10, visits: 10, descending });
      assert.deepEqual(
        [rows.map(({ key }) => key), rest],
        [descending ? keys.toReversed() : keys, undefined],
      );
    }
    assert.deepEqual(store.count(everything, atRevision, 10), { count: 4, next: undefined });
  }
  assert.equal(countAll(store, everything, allLive, 8192), keyCount);
  await store.close();
});

const same = (actual: readonly string[], expected: readonly string[], what: string) =>
  assert.equal(actual.join("\n"), expected.join("\n"), what);

const keysOf = (lines: readonly string[]) => lines.map((line) => line.replace(/^(\S+ \S+ ).*/, "$1"));
