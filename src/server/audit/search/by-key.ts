/** Finds a key's changes in the audit logs, either by querying the servers or by reading the files. */
import { createReadStream } from "node:fs";
import { createInterface } from "node:readline";
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";
import { errnoMessage } from "../../../lib/errno-message.ts";
import { gzipped, listLogFiles } from "../../../runtime/logs/rotated-files.ts";
import { LatestRecords } from "./latest-records.ts";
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
  /** Without the changes, of which a transaction has many. */
  readonly line: Omit<AuditLine, "changes">;
  /** "range" means that a range containing the key was deleted, whether or not the key existed. */
  readonly what: "put" | "delete" | "range";
}

/** The changes of `revisions`, and the latest `limit` others up to the revision `compacted`. */
export interface Selection {
  readonly revisions: ReadonlySet<bigint>;
  readonly compacted: bigint;
  readonly limit: number;
}

/**
 * Returns the key's changes that no restore has undone, by revision. Rejects if a file cannot be read.
 * @param paths One log per member. Rotated files in the same directory are included.
 * @param selection Bounds the memory. The result has these changes, and may have a few others.
 */
export async function changesOf(
  paths: readonly string[],
  key: Uint8Array,
  selection?: Selection,
): Promise<ReadonlyMap<bigint, KeyChange>> {
  const markers = selection === undefined ? [] : await markersIn(paths);
  const newSegment = (): SegmentChanges =>
    selection === undefined ? allChanges() : selectedChanges(selection, markers);

  const logs: KeyRecord[][] = [];
  for (const path of paths) logs.push(await recordsOf(path, key, newSegment));

  // `currentRecords` returns only records that have `changes`.
  const changes = new Map<bigint, KeyChange>();
  for (const record of currentRecords(logs)) changes.set(BigInt(record.revision!), record.changes!);
  return changes;
}

interface KeyRecord extends AuditRecord {
  readonly changes?: KeyChange;
}

/** Collects the key's changes in one segment. */
interface SegmentChanges {
  add(record: KeyRecord): void;
  records(): KeyRecord[];
}

function allChanges(): SegmentChanges {
  const records: KeyRecord[] = [];
  return { add: (record) => records.push(record), records: () => records };
}

function selectedChanges(selection: Selection, markers: readonly AuditRecord[]): SegmentChanges {
  const listed: KeyRecord[] = [];
  const latest = new LatestRecords<KeyRecord>(selection.limit, markers);
  return {
    add(record) {
      const revision = BigInt(record.revision!);
      if (selection.revisions.has(revision)) listed.push(record);
      else if (revision <= selection.compacted) latest.add(record);
    },
    records: () => [...latest.records(), ...listed],
  };
}

async function markersIn(paths: readonly string[]): Promise<AuditRecord[]> {
  const files = await Promise.all(paths.map((path) => listLogFiles(path)));
  const markers: AuditRecord[] = [];
  for (const file of files.flat()) {
    for await (const text of linesIn(file)) {
      const record = text.includes('"start_revision"') ? parseRecord(text) : undefined;
      if (record?.start_revision !== undefined) markers.push(record);
    }
  }
  return markers;
}

/**
 * Returns the key's changes and the segment markers. The changes of other keys are dropped, but
 * `currentRecords` must know how far each segment went, so a record with only the last revision precedes each
 * marker and ends the list.
 */
async function recordsOf(
  path: string,
  key: Uint8Array,
  newSegment: () => SegmentChanges,
): Promise<KeyRecord[]> {
  const parts: KeyRecord[][] = [];
  let segment = newSegment();
  let lastRevision = 0;
  for (const file of await listLogFiles(path)) {
    for await (const text of linesIn(file)) {
      const record = parseRecord(text);
      if (record?.start_revision !== undefined) {
        parts.push(segment.records(), [{ revision: lastRevision }, record as KeyRecord]);
        segment = newSegment();
        lastRevision = 0;
      }
      lastRevision = record?.revision ?? lastRevision;

      const change = changeIn(record, key);
      if (change !== undefined) segment.add(keyRecordOf(change));
    }
  }
  return [...parts, segment.records(), [{ revision: lastRevision }]].flat();
}

function keyRecordOf(change: KeyChange): KeyRecord {
  const { time, revision } = change.line;
  return { time, revision, changes: change };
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

  let what: KeyChange["what"] | undefined;
  for (const change of (record as AuditLine).changes) what = effectOn(key, change) ?? what;
  if (what === undefined) return undefined;

  const { changes: _, ...line } = record as AuditLine;
  return { line, what };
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
