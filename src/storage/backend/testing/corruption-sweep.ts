/**
 * Corrupts a closed store one byte at a time. `checkOnce` must report corruption in any used byte, and reads
 * must either be correct or fail, also after a compaction, a defragmentation and a restart. A corrupt row
 * must not fail the other keys.
 */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Revision } from "../../../lib/ids.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import { sqliteDriver } from "../../../runtime/sqlite/sqlite-driver.ts";
import { type BinaryKey, plainKeyBytesMax, type Retry, type SealedMemtable } from "../backend.ts";
import { BackendCorruptError, BackendIoError } from "../errors.ts";
import { checkOnce } from "../sqlite/check/check.ts";
import { decodeKeyedRecord } from "../sqlite/format/record.ts";
import { fileName, type KeyColumns } from "../sqlite/format/schema.ts";
import { valueFileOf } from "../sqlite/format/value-file.ts";
import type { SqliteBackend } from "../sqlite/sqlite-backend.ts";
import { compareCounts, compareKey, compareWith, type Expected, expectedOf } from "./compare.ts";
import { logRows } from "./edit-rows.ts";
import { type Change, HistoryBuilder } from "./history-builder.ts";
import { openLocally } from "./local-client.ts";
import { NaiveModel } from "./naive-model.ts";
import { ByteUse, emptyTypes, movesDividerInGap, usedBytes } from "./used-bytes.ts";

/** Small pages, so that even a small file has interior and overflow pages. */
const pageSize = 1024;

/** The bytes [start, end) of the file hold a version of `key`, or its metadata. */
interface RowExtent {
  readonly key: BinaryKey;
  readonly start: number;
  readonly end: number;
}

export interface SweptStore {
  readonly bytes: Buffer;
  /** The value file, which is not corrupted. */
  readonly values: Buffer;
  /** A `ByteUse` for each byte. */
  readonly used: Uint8Array;
  /** The rows of `log`, `cur` and `tombstone`, except those of long keys and those that span pages. */
  readonly rows: readonly RowExtent[];
  readonly expected: Expected;
  /** Compacts the entire history. */
  readonly compaction: SealedMemtable;
  readonly expectedAfterCompaction: Expected;
}

/** Builds and closes a compacted, defragmented store with every kind of row. */
export async function storeToSweep(dir: string, seed: number): Promise<SweptStore> {
  const random = new Prng(seed);
  const builder = new HistoryBuilder();
  const model = new NaiveModel();
  const store = await openLocally(dir, { pageSize });
  const write = async (memtable: SealedMemtable) => {
    model.write(memtable);
    await store.write(memtable);
  };
  for (let i = 0; i < 120; i++) builder.put(`/events/${String(i).padStart(4, "0")}`, `event ${i}`);
  for (let i = 0; i < 6; i++) {
    for (let j = 0; j < 30; j++) builder.transaction(...randomChanges(random));
    builder.meta("lease", `lease ${i}`, `granted at ${builder.revision}`);
    await write(builder.memtable());
  }
  const compactRevision = builder.revision as Revision;
  for (let i = 0; i < 115; i++) builder.delete(`/events/${String(i).padStart(4, "0")}`);
  for (let i = 0; i < 4; i++) {
    for (let j = 0; j < 30; j++) builder.transaction(...randomChanges(random));
    builder.meta("alarm", `alarm ${i}`, "x".repeat(400 * i));
    builder.meta("lease", `lease ${i}`, undefined);
    await write(builder.memtable());
  }
  builder.compactTo(compactRevision);
  await write(builder.memtable());
  await store.compact(compactRevision);
  await store.defragment();
  // Leave some free pages and free blocks in the files.
  for (let i = 0; i < 8; i++) builder.put("/things/long", "long ".repeat(400));
  await write(
    builder.put("/things/long", "long ".repeat(3000)).put("/things/long", "last ".repeat(500)).memtable(),
  );
  builder.compactTo(builder.revision);
  await write(builder.memtable());
  await store.compact(builder.compactRevision as Revision);
  for (let j = 0; j < 20; j++) builder.transaction(...randomChanges(random));
  await write(builder.memtable());
  model.compact(builder.compactRevision);
  const expected = expectedOf(model);
  compareWith(store, expected);
  compareCounts(store, expected);
  await store.close();
  assert.deepEqual((await checkOnce(dir)).problems, []);
  const bytes = readFileSync(join(dir, fileName));
  const values = readFileSync(valueFileOf(join(dir, fileName)));

  builder.put("/last").compactTo(builder.revision);
  const compaction = builder.memtable();
  model.write(compaction);
  model.compact(builder.compactRevision);
  const expectedAfterCompaction = expectedOf(model);
  const used = usedBytes(bytes);
  const rows = await locateRows(join(dir, fileName), bytes, used);
  return { bytes, values, used, rows, expected, compaction, expectedAfterCompaction };
}

