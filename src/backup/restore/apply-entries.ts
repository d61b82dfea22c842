/**
 * Advances a backend from a snapshot to the requested recovery point by applying the backup's log entries.
 */

import { DecodeError } from "../../codec/protowire-read.ts";
import { decodeRaftRequest } from "../../codec/raft-internal.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import { InvalidEntryError, type Replay } from "../../replication/raft/start/replay.ts";
import { noteGarbage } from "../../runtime/memory/memory-pressure.ts";
import { collectNow } from "../../runtime/memory/release-memory.ts";
import { kindOf } from "../../state/requests/all-kinds.ts";
import { textOf } from "../../state/requests/describe.ts";
import { jumpKinds } from "../../state/requests/kv/revision-jump.ts";
import type { RequestKind } from "../../state/requests/request-kind.ts";
import { EntriesFileError, type EntriesRecord } from "../entries-file.ts";
import { sourcesAfter } from "../histories.ts";
import type { RecoveryPoint } from "../names.ts";
import type { Goal, RestorePlan } from "../plan-restore.ts";
import {
  BadFileError,
  isLoss,
  type LogFile,
  logFiles,
  readEntries,
  runAhead,
  type SnapshotFile,
} from "../read-files.ts";
import { type BackupTarget, BackupTargetError } from "../target.ts";

/** Keeps a restore within the smallest memory limit. No client waits for these collections. */
const garbageBytesMax = 8 * 1024 * 1024;

/** A file before the goal is missing or corrupt. The replay has all entries before that file. */
export class IncompleteBackupError extends Error {}

export interface Reached {
  /**
   * The recovery point reached. `atMs` is when the member applied its last entry, accurate to about one
   * second.
   */
  readonly point: RecoveryPoint;
  /** The first data request after the recovery point. Undefined if the backup is not known to contain one. */
  readonly next: NextRequest | undefined;
  /** Why the following entries are unknown: a file is corrupt, missing or unreadable. */
  readonly problem?: string | undefined;
}

interface DataRequest {
  readonly kind: RequestKind<unknown, unknown>;
  readonly bytes: Uint8Array;
}

interface NextRequest {
  /** A description of the request, without values. */
  readonly text: string;
  /** When the member applied the request, accurate to about one second. */
  readonly atMs: number;
}

/**
 * Applies the entries after `snapshot` until the goal is reached. Files are listed and read as they are
 * needed.
 * @param onApplied Called after each file.
 * @throws IncompleteBackupError, which names the file and the last revision that can be restored. Throws
 * BackupTargetError or UnreadableFileError if a file that may be intact cannot be read.
 */
export async function applyEntries(
  target: BackupTarget,
  { history, chain, anchorIndex }: RestorePlan,
  snapshot: SnapshotFile,
  goal: Goal,
  replay: Replay,
  onApplied?: (point: RecoveryPoint) => void,
): Promise<Reached> {
  const applier = new EntryApplier(replay, goal, anchorIndex, snapshot);
  const files = logFiles(target, sourcesAfter(history, snapshot.index), snapshot.index, chain.to.index);
  const read = ({ name }: LogFile) => readEntries(target, name);
  let garbageBytes = 0;
  let fileName = "";

  try {
    for await (const { item: file, result } of runAhead(files, read, ({ bytes }) => bytes)) {
      fileName = file.name;
      garbageBytes += file.bytes;
      if (garbageBytes > garbageBytesMax) {
        // Garbage collectors underestimate the memory held by a few large buffers.
        collectNow();
        garbageBytes = 0;
      }

      const next = await applier.applyFile(file, await result);
      if (next !== undefined) return { point: applier.reached, next };
      onApplied?.(applier.reached);
    }
  } catch (cause) {
    const error = withFileName(cause, fileName);
    if (!isBackupError(error)) throw error;

    // After the goal, files are read only to describe the next request.
    const { revision } = replay.position;
    const hasGoalRevision = goal.revision !== undefined && revision >= goal.revision;
    if (applier.isGoalReached || hasGoalRevision)
      return { point: applier.reached, next: undefined, problem: error.message };

    if (!isLoss(error)) throw error;
    await requireSnapshot(target, snapshot);

    const message = `${error.message}; --to-revision ${revision} restores the state before that point`;
    throw new IncompleteBackupError(message, { cause: error });
  }
  return { point: applier.reached, next: undefined };
}

/** In a share that has just been unmounted, every file seems to be missing. @throws BackupTargetError */
async function requireSnapshot(target: BackupTarget, { name }: SnapshotFile): Promise<void> {
  if (await target.has(name)) return;
  throw new BackupTargetError(
    `${target.location}: ${name} has disappeared during the restore: check that the target is mounted, and try again`,
    { isOutage: true },
  );
}

/** Applies consecutive files up to the goal, and then searches them for the next data request. */
class EntryApplier {
  readonly #replay: Replay;
  readonly #goal: Goal;
  readonly #anchorIndex: number;
  reached: RecoveryPoint;
  isGoalReached = false;

