/**
 * Names of a backup's files. A name carries the log positions of its file, so a listing shows what can be
 * restored (catalog.ts). Numbers have 16 decimal digits, so that the files of a timeline sort in log order.
 */
import type { RaftIndex, Revision } from "../lib/ids.ts";

/** A position in a cluster's history. */
export interface RecoveryPoint {
  readonly index: RaftIndex;
  readonly revision: Revision;
  /**
   * The writer's wall clock when it had applied `index`, in Unix milliseconds. A label only: it may be wrong
   * or go backwards.
   */
  readonly atMs: number;
}

/** An etcd database file followed by its SHA-256: all data at one recovery point. */
export interface SnapshotName extends RecoveryPoint {
  readonly kind: "snapshot";
  readonly timeline: string;
}

/** All committed entries from `firstIndex` to `index` (entries-file.ts). */
export interface EntriesName extends RecoveryPoint {
  readonly kind: "entries";
  readonly timeline: string;
  readonly firstIndex: RaftIndex;
}

/** A timeline's metadata (timeline-file.ts). */
interface MetadataName {
  readonly kind: "metadata";
  readonly timeline: string;
}

export type BackupFileName = SnapshotName | EntriesName | MetadataName;

/** A unique ID: the start time (UTC), which is only a label, and a random 32-bit number. */
export function timelineId(startMs: number, random: number): string {
  const time = new Date(startMs).toISOString().replace(/[-:]|\.\d+/g, "");
  return `${time}-${(random >>> 0).toString(16).padStart(8, "0")}`;
}

const idSource = String.raw`\d{4}(?:0[1-9]|1[0-2])[0-3]\dT[0-2]\d[0-5]\d[0-5]\dZ-[0-9a-f]{8}`;
const numberSource = String.raw`-(\d{16})`;
const idPattern = new RegExp(`^${idSource}$`);
const filePattern = new RegExp(
  `^(${idSource})/(?:timeline\\.json|(?:snapshot|entries${numberSource})${numberSource.repeat(3)}\\.(db|log))$`,
);

/** Matches every timeline ID, in the syntax of a shell or of Git. */
export const timelineIdGlob = `${"[0-9]".repeat(8)}T??????Z-????????`;

export const isTimelineId = (text: string): boolean => idPattern.test(text);

const numbers = (...values: readonly number[]): string =>
  values.map((value) => String(value).padStart(16, "0")).join("-");

export function formatName(name: BackupFileName): string {
  const { timeline } = name;
  if (name.kind === "metadata") return `${timeline}/timeline.json`;
  const { index, revision, atMs } = name;
  if (name.kind === "snapshot") return `${timeline}/snapshot-${numbers(index, revision, atMs)}.db`;
  return `${timeline}/entries-${numbers(name.firstIndex, index, revision, atMs)}.log`;
}

/** Sorts immediately before the entries files of `timeline` that start at `firstIndex`. */
export const entriesPrefix = (timeline: string, firstIndex: number): string =>
  `${timeline}/entries-${numbers(firstIndex)}`;

/** Returns undefined if `name` is not the name of a backup file. */
export function parseName(name: string): BackupFileName | undefined {
  const match = filePattern.exec(name);
  if (match === null) return undefined;
  const timeline = match[1]!;
  if (match[6] === undefined) return { kind: "metadata", timeline };
  const index = Number(match[3]) as RaftIndex;
  const revision = Number(match[4]) as Revision;
  const atMs = Number(match[5]);
  // 8.64e15 is the last time that a Date can hold.
  if (!Number.isSafeInteger(index) || !Number.isSafeInteger(revision) || atMs > 8.64e15) return undefined;
  if (match[2] === undefined) {
    return match[6] === "db" ? { kind: "snapshot", timeline, index, revision, atMs } : undefined;
  }
  const firstIndex = Number(match[2]) as RaftIndex;
  if (match[6] !== "log" || firstIndex > index) return undefined;
  return { kind: "entries", timeline, firstIndex, index, revision, atMs };
}