async function locateRows(file: string, bytes: Buffer, used: Uint8Array): Promise<RowExtent[]> {
  const db = (await sqliteDriver()).open(file, { readOnly: false });
  const keyRows = db.prepare<KeyColumns>("SELECT * FROM cur UNION ALL SELECT * FROM tombstone").all();
  const rows = [...logRows(db), ...keyRows.map(({ key, record }) => decodeKeyedRecord(key, record)!)];
  db.close();

  const extents: RowExtent[] = [];
  for (const { key, bytes: record } of rows.filter(({ key }) => key.length <= plainKeyBytesMax)) {
    for (let start = bytes.indexOf(record); start >= 0; start = bytes.indexOf(record, start + 1)) {
      if (used[start] !== ByteUse.none) extents.push({ key, start, end: start + record.length });
    }
  }
  return extents;
}

function randomChanges(random: Prng): Change[] {
  const changes = new Map<string, Change>();
  for (let j = 1 + random.below(3); j > 0; j--) {
    const hot = random.chance(0.3);
    const long = random.chance(0.02) ? "k".repeat(700) : "";
    const key = `/things/${hot ? random.below(4) : random.below(150)}${long}`;
    const lease = random.chance(0.2) ? BigInt(1 + random.below(3)) : 0n;
    const value = "value ".repeat(random.below(random.chance(0.03) ? 600 : 12));
    changes.set(key, random.chance(0.2) ? { delete: key } : { put: key, value, lease });
  }
  return [...changes.values()];
}

/** Header bytes for which any value is valid: the schema cookie and the version of the last SQLite writer. */
const anyValue = new Set([40, 41, 42, 43, 96, 97, 98, 99]);

export interface Trial {
  readonly offset: number;
  readonly change: number;
  /** Whether the change alters the meaning of a used byte. */
  readonly used: boolean;
  /**
   * Whether neither row checksums nor SQLite protect the byte, so that only `checkOnce` detects the change
   * (see ../sqlite/read/DESIGN.md).
   */
  readonly isStructure: boolean;
  /** Whether `checkOnce` reported a problem. */
  readonly reported: boolean;
  /** The outcome of reading everything: correct data, an error that names the file, or wrong data. */
  readonly read: "correct" | "rejected" | { readonly wrong: string };
  /** The outcome of the counts, which run only if the reads were correct. */
  readonly counted: "correct" | "rejected" | { readonly wrong: string } | undefined;
  /**
   * The outcome of reading everything after a compaction, a defragmentation and a restart, each of which may
   * have failed.
   */
  readonly maintained: Trial["read"];
  /** Whether `checkOnce` reports a problem after those steps. */
  readonly isStillReported: boolean;
  /**
   * If the byte is in one of `SweptStore.rows`: the other keys whose latest state cannot be read, even after
   * a retry.
   */
  readonly otherFailedKeys: readonly BinaryKey[];
}

/** XORs the byte at `offset` with `change` in a copy of the store, then checks and reads the copy. */
export async function tryByte(
  dir: string,
  store: SweptStore,
  offset: number,
  change: number,
): Promise<Trial> {
  const bytes = Buffer.from(store.bytes);
  bytes[offset]! ^= change;
  const put = () => {
    rmSync(dir, { recursive: true, force: true });
    mkdirSync(dir);
    writeFileSync(join(dir, fileName), bytes);
    writeFileSync(valueFileOf(join(dir, fileName)), store.values);
  };
  put();
  const reported = (await checkOnce(dir)).problems.length > 0;
  put();
  let read: Trial["read"] = "correct";
  let counted: Trial["counted"];
  let backend: SqliteBackend | undefined;
  try {
    backend = await openLocally(dir, { pageSize });
    read = outcomeOf(dir, () => compareWith(backend!, store.expected));
    if (read === "correct") counted = outcomeOf(dir, () => compareCounts(backend!, store.expected));
  } catch (error) {
    read = outcomeOfError(dir, error);
  }
  await backend?.close().catch(() => undefined);

  put();
  const maintained = await maintainAndRead(dir, store);
  const isStillReported = maintained !== "correct" && (await checkOnce(dir)).problems.length > 0;

  put();
  const row = store.rows.find(({ start, end }) => start <= offset && offset < end);
  const otherFailedKeys = row === undefined ? [] : await failedKeysBesides(row.key, dir, store.expected);

  const isStructure = store.used[offset] === ByteUse.structure;
  const used = matters(store, offset, change);
  return {
    offset,
    change,
    used,
    isStructure,
    reported,
    read,
    counted,
    maintained,
    isStillReported,
    otherFailedKeys,
  };
}

