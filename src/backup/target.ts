/**
 * Stores the immutable, named files of a backup. Implemented by a directory (directory-target.ts) and by S3.
 */
import { concatBytes } from "../lib/bytes.ts";

/**
 * Every method rejects with `BackupTargetError` if the target fails. A directory that does not exist yet is
 * empty.
 */
export interface BackupTarget {
  /** The path or URL, for messages. */
  readonly location: string;
  /**
   * The files of one directory whose names start with `prefix`, in ascending order, in pages of at most
   * 1,000. Memory use does not depend on the number of files. Throws if the listing may be incomplete.
   */
  scan(prefix: string, options?: ListOptions): AsyncIterable<readonly ListedFile[]>;
  /**
   * The distinct first path components of all names, sorted and without the slash. May include empty
   * directories.
   */
  directories(): Promise<readonly string[]>;
  /** A file's content in chunks. Leaving the loop early releases its resources. */
  read(name: string, options?: ReadOptions): AsyncIterable<Uint8Array>;
  /**
   * Resolves when the complete file is durable. An incomplete file is never visible. `content` must have
   * `totalBytes`. Rejects with `NameTakenError` if the name exists, and leaves that file unchanged.
   * @param wait Lets an upload in several parts keep the finished ones through an outage.
   */
  create(
    name: string,
    content: BackupContent,
    totalBytes: number,
    signal?: AbortSignal,
    wait?: OutageWait,
  ): Promise<void>;
  /** Succeeds if the file does not exist. */
  remove(name: string): Promise<void>;
  has(name: string): Promise<boolean>;
  /** Deletes the remains of interrupted `create` calls that started more than `olderThanMs` ago. */
  removeUnfinished(olderThanMs: number): Promise<void>;
}

/** Chunks that are not modified after they are passed. */
export type BackupContent = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/**
 * Resolves when a request with a body of `bytes`, which has failed `failures` times in a row, is to be
 * repeated. A rejection fails it.
 */
export type OutageWait = (reason: string, bytes: number, failures: number) => Promise<void>;

export interface ReadOptions {
  /** The content is only compared with other entries, so it need not be authenticated. */
  readonly isForComparison?: boolean;
}

/** Hints that save work. A target may ignore them. */
export interface ListOptions {
  /** Names up to this one are not needed. */
  readonly startAfter?: string;
  /** `bytes` may be reported as 0. */
  readonly skipSizes?: boolean;
  /** The caller serves no requests, so sizes may be read with blocking calls, which is many times faster. */
  readonly mayBlock?: boolean;
}

export interface ListedFile {
  /** Parts are separated by slashes, on Windows too. */
  readonly name: string;
  readonly bytes: number;
}

type ErrorTraits = "isMissing" | "isIoError" | "isArchived" | "isMisconfigured" | "isOutage";

/** The target rejected a request or did not respond. The message names the target, the file and the cause. */
export class BackupTargetError extends Error {
  /** The file does not exist. */
  readonly isMissing: boolean;
  /** The disk or its file system reports an I/O error or corruption. */
  readonly isIoError: boolean;
  /**
   * The file is in an archive storage class. Reads fail until an operator restores it, so a retry does not
   * help.
   */
  readonly isArchived: boolean;
  /**
   * The target has responded, and denies access or is not the expected one. Unlike an outage, this lasts
   * until an operator acts.
   */
  readonly isMisconfigured: boolean;
  /** The target did not respond, or asks its clients to wait. That says nothing about the file. */
  readonly isOutage: boolean;

  constructor(message: string, options: Partial<Pick<BackupTargetError, "cause" | ErrorTraits>> = {}) {
    super(message, "cause" in options ? { cause: options.cause } : undefined);
    this.name = "BackupTargetError";
    this.isMissing = options.isMissing ?? false;
    this.isIoError = options.isIoError ?? false;
    this.isArchived = options.isArchived ?? false;
    this.isMisconfigured = options.isMisconfigured ?? false;
    this.isOutage = options.isOutage ?? false;
  }
}

/** Whether `error` is a failure of the target that says nothing about the file. */
export const isOutage = (error: unknown): boolean => error instanceof BackupTargetError && error.isOutage;

/** Whether `error` is any other failure of the target, which may concern only one file. */
export const isRejection = (error: unknown): boolean =>
  error instanceof BackupTargetError && !isOutage(error);

/** The file already exists. Another writer created it, or this member did before a restart. */
export class NameTakenError extends BackupTargetError {
  constructor(location: string, name: string) {
    super(`${location}: file ${name} already exists`);
    this.name = "NameTakenError";
  }
}

/**
 * Yields the chunks of `content`.
 * @throws Error if their total size differs from `totalBytes`, or the reason of `signal`.
 */
export async function* checkedContent(
  content: BackupContent,
  totalBytes: number,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array, void, undefined> {
  let bytes = 0;
  for await (const chunk of content) {
    signal?.throwIfAborted();
    bytes += chunk.length;
    if (bytes > totalBytes) break;
    yield chunk;
  }
  signal?.throwIfAborted();
  if (bytes === totalBytes) return;
  throw new Error(
    `expected ${totalBytes} bytes of content, got ${bytes}${bytes > totalBytes ? " or more" : ""}`,
  );
}

/** Reads a small file into memory. */
export async function readAll(target: BackupTarget, name: string): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of target.read(name)) chunks.push(chunk);
  return concatBytes(chunks);
}

/** Lists a few files. */
export async function namesWith(target: BackupTarget, prefix: string): Promise<string[]> {
  const names: string[] = [];
  for await (const page of target.scan(prefix, { skipSizes: true }))
    names.push(...page.map(({ name }) => name));
  return names;
}

/** Creates a small file, unless it exists. */
export async function createText(target: BackupTarget, name: string, text: string): Promise<void> {
  const bytes = new TextEncoder().encode(text);
  await target.create(name, [bytes], bytes.length).catch((error: unknown) => {
    if (!(error instanceof NameTakenError)) throw error;
  });
}

/** Options that a directory ignores. */
export interface S3Options {
  /** Makes requests outlast outages. */
  readonly wait?: OutageWait | undefined;
  /** Fails a request instead of calling `wait` until the server has responded once. Default false. */
  readonly requiresResponse?: boolean;
  /**
   * Called after a deletion, at most hourly, if the bucket is versioned. The argument is false if a lifecycle
   * rule is known to expire the deleted files.
   */
  readonly onVersioned?: (keepsDeletedFiles: boolean) => void;
  /** Connections do not keep the process alive, so a caller that waits must. Default false. */
  readonly isUnreferenced?: boolean;
}
