/**
 * Corrupts the database and the WAL of a stopped member, on real files. A helper that searches for its target
 * fails if there is none. test/README.md lists the helpers, and which tests go where.
 */
import assert from "node:assert/strict";
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { sqliteDriver } from "../../src/runtime/sqlite/sqlite-driver.ts";
import { metaRowChecksum } from "../../src/storage/backend/sqlite/format/checksums.ts";
import type { MetaRow } from "../../src/storage/backend/sqlite/format/schema.ts";
import { sealBucket } from "../../src/storage/backend/sqlite/format/seal.ts";
import { frameStarts } from "../../src/storage/wal/testing/small-log.ts";

/** The size of a page in a member's database. */
const pageBytes = 4096;

/** The first byte of a leaf page in SQLite's file format, which depends on whether the table has a rowid. */
const leafTypes = { log: 13, cur: 10 } as const;

/** The path of a member's database, unless it has installed a leader's snapshot. */
export const databaseOf = (dataDir: string): string =>
  join(dataDir, "member", "snap", "etclite", "store", "store.db");

/** The paths of a member's WAL segments, oldest first. */
export function segmentsOf(dataDir: string): string[] {
  const dir = join(dataDir, "member", "wal");
  const names = readdirSync(dir).filter((name) => name.endsWith(".wal"));
  return names.sort().map((name) => join(dir, name));
}

/** Writes `bytes` at `offset`, and keeps the rest of the file. */
export function overwriteBytes(file: string, offset: number, bytes: Uint8Array): void {
  const descriptor = openSync(file, "r+");
  try {
    writeSync(descriptor, bytes, 0, bytes.length, offset);
  } finally {
    closeSync(descriptor);
  }
}

/** Inverts one bit of the byte at `offset`. Bit 0 is the least significant. */
export function flipBit(file: string, offset: number, bit = 0): void {
  const byte = readFileSync(file)[offset];
  assert.ok(byte !== undefined, `${file} has no byte at offset ${offset}`);
  overwriteBytes(file, offset, Uint8Array.of(byte ^ (1 << bit)));
}

/** Sets every byte from `offset` to the end of the file to `byte`. The file keeps its size. */
export function fillFile(file: string, byte: number, offset = 0): void {
  overwriteBytes(file, offset, Buffer.alloc(statSync(file).size - offset, byte));
}

/** Flips a bit in every occurrence of `text`, so that its row or frame fails its checksum. */
export function corruptText(files: string | readonly string[], text: string): void {
  let count = 0;
  for (const file of [files].flat()) {
    const offsets = offsetsOf(readFileSync(file), text);
    for (const offset of offsets) flipBit(file, offset);
    count += offsets.length;
  }
  assert.ok(count > 0, `"${text}" is not in ${files}`);
}

/** Replaces every occurrence of `from` with a text of the same length. The reverse call undoes it. */
export function replaceText(file: string, from: string, to: string): void {
  assert.equal(Buffer.byteLength(to), Buffer.byteLength(from));

  const offsets = offsetsOf(readFileSync(file), from);
  assert.ok(offsets.length > 0, `"${from}" is not in ${file}`);
  for (const offset of offsets) overwriteBytes(file, offset, Buffer.from(to));
}

function offsetsOf(content: Buffer, text: string): number[] {
  const offsets: number[] = [];
  for (let at = content.indexOf(text); at >= 0; at = content.indexOf(text, at + 1)) offsets.push(at);
  return offsets;
}

const pageStartOf = (offset: number): number => offset - (offset % pageBytes);

/** Zeroes the page of a database that contains `offset`. */
export function zeroPageAt(database: string, offset: number): void {
  overwriteBytes(database, pageStartOf(offset), new Uint8Array(pageBytes));
}

/** Zeroes the first page, which has the header and the schema. SQLite then cannot open the database. */
export function zeroHeader(database: string): void {
  zeroPageAt(database, 0);
}

/** Zeroes the root page of `table`, which makes all of its rows unreadable. The header must be intact. */
export async function zeroTable(database: string, table: string): Promise<void> {
  const rootPage = await rootPageOf(database, table);
  zeroPageAt(database, (rootPage - 1) * pageBytes);
}

async function rootPageOf(database: string, table: string): Promise<number> {
  const connection = (await sqliteDriver()).open(database, { readOnly: false });
  try {
    const query = "SELECT rootpage FROM sqlite_schema WHERE name = ?";
    const row = connection.prepare<{ rootpage: number }>(query).get(table);
    assert.ok(row, `${database} has no table ${table}`);
    return row.rootpage;
  } finally {
    connection.close();
  }
}

