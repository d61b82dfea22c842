/**
 * Encrypts and decrypts the files of another target in the age format (https://c2sp.org/age). See DESIGN.md.
 */
import { setImmediate as nextIteration } from "node:timers/promises";
import { concatBytes } from "../lib/bytes.ts";
import { messageOf } from "../lib/caught.ts";
import { compileBriefly } from "../runtime/memory/jit.ts";
import { EntriesFileError } from "./entries-file.ts";
import { ageMagic, type BackupKeys } from "./keys.ts";
import { parseName } from "./names.ts";
import { BackupKeyError, BadFileError, tryRead, UnreadableFileError } from "./read-files.ts";
import { CorruptSnapshotError } from "./read-snapshot.ts";
import {
  type BackupContent,
  type BackupTarget,
  BackupTargetError,
  checkedContent,
  type OutageWait,
  type ReadOptions,
} from "./target.ts";
import { readTimelineFile } from "./timeline-file.ts";

/**
 * The cipher is JavaScript on the main thread. It takes about 1 ms for this many bytes, and several on a
 * small device.
 */
const bytesPerIteration = 64 * 1024;

type Chunks = AsyncGenerator<Uint8Array, void, undefined>;

/**
 * Names and metadata stay readable, and listed sizes are those of the stored files. Without `keys`, files are
 * stored as they are. With `keys`, reading an unencrypted timeline fails unless `allowPlaintext` is set,
 * because its files are not authenticated.
 */
export class EncryptedTarget implements BackupTarget {
  readonly location: string;
  /** The first one encrypts. Empty without keys. */
  readonly keyIds: readonly string[];
  readonly scan: BackupTarget["scan"] = (prefix, options) => this.inner.scan(prefix, options);
  readonly directories = () => this.inner.directories();
  readonly remove = (name: string) => this.inner.remove(name);
  readonly has = (name: string) => this.inner.has(name);
  readonly removeUnfinished = (olderThanMs: number) => this.inner.removeUnfinished(olderThanMs);
  /** The target that stores the files as they are given. */
  readonly inner: BackupTarget;
  readonly #keys: BackupKeys | undefined;
  readonly #allowPlaintext: boolean;

  constructor(inner: BackupTarget, keys: BackupKeys | undefined, allowPlaintext = false) {
    this.location = inner.location;
    this.keyIds = keys?.ids ?? [];
    this.inner = inner;
    this.#keys = keys;
    this.#allowPlaintext = allowPlaintext;
  }

  async create(
    name: string,
    content: BackupContent,
    totalBytes: number,
    signal?: AbortSignal,
    wait?: OutageWait,
  ): Promise<void> {
    if (this.#keys === undefined || parseName(name)?.kind === "metadata") {
      return this.inner.create(name, content, totalBytes, signal, wait);
    }
    const source = inSlices(checkedContent(content, totalBytes, signal));
    try {
      const encrypted = await this.#keys.encrypter.encrypt(streamOf(source));
      await this.inner.create(name, encrypted, encrypted.size(totalBytes), signal, wait);
    } finally {
      // Streams read ahead, and the caller may close the content as soon as this call has failed.
      await source.return();
    }
  }

  /**
   * @throws also BackupKeyError, and CorruptSnapshotError or EntriesFileError if the file is not authentic.
   */
  async *read(name: string, options?: ReadOptions): Chunks {
    if (parseName(name)?.kind === "metadata") return yield* this.inner.read(name);
    const source = withFirstChunkOf(ageMagic.length, this.inner.read(name));
    try {
      const head = (await source.next()).value!;
      if (ageMagic.equals(head.subarray(0, ageMagic.length))) {
        return yield* this.#decrypt(name, streamOf(inSlices([head], source)));
      }
      if (this.#keys !== undefined && !options?.isForComparison) await this.#checkPlaintext(name);
      yield head;
      yield* source;
    } finally {
      await source.return();
    }
  }

  async *#decrypt(name: string, stream: ReadableStream<Uint8Array>): Chunks {
    try {
      if (this.#keys === undefined) throw new Error("no key file is given");
      yield* await this.#keys.decrypter.decrypt(stream);
    } catch (error) {
      if (error instanceof BackupTargetError) throw error;
      // A wrong key and a corrupt header cause the same error, so the metadata decides.
      const keyId = await this.#keyIdOf(name);
      const mayHaveKey = keyId === undefined || this.keyIds.includes(keyId);
      if (this.#keys !== undefined && mayHaveKey) {
        throw corrupt(name, `it cannot be decrypted (${messageOf(error)})`);
      }
      throw BackupKeyError.missing(timelineOf(name), keyId, this.keyIds);
    }
  }

  async #checkPlaintext(name: string): Promise<void> {
    if ((await this.#keyIdOf(name)) !== undefined) throw corrupt(name, "it has no age header");
    if (this.#allowPlaintext) return;
    throw new BackupKeyError(
      `timeline ${timelineOf(name)} is not encrypted, so anyone with write access to the target could have forged it: ` +
        "if you trust it, pass --allow-plaintext to `etclite utl restore`, `drill` or `backups`",
    );
  }

  /** Undefined if the timeline is not encrypted, or its metadata is lost. @throws UnreadableFileError */
  async #keyIdOf(name: string): Promise<string | undefined> {
    const info = await tryRead(this.inner, () => readTimelineFile(this.inner, timelineOf(name)));
    if (info instanceof UnreadableFileError) throw info;
    return info instanceof BadFileError ? undefined : info.keyId;
  }
}

const timelineOf = (name: string): string => name.split("/")[0]!;

const corrupt = (name: string, problem: string): Error =>
  parseName(name)?.kind === "snapshot"
    ? new CorruptSnapshotError(name, problem)
    : new EntriesFileError(name, `the file is corrupt: ${problem}`);

/** Joins chunks until the first one has at least `bytes`. */
async function* withFirstChunkOf(bytes: number, chunks: AsyncIterable<Uint8Array>): Chunks {
  let head: Uint8Array | undefined = new Uint8Array(0);
  for await (const chunk of chunks) {
    head &&= concatBytes([head, chunk]);
    if (head !== undefined && head.length < bytes) continue;
    yield head ?? chunk;
    head = undefined;
  }
  if (head !== undefined) yield head;
}

/** Concatenates `contents`, and passes on `bytesPerIteration` per event-loop iteration. */
async function* inSlices(...contents: readonly BackupContent[]): Chunks {
  let bytes = 0;
  for (const content of contents) {
    for await (const chunk of content) {
      for (let at = 0; at < chunk.length; at += bytesPerIteration) {
        const slice = chunk.subarray(at, at + bytesPerIteration);
        compileBriefly();
        yield slice;
        bytes += slice.length;
        if (bytes < bytesPerIteration) continue;
        bytes = 0;
        await nextIteration();
      }
    }
  }
}

/** Cancelling the stream does not close `chunks`. */
function streamOf(chunks: Chunks): ReadableStream<Uint8Array> {
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
  });
}
