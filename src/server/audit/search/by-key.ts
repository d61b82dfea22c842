/** Finds a key's changes in the audit logs, either by querying the servers or by reading the files. */
import { createReadStream } from "node:fs";
import { createInterface } from "node:readline";
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";
import { errnoMessage } from "../../../lib/errno-message.ts";
import { gzipped, listLogFiles } from "../../../runtime/logs/rotated-files.ts";
import { type AuditRecord, currentRecords, parseRecord } from "./segments.ts";

/** An audit record that describes a change. */
interface AuditLine {
  readonly time: string;
  readonly user?: string;
  readonly certificate?: string;
  readonly address?: string;
  readonly call?: string;
  /** Set if the member made the change itself; gives the reason. */
  readonly cause?: string;
  readonly changes: readonly Change[];
  readonly revision: number;
}

type Key = string | { readonly base64: string };

interface Change {
  readonly put?: Key;
  readonly delete?: Key;
  readonly range_end?: Key;
}

export interface KeyChange {
  readonly line: AuditLine;
  /** "range" means that a range containing the key was deleted, whether or not the key existed. */
  readonly what: "put" | "delete" | "range";
}

/**
 * Returns the key's changes that no restore has undone, by revision. Rejects if a file cannot be read.
 * @param paths One log per member. Rotated files in the same directory are included.
 */
export async function changesOf(
  paths: readonly string[],
  key: Uint8Array,
): Promise<ReadonlyMap<bigint, KeyChange>> {
  const logs: KeyRecord[][] = [];
  for (const path of paths) logs.push(await recordsOf(path, key));

  // `currentRecords` returns only records that have `changes`, and `recordsOf` has given each of those a
  // `change`.
  return new Map(currentRecords(logs).map(({ change }) => [BigInt(change!.line.revision), change!]));
}

interface KeyRecord extends AuditRecord {
  readonly change?: KeyChange;
}

/**
 * Returns the key's changes and the segment markers. The changes of other keys are dropped, but
 * `currentRecords` must know how far each segment went, so a record with only the last revision precedes each
 * marker and ends the list.
 */
async function recordsOf(path: string, key: Uint8Array): Promise<KeyRecord[]> {
  const records: KeyRecord[] = [];
  let lastRevision = 0;
  for (const file of await listLogFiles(path)) {
    for await (const text of linesIn(file)) {
      const record = parseRecord(text);
      if (record?.start_revision !== undefined) {
        records.push({ revision: lastRevision }, record);
        lastRevision = 0;
      }
      lastRevision = record?.revision ?? lastRevision;

      const change = changeIn(record, key);
      if (change !== undefined) records.push({ ...record, change });
    }
  }
  return [...records, { revision: lastRevision }];
}

async function* linesIn(file: string): AsyncGenerator<string> {
  const bytes = createReadStream(file);
  // Pipeline errors propagate to the reader of the last stream.
  const input = file.endsWith(gzipped) ? pipeline(bytes, createGunzip(), () => {}) : bytes;
  try {
    yield* createInterface({ input, crlfDelay: Number.POSITIVE_INFINITY });
  } catch (cause) {
    throw new Error(`read ${file}: ${errnoMessage(cause)}`, { cause });
  }
}

/** Maximum number of revisions per request. */
const revisionsPerRequest = 200;

/**
 * Queries the members' audit logs for `revisions` (in ascending order), starting with the latest page. The
 * result is empty if audit logging is off or the user lacks permission.
 * @param linesAt Calls Explore.AuditLines.
 */
export async function queryChanges(
  linesAt: (revisions: bigint[]) => Promise<readonly string[]>,
  key: Uint8Array,
  revisions: readonly bigint[],
): Promise<ReadonlyMap<bigint, KeyChange>> {
  const found = new Map<bigint, KeyChange>();
  for (let end = revisions.length; end > 0; end -= revisionsPerRequest) {
    const page = revisions.slice(Math.max(0, end - revisionsPerRequest), end);
    try {
      const lines = await linesAt(page);
      // No record for the latest revisions means that audit logging is off: skip the remaining pages.
      if (lines.length === 0) return found;
      for (const line of lines) {
        const change = changeIn(parseRecord(line), key);
        if (change !== undefined) found.set(BigInt(change.line.revision), change);
      }
    } catch {
      return found;
    }
  }
  return found;
}

function changeIn(record: AuditRecord | undefined, key: Uint8Array): KeyChange | undefined {
  if (record?.changes === undefined) return undefined;
  const line = record as AuditLine;
  let what: KeyChange["what"] | undefined;
  for (const change of line.changes) what = effectOn(key, change) ?? what;
  return what && { line, what };
}

function effectOn(key: Uint8Array, change: Change): KeyChange["what"] | undefined {
  if (change.put !== undefined) return isSame(key, change.put) ? "put" : undefined;
  if (change.delete === undefined) return undefined;
  if (change.range_end === undefined) return isSame(key, change.delete) ? "delete" : undefined;
  const end = bytesOf(change.range_end);
  const isOpen = end.length === 1 && end[0] === 0;
  const isWithin =
    Buffer.compare(key, bytesOf(change.delete)) >= 0 && (isOpen || Buffer.compare(key, end) < 0);
  return isWithin ? "range" : undefined;
}

const isSame = (key: Uint8Array, other: Key): boolean => Buffer.compare(key, bytesOf(other)) === 0;

const bytesOf = (key: Key): Buffer =>
  typeof key === "string" ? Buffer.from(key) : Buffer.from(key.base64, "base64");