/** Zeroes the leaf pages of `table` that contain `key`. No other table may have the key. */
export function zeroLeaf(database: string, table: keyof typeof leafTypes, key: string): void {
  for (const offset of leavesWith(readFileSync(database), table, key)) zeroPageAt(database, offset);
}

/** Returns the offsets of the leaf pages of `table` that contain `key`. */
function leavesWith(content: Buffer, table: keyof typeof leafTypes, key: string): number[] {
  const pages = offsetsOf(content, key).map(pageStartOf);
  const leaves = pages.filter((offset) => content[offset] === leafTypes[table]);

  assert.ok(leaves.length > 0, `"${key}" is in no leaf of ${table}`);
  return leaves;
}

/**
 * Makes the next start take the host for rebooted, by changing the boot in the seal. The database must have
 * been closed, and `meta` must be intact.
 */
export async function simulateReboot(database: string): Promise<void> {
  const connection = (await sqliteDriver()).open(database, { readOnly: false });
  try {
    const query = "SELECT key, value FROM meta WHERE bucket = ? AND key = CAST('seal' AS BLOB)";
    const { key, value } = connection.prepare<MetaRow>(query).get(sealBucket)!;
    const seal = { ...JSON.parse(Buffer.from(value).toString()), boot: "an earlier boot" };

    const changed = Buffer.from(JSON.stringify(seal));
    const update = connection.prepare(
      "UPDATE meta SET value = ?, row_check = ? WHERE bucket = ? AND key = ?",
    );
    update.run(changed, metaRowChecksum(sealBucket, key, changed), sealBucket, key);
  } finally {
    connection.close();
  }
}

/** Returns the block at `offset`. A block that the file did not have yet reads as zeros. */
function blockOf(content: Buffer, offset: number): Buffer {
  return Buffer.concat([content.subarray(offset, offset + pageBytes)], pageBytes);
}

/** Returns the offsets of the blocks that differ from `earlier`, a former content of the file. */
export function changedBlocks(file: string, earlier: Buffer): number[] {
  const content = readFileSync(file);
  const offsets = Array.from({ length: Math.ceil(content.length / pageBytes) }, (_, at) => at * pageBytes);
  return offsets.filter((offset) => !blockOf(content, offset).equals(blockOf(earlier, offset)));
}

/**
 * Puts the earlier version of a block back, as a disk does that loses a synced write with its power. Call
 * `simulateReboot` first, and also before reading `earlier` if that block may hold the seal.
 */
export function revertBlock(file: string, earlier: Buffer, offset: number): void {
  const lengthBytes = Math.min(pageBytes, statSync(file).size - offset);
  overwriteBytes(file, offset, blockOf(earlier, offset).subarray(0, lengthBytes));
}

/** Reverts the leaf of `table` that contained `key` in `earlier`, and simulates a reboot. */
export async function revertLeaf(
  database: string,
  earlier: Buffer,
  table: keyof typeof leafTypes,
  key: string,
): Promise<void> {
  await simulateReboot(database);

  const changed = changedBlocks(database, earlier);
  const offset = leavesWith(earlier, table, key).find((leaf) => changed.includes(leaf));
  assert.ok(offset !== undefined, `the leaf with "${key}" has not changed in ${database}`);
  revertBlock(database, earlier, offset);
}

/** Replaces the database with a file of another format, and removes SQLite's WAL, which could restore it. */
export function replaceWithGarbage(database: string): void {
  writeFileSync(database, Buffer.alloc(2 * pageBytes, 1));
  rmSync(`${database}-wal`, { force: true });
}

/** Truncates the last segment at the start of the first frame that contains `text`. */
export function truncateWalAt(dataDir: string, text: string): void {
  const segment = segmentsOf(dataDir).at(-1)!;
  const content = readFileSync(segment);
  const offset = content.indexOf(text);
  assert.ok(offset >= 0, `"${text}" is not in ${segment}`);

  const frameStart = frameStarts(content).findLast((start) => start <= offset);
  truncateSync(segment, frameStart);
}

/** Removes every WAL segment, and keeps the other files of that directory. */
export function removeSegments(dataDir: string): void {
  const segments = segmentsOf(dataDir);
  assert.ok(segments.length > 0, `${dataDir} has no WAL segment`);
  for (const segment of segments) rmSync(segment);
}
