/** Where backups are kept: files with names, made once and never changed. A folder is one (folder-target.ts), S3 is another. */
import { joined } from "../lib/joined.ts";

export interface BackupTarget {
  /** What it is called in messages: as it was given. */
  readonly place: string;
  /** All names that begin with `prefix`, sorted. A folder or bucket that is not there yet has none. */
  list(prefix?: string): Promise<readonly ListedFile[]>;
  /**
   * The files whose names start with `prefix`, in ascending order, in pages of at most 1,000. Memory use does not depend on the
   * number of files. Throws `BackupTargetError` if the listing may be incomplete. With `skipSizes`, a target that needs one call per
   * size may report `bytes` as 0.
   */
  scan(prefix: string, options?: { readonly skipSizes?: boolean }): AsyncIterable<readonly ListedFile[]>;
  /** The distinct first path components of all names, sorted and without the slash. May include empty directories. */
  directories(): Promise<readonly string[]>;
  /** A file's content in pieces. Whoever stops early only has to leave the loop. */
  read(name: string): AsyncIterable<Uint8Array>;
  /**
   * Resolves when the whole file is there to stay. Until then `list` does not show it, and if anything goes wrong it never
   * does. Rejects with `NameTakenError` if there is a file of this name, which is left as it is. `content` has `totalBytes`.
   */
  create(name: string, content: BackupContent, totalBytes: number, signal?: AbortSignal): Promise<void>;
  /** Resolves too when there is none. */
  remove(name: string): Promise<void>;
  /** Whether there is a file of this name. */
  has(name: string): Promise<boolean>;
  /** Removes what a `create` of a process that was killed has left, if it was begun more than `olderThanMs` ago. */
  removeUnfinished(olderThanMs: number): Promise<void>;
}

/** Pieces that nobody changes any more. */
export type BackupContent = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

export interface ListedFile {
  /** Parts are separated by slashes, on Windows too. */
  readonly name: string;
  readonly bytes: number;
}

/** A target refused something or did not answer. The message names the target and the file, and says what the target said. */
export class BackupTargetError extends Error {
  /** There is no file of this name. */
  readonly isMissing: boolean;
  /** The file is in an archive storage class. Reads fail until an operator restores it, so a retry does not help. */
  readonly isArchived: boolean;

  constructor(
    message: string,
    options: { readonly cause?: unknown; readonly isMissing?: boolean; readonly isArchived?: boolean } = {},
  ) {
    super(message, "cause" in options ? { cause: options.cause } : undefined);
    this.name = "BackupTargetError";
    this.isMissing = options.isMissing ?? false;
    this.isArchived = options.isArchived ?? false;
  }
}

/** There is a file of this name already: somebody else made it, or this member did before it was stopped. */
export class NameTakenError extends BackupTargetError {
  constructor(place: string, name: string) {
    super(`${place}: there is a file ${name} already`);
    this.name = "NameTakenError";
  }
}

/** The pieces of what `create` is given. Throws if they are longer or shorter than was said, or the signal's reason. */
export async function* checkedContent(
  content: BackupContent,
  totalBytes: number,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array, void, undefined> {
  let bytes = 0;
  for await (const piece of content) {
    signal?.throwIfAborted();
    bytes += piece.length;
    if (bytes > totalBytes) break;
    yield piece;
  }
  signal?.throwIfAborted();
  if (bytes === totalBytes) return;
  throw new Error(
    `a file of ${totalBytes} bytes was announced, and ${bytes} ${bytes > totalBytes ? "or more " : ""}came`,
  );
}

/** The whole of a file that is known to be small. */
export async function readWhole(target: BackupTarget, name: string): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  for await (const piece of target.read(name)) pieces.push(piece);
  return joined(pieces);
}
