/** Reads and verifies backup files, and distinguishes a bad file from an unreachable target. */

import { setImmediate as nextIteration } from "node:timers/promises";
import { crc32 } from "node:zlib";
import type { Entry } from "../codec/raftpb/entry.ts";
import { UnknownFormatError } from "../lib/unknown-format-error.ts";
import { confirmRead } from "../runtime/disk/confirm-read.ts";
import { checksumBytes, type EntriesRecord, readEntriesFile } from "./entries-file.ts";
import { type EntriesName, entriesPrefix, parseName, type SnapshotName } from "./names.ts";
import { readSnapshot } from "./read-snapshot.ts";
import {
  type BackupTarget,
  BackupTargetError,
  isOutage,
  type ListedFile,
  type ReadOptions,
} from "./target.ts";

export type SnapshotFile = SnapshotName & ListedFile;
export type LogFile = EntriesName & ListedFile;

/** One file or directory is missing, corrupt, unreadable or archived, while the target itself responds. */
export class BadFileError extends Error {
  readonly isMissing: boolean;

  constructor(message: string, isMissing = false) {
    super(message);
    this.name = "BadFileError";
    this.isMissing = isMissing;
  }
}

/** The target denies or fails the read, or has archived the file. The file may be intact. */
export class UnreadableFileError extends BadFileError {}

/**
 * A timeline cannot be read with the given keys. Its files may be intact, so nothing may replace them or fall
 * back to older ones.
 */
export class BackupKeyError extends UnreadableFileError {
  override readonly name = "BackupKeyError";

  /** `keyId` is undefined if the timeline's metadata is bad. */
  static missing(timeline: string, keyId: string | undefined, available: readonly string[]): BackupKeyError {
    const fix =
      available.length === 0
        ? "specify the key file with --backup-key-file, or --key-file for `etclite utl`"
        : `add it to the key file, which has only ${available.join(", ")}`;
    return new BackupKeyError(`timeline ${timeline} is encrypted with key ${keyId ?? "(unknown)"}: ${fix}`);
  }
}

/**
 * Whether the error of a confirmed read shows that a file is missing or corrupt. Nothing else is a reason to
 * restore fewer writes, or to advise that.
 */
export function isLoss(error: Error): boolean {
  if (error instanceof BackupTargetError) return error.isMissing || error.isIoError;
  return !(error instanceof UnreadableFileError);
}

/**
 * Runs `read`, and repeats it to confirm wrong content or EIO. Other errors of the target are thrown at once.
 */
export function confirmFile<T>(read: () => Promise<T>, signal?: AbortSignal): Promise<T> {
  const isFinal = (error: unknown) => {
    if (signal?.aborted || error instanceof BadFileError) return true;
    if (!(error instanceof BackupTargetError)) return false;

    const cause = error.cause as NodeJS.ErrnoException | undefined;
    return cause?.code !== "EIO";
  };
  return confirmRead(read, { isFinal });
}

/**
 * Runs `read`, which reads one file or directory, and returns a `BadFileError` instead of throwing if that
 * file is bad. A target error is attributed to the file only if the target responds to another request and a
 * second attempt fails too. An outage never is, because a server may throttle only some requests.
 * @throws BackupTargetError if the target is unreachable, UnknownFormatError, or the reason of `signal`.
 */
export async function tryRead<T>(
  target: BackupTarget,
  read: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T | BadFileError> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await confirmFile(read, signal);
    } catch (error) {
      signal?.throwIfAborted();
      if (error instanceof UnknownFormatError || isOutage(error)) throw error;

      const badFile = asBadFile(error);
      if (badFile !== undefined) return badFile;

      // This throws if the target is unreachable.
      await target.has("probe");
      if (attempt === 2) return attributeToFile(error as Error);
    }
  }
}

const attributeToFile = (error: Error): BadFileError =>
  isLoss(error) ? new BadFileError(error.message) : new UnreadableFileError(error.message);

/** Returns undefined if the error may also be the fault of the target. */
function asBadFile(error: unknown): BadFileError | undefined {
  if (error instanceof BadFileError) return error;
  if (!(error instanceof BackupTargetError)) return new BadFileError((error as Error).message);
  if (error.isMissing) return new BadFileError(error.message, true);
  if (error.isArchived) return new UnreadableFileError(error.message);
  return undefined;
}

/** The entries files of one timeline that are part of a history. */
export interface LogSource {
  readonly timeline: string;
  /** No needed file starts before this index. */
  readonly startIndex: number;
  /** Files that end after this index are not part of the history. */
  readonly through: number;
}

/** Yields the entries files of `source` in log order. */
export async function* filesOf(
  target: BackupTarget,
  { timeline, startIndex, through }: LogSource,
  skipSizes = false,
): AsyncGenerator<LogFile, void, undefined> {
  const startAfter = entriesPrefix(timeline, startIndex);
  for await (const page of target.scan(`${timeline}/entries-`, { startAfter, skipSizes })) {
    for (const listed of page) {
      const name = parseName(listed.name);
      if (name?.kind !== "entries" || name.firstIndex < startIndex) continue;
      if (name.firstIndex > through) return;
      if (name.index <= through) yield Object.assign(name, listed);
    }
  }
}