  constructor(replay: Replay, goal: Goal, anchorIndex: number, start: RecoveryPoint) {
    this.#replay = replay;
    this.#goal = goal;
    this.#anchorIndex = anchorIndex;
    this.reached = start;
  }

  /**
   * Returns the first data request after the goal, if the file has it.
   * @throws EntriesFileError if an entry before the goal is missing.
   */
  async applyFile(file: LogFile, records: Iterable<EntriesRecord>): Promise<NextRequest | undefined> {
    // The entries between two recovery points. Only the later point shows whether they precede the goal.
    let between: Entry[] = [];

    for (const record of records) {
      if ("entry" in record) {
        this.#collect(file, record.entry, between);
        continue;
      }

      const remaining = await this.#advance(record.recoveryPoint, between);
      const text = firstChange(remaining);
      if (text !== undefined) return { text, atMs: record.recoveryPoint.atMs };
      between = [];
    }

    const { appliedIndex } = this.#replay.position;
    if (!this.isGoalReached && appliedIndex < file.index)
      throw new EntriesFileError(file.name, `entry ${appliedIndex + 1} is missing`);
    return undefined;
  }

  /** Adds `entry` to `between`, unless the snapshot or an earlier file had it. */
  #collect(file: LogFile, entry: Entry, between: Entry[]): void {
    const expected = this.#replay.position.appliedIndex + between.length + 1;
    if (entry.index < expected) return;

    if (entry.index > expected && !this.isGoalReached)
      throw new EntriesFileError(file.name, `entry ${expected} is missing`);
    between.push(entry);
  }

  /** Applies the entries that lead to `point`, as far as the goal allows, and returns the rest. */
  async #advance(point: RecoveryPoint, entries: readonly Entry[]): Promise<readonly Entry[]> {
    const goal = this.#goal;
    const isAfterGoalTime =
      goal.atMs !== undefined && point.index > this.#anchorIndex && point.atMs > goal.atMs;
    if (isAfterGoalTime) this.isGoalReached = true;
    if (this.isGoalReached) return entries;

    const remaining = await applyUpTo(goal, entries, this.#replay);
    const hasAdvanced = remaining.length < entries.length;
    if (hasAdvanced) this.reached = { ...positionOf(this.#replay), atMs: point.atMs };
    if (remaining.length > 0) this.isGoalReached = true;
    return remaining;
  }
}

const isBackupError = (error: unknown): error is Error =>
  error instanceof EntriesFileError || error instanceof BadFileError || error instanceof BackupTargetError;

/**
 * Converts an error about the content of an entry into an `EntriesFileError`. Returns any other error
 * unchanged.
 */
function withFileName(cause: unknown, fileName: string): unknown {
  if (cause instanceof DecodeError)
    return new EntriesFileError(fileName, `an entry cannot be decoded (${cause.message})`);
  if (cause instanceof InvalidEntryError) return new EntriesFileError(fileName, cause.message);
  return cause;
}

function positionOf({ position }: Replay): Pick<RecoveryPoint, "index" | "revision"> {
  return { index: position.appliedIndex, revision: position.revision };
}

/**
 * Applies entries up to the goal revision and returns the rest, starting with the entry that would create the
 * next revision. Earlier entries that create no revision, such as a password change, are applied.
 */
async function applyUpTo(
  { revision, index = Number.POSITIVE_INFINITY }: Goal,
  entries: readonly Entry[],
  replay: Replay,
): Promise<readonly Entry[]> {
  for (const [at, entry] of entries.entries()) {
    if (entry.index > index) return entries.slice(at);
    noteGarbage(entry.data.length);

    const isAtGoal = revision !== undefined && replay.position.revision >= revision;
    if (isAtGoal && dataRequestOf(entry)) {
      const isApplied = await replay.applyWithin(revision, entry);
      if (!isApplied) return entries.slice(at);
    } else {
      const pending = replay.apply(entry);
      if (pending !== undefined) await pending;
    }
  }
  return [];
}

/** Describes the first data request among `entries`. */
function firstChange(entries: readonly Entry[]): string | undefined {
  for (const entry of entries) {
    const found = dataRequestOf(entry);
    if (found !== undefined) return textOf(found.kind, found.kind.decode(found.bytes));
  }
  return undefined;
}

/**
 * Returns the entry's request if it touches data or is a revision jump. No other entry can create a revision.
 */
function dataRequestOf({ type, data }: Entry): DataRequest | undefined {
  if (type !== EntryType.normal || data.length === 0) return undefined;
  const { body } = decodeRaftRequest(data);
  if (body.kind !== "request") return undefined;

  const kind = kindOf(body.field);
  const mayCreateRevision = kind.touchesData || jumpKinds.some(({ field }) => field === kind.field);
  return mayCreateRevision ? { kind, bytes: body.bytes } : undefined;
}
