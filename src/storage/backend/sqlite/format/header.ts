/**
 * Validates the 100-byte database header. SQLite ignores or rarely reads some fields, so corruption there
 * would otherwise go unreported.
 * @see https://sqlite.org/fileformat2.html
 */
import { readSync } from "node:fs";
import { lengthOf } from "./file-length.ts";

const headerBytes = 100;

/** Header fields that have the same value in every store. */
const constants: readonly (readonly [offset: number, length: number, value: number, name: string])[] = [
  [44, 4, 4, "the schema format"],
  [48, 4, 0, "the default cache size"],
  [56, 4, 1, "the text encoding"],
  [64, 4, 1, "the incremental vacuum mode"],
];
/** Reserved bytes, which must be zero. */
const reserved = { from: 72, to: 92 } as const;
/** File format write and read versions: 2 in WAL mode. */
const writeVersionAt = 18;
const readVersionAt = 19;
/** The change counter and the version-valid-for number. SQLite always writes both. */
const changeCounterAt = 24;
const validForAt = 92;
/** The schema cookie, which is never 0 in a file with tables. */
const schemaCookieAt = 40;

/**
 * Returns the problems in the header of `file`, which is open as `descriptor`. Skipped if the WAL is not
 * empty, since it may hold a newer header.
 */
export function headerProblems(file: string, descriptor: number): string[] {
  const walBytes = lengthOf(`${file}-wal`) ?? 0;
  if (walBytes > 0) return [];

  const bytes = Buffer.alloc(headerBytes);
  // A truncated header is reported elsewhere.
  const count = readSync(descriptor, bytes, 0, headerBytes, 0);
  if (count < headerBytes) return [];

  const problems: string[] = [];
  const report = (offset: number, what: string) => problems.push(`offset ${offset}: ${what}`);
  for (const [offset, length, value, name] of constants) {
    const found = bytes.readUIntBE(offset, length);
    if (found !== value) report(offset, `${name} is ${found} instead of ${value}`);
  }
  for (let at = reserved.from; at < reserved.to; at++) {
    if (bytes[at] !== 0) report(at, "a reserved byte is not zero");
  }

  const writeVersion = bytes[writeVersionAt];
  const readVersion = bytes[readVersionAt];
  if (writeVersion !== readVersion) {
    report(writeVersionAt, `the write version ${writeVersion} differs from the read version ${readVersion}`);
  }

  const changes = bytes.readUInt32BE(changeCounterAt);
  const validFor = bytes.readUInt32BE(validForAt);
  if (changes !== validFor)
    report(
      changeCounterAt,
      `the change counter ${changes} differs from the version-valid-for number ${validFor}`,
    );

  if (bytes.readUInt32BE(schemaCookieAt) === 0) report(schemaCookieAt, "the schema cookie is 0");
  return problems;
}