/**
 * Reads every other key, and an absent one next to each key. As in the server, a failed read is retried,
 * which may rebuild a row.
 */
async function failedKeysBesides(corrupt: BinaryKey, dir: string, expected: Expected): Promise<BinaryKey[]> {
  const backend = await openLocally(dir, { pageSize });
  let retry: Retry | undefined;
  backend.onCorruption((_, again) => {
    retry = again;
  });

  const failed: BinaryKey[] = [];
  const keys = expected.keys.flatMap((key) => (key === corrupt ? [`${key}!`] : [key, `${key}!`]));
  for (const key of keys) {
    const canRead = () => outcomeOf(dir, () => compareKey(backend, expected.rows[0]!, key)) === "correct";
    if (canRead()) continue;

    await retry?.().catch(() => undefined);
    if (!canRead()) failed.push(key);
  }
  await backend.close();
  return failed;
}

async function maintainAndRead(dir: string, store: SweptStore): Promise<Trial["read"]> {
  const { compaction, expected, expectedAfterCompaction } = store;
  const withStore = async (use: (backend: SqliteBackend) => unknown): Promise<Trial["read"]> => {
    let backend: SqliteBackend | undefined;
    try {
      backend = await openLocally(dir, { pageSize });
      await use(backend);
      return "correct";
    } catch (error) {
      return outcomeOfError(dir, error);
    } finally {
      await backend?.close().catch(() => undefined);
    }
  };

  const compacted = await withStore(async (backend) => {
    await backend.write(compaction);
    await backend.compact(expectedAfterCompaction.compactRevision);
  });
  const defragmented = await withStore((backend) => backend.defragment());
  const read = await withStore((backend) => {
    const isCompacted = backend.position.revision > expected.revision;
    compareWith(backend, isCompacted ? expectedAfterCompaction : expected);
  });
  return [compacted, defragmented].find((outcome) => typeof outcome === "object") ?? read;
}

/** Whether the change alters the meaning of the file. */
function matters(store: SweptStore, offset: number, change: number): boolean {
  if (anyValue.has(offset) || store.used[offset] === ByteUse.none) return false;
  if (movesDividerInGap(store.bytes, offset, change)) return false;
  return store.used[offset] !== ByteUse.rowidType || !emptyTypes.has(store.bytes[offset]! ^ change);
}

/** Describes the violation in a trial, or returns undefined if there is none. */
export function violationIn(trial: Trial): string | undefined {
  const { offset, change, used, isStructure, reported, read, counted, maintained, isStillReported } = trial;
  const wrong = [read, counted, maintained].find((outcome) => typeof outcome === "object");
  const name = `byte ${offset}, changed by ${change}`;
  if (wrong !== undefined && !isStructure) return `${name}: ${JSON.stringify(wrong)}`;
  if (trial.otherFailedKeys.length > 0) return `${name}: also fails ${trial.otherFailedKeys.slice(0, 5)}`;
  if (read === "rejected" && !reported) return `${name}: detected by a read but not by checkOnce`;
  if (used && !reported) return `${name}: in use, but not detected by checkOnce`;
  if (maintained !== "correct" && !isStillReported)
    return `${name}: hidden from checkOnce by the maintenance`;
  return undefined;
}

/** Returns a random XOR mask: a single bit half of the time. */
export function randomMask(random: Prng): number {
  return random.chance(0.5) ? 1 << random.below(8) : 1 + random.below(255);
}

function outcomeOf(dir: string, read: () => void): Trial["read"] {
  try {
    read();
    return "correct";
  } catch (error) {
    return outcomeOfError(dir, error);
  }
}

function outcomeOfError(dir: string, error: unknown): Trial["read"] {
  const isNamed = (error as Error).message.includes(join(dir, fileName));
  const isExpected = error instanceof BackendCorruptError || error instanceof BackendIoError;
  return isNamed && isExpected ? "rejected" : { wrong: String(error) };
}