/**
 * Yields the files that hold the entries after `afterIndex` up to `toIndex`, in log order. `sources` are
 * ordered oldest first.
 * @throws BadFileError if any of these entries is missing.
 */
export async function* logFiles(
  target: BackupTarget,
  sources: readonly LogSource[],
  afterIndex: number,
  toIndex: number,
): AsyncGenerator<LogFile, void, undefined> {
  let reached = afterIndex;
  for (const source of sources) {
    if (reached >= toIndex) return;
    for await (const file of filesOf(target, source)) {
      if (file.index <= reached) continue;
      // A later timeline may hold the missing entries.
      if (file.firstIndex > reached + 1) break;
      yield file;
      reached = file.index;
      if (reached >= toIndex) return;
    }
  }
  if (reached < toIndex) throw new BadFileError(`entry ${reached + 1} is missing from the backup`, true);
}

/** Decoding this many records takes about 1 ms. */
const recordsPerIteration = 4096;

/** Copying this many bytes and computing their checksum takes 1 to 2 ms. */
const bytesPerIteration = 1024 * 1024;

/**
 * Returns an entries file and the CRC-32 that it should end with. Joining a file of 16 MiB at once would take
 * 20 ms.
 */
async function readWithChecksum(
  target: BackupTarget,
  name: string,
  options?: ReadOptions,
): Promise<[Uint8Array, number]> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of target.read(name, options)) chunks.push(chunk);

  const bytes = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  let yieldedAt = 0;
  let checksum = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    const end = Math.min(at + chunk.length, bytes.length - checksumBytes);
    if (end > at) checksum = crc32(bytes.subarray(at, end), checksum);
    at += chunk.length;

    if (at - yieldedAt >= bytesPerIteration) {
      yieldedAt = at;
      await nextIteration();
    }
  }
  return [bytes, checksum];
}

/**
 * Returns the records of an entries file, with a confirmed checksum. @throws EntriesFileError,
 * BackupTargetError
 */
export function readEntries(target: BackupTarget, name: string): Promise<Iterable<EntriesRecord>> {
  return confirmFile(async () => {
    const file = await readWithChecksum(target, name);
    // The first step verifies the file.
    readEntriesFile(name, ...file).next();
    return readEntriesFile(name, ...file);
  });
}

/**
 * Reads an entries file and verifies its checksum, without blocking the event loop. @throws EntriesFileError,
 * BackupTargetError
 */
export async function forEachEntry(
  target: BackupTarget,
  name: string,
  options: ReadOptions,
  visit: (entry: Entry) => void,
): Promise<void> {
  const [bytes, checksum] = await readWithChecksum(target, name, options);

  let records = 0;
  for (const record of readEntriesFile(name, bytes, checksum)) {
    if ("entry" in record) visit(record.entry);

    records++;
    if (records % recordsPerIteration === 0) await nextIteration();
  }
}

/** Reads a file completely. @throws an Error that names the file if its checksum or its entries are wrong. */
export async function verifyFile(
  target: BackupTarget,
  file: SnapshotFile | LogFile,
  signal?: AbortSignal,
): Promise<void> {
  if (file.kind === "snapshot") {
    for await (const _ of readSnapshot(target, file.name)) signal?.throwIfAborted();
    return;
  }

  let first = 0;
  let last = 0;
  await forEachEntry(target, file.name, {}, ({ index }) => {
    last = index;
    first ||= index;
  });
  if (first !== file.firstIndex || last !== file.index) {
    throw new Error(`${file.name}: the file holds entries ${first} to ${last}`);
  }
}

const concurrencyMax = 16;
const inFlightBytesMax = 4 * 1024 * 1024;

/**
 * Yields each item in order with the promise of `run(item)`, running ahead by at most 16 items and about
 * 4 MiB.
 */
export async function* runAhead<Item, Result>(
  items: AsyncIterable<Item> | Iterable<Item>,
  run: (item: Item) => Promise<Result>,
  bytesOf: (item: Item) => number = () => 0,
): AsyncGenerator<{ readonly item: Item; readonly result: Promise<Result> }, void, undefined> {
  const running: { item: Item; result: Promise<Result> }[] = [];
  let bytes = 0;
  for await (const item of items) {
    const result = run(item);
    // The consumer sees the error when it reaches this item.
    result.catch(() => {});
    running.push({ item, result });
    bytes += bytesOf(item);
    while (running.length >= concurrencyMax || bytes >= inFlightBytesMax) {
      const first = running.shift()!;
      bytes -= bytesOf(first.item);
      yield first;
    }
  }
  yield* running;
}
