/**
 * An in-memory store with a simulated disk image that outlives the process. A crash keeps everything durable,
 * plus any prefix of the later writes.
 */

import type { LeaseId, Revision } from "../../../src/lib/ids.ts";
import type { Prng } from "../../../src/lib/testing/prng.ts";
import { authBuckets, authEnabledKey } from "../../../src/state/auth/auth-state.ts";
import type {
  Backend,
  BackendPosition,
  BinaryKey,
  CheckResult,
  CompactionPace,
  CompactionProgress,
  CorruptionJournal,
  CorruptionRecord,
  KeyMetadata,
  KeySpan,
  Retry,
  ScanOptions,
  ScanPart,
  ScanPartOptions,
  SealedMemtable,
  SizesPart,
  Version,
  VersionReference,
  VersionSize,
} from "../../../src/storage/backend/backend.ts";
import { BackendCorruptError, BackendIoError, type VersionId } from "../../../src/storage/backend/errors.ts";
import { MemoryBackend } from "../../../src/storage/backend/memory/memory-backend.ts";

/** The least that a transaction writes. */
const pageBytes = 4096;

type Written = { readonly memtable: SealedMemtable } | { readonly compact: Revision };

/** A store's state on disk. */
export interface StoreImage {
  /** Identifies the database. A crash keeps it, and a repair does not. */
  readonly id: symbol;
  /** Memtables and compactions, in write order. */
  readonly written: Written[];
  /** How many elements of `written` are durable. */
  durableCount: number;
  /** The store's position after the durable writes. */
  durable: BackendPosition;
  /** The keys whose values fail their checksums. */
  readonly corruptKeys: Set<BinaryKey>;
  /** A bucket of `meta` in which a row fails its checksum. */
  corruptBucket?: string | undefined;
  /** The key whose page is from before its last write. Only a check notices that. */
  staleKey?: BinaryKey | undefined;
  readonly journal: CorruptionRecord[];
  /** Whether the host has lost its power since the database was created or last checked. */
  hasRebooted?: boolean;
  /** Whether the writer has closed it. */
  isClosed?: boolean;
  /** The applied index at which a writer has last found it not closed. */
  crashIndex?: number;
}

export function emptyImage(): StoreImage {
  return {
    id: Symbol(),
    written: [],
    durableCount: 0,
    durable: new MemoryBackend().position,
    corruptKeys: new Set(),
    journal: [],
  };
}

export const isCorrupt = (image: StoreImage): boolean => checkImage(image).kind !== "intact";

/** Whether the image's rows, corrupt or not, have authentication enabled. */
export function hasAuth({ written }: StoreImage): boolean {
  const rows = written.flatMap((step) => ("memtable" in step ? step.memtable.meta : []));
  const row = rows.findLast(({ bucket, key }) => bucket === authBuckets.auth && key === authEnabledKey);
  return row?.value?.[0] === 1;
}

/** As `checkStore`. */
export function checkImage(image: StoreImage): CheckResult {
  const { corruptKeys, corruptBucket, staleKey } = image;
  if (staleKey !== undefined) return { kind: "inconsistent", problem: "log: a row is absent" };

  const isUnreadable = corruptKeys.size > 0 || corruptBucket !== undefined;
  if (!isUnreadable) return { kind: "intact" };

  const oldestLost = oldestLostIn(image);
  return { kind: "unreadable", problem: "a row is corrupt", ...(oldestLost && { oldestLost }) };
}

function oldestLostIn({ written, corruptKeys }: StoreImage): VersionId | undefined {
  const versions = written.flatMap((step) => ("memtable" in step ? step.memtable.versions : []));
  const latest = [...corruptKeys].flatMap((key) => versions.findLast((row) => row.key === key) ?? []);

  const [oldest] = latest.filter(({ value }) => value?.length).sort((a, b) => a.modRevision - b.modRevision);
  return oldest && { key: oldest.key, modRevision: oldest.modRevision };
}

/** The image's writes as a reader finds them: a stale page lacks the last version of its key. */
function visibleWrites({ written, staleKey }: StoreImage): Written[] {
  if (staleKey === undefined) return written;

  const versions = written.flatMap((step) => ("memtable" in step ? step.memtable.versions : []));
  const lost = versions.findLast(({ key }) => key === staleKey);
  return written.map((step) => {
    if (!("memtable" in step)) return step;
    return { memtable: { ...step.memtable, versions: step.memtable.versions.filter((row) => row !== lost) } };
  });
}

/** @throws BackendCorruptError if the row of `meta` that is marked as corrupt is in one of `buckets`. */
export function requireIntactMeta({ corruptBucket }: StoreImage, buckets: readonly string[]): void {
  if (corruptBucket === undefined || !buckets.includes(corruptBucket)) return;
  throw new BackendCorruptError("store", `bucket ${corruptBucket}`, "a row fails its checksum");
}

/** The image after a power failure. */
export function imageAfterLoss(image: StoreImage, random: Prng): StoreImage {
  const { written, durableCount } = image;
  return {
    ...image,
    hasRebooted: true,
    written: written.slice(0, durableCount + random.below(written.length - durableCount + 1)),
  };
}

/** The image after a process kill, which loses nothing. */
export function imageAfterKill(image: StoreImage): StoreImage {
  const { written, corruptKeys, journal } = image;
  return { ...image, written: [...written], corruptKeys: new Set(corruptKeys), journal: [...journal] };
}

/** Simulates I/O latency. Never resolves if the process dies first. */
export type Delay = (what: "write" | "sync" | "step") => Promise<void>;

/** Opens a store from `image`, and records its writes there. */
export async function openDurableStore(
  image: StoreImage,
  delay: Delay,
  checkAtOpen?: CheckResult,
): Promise<DurableStore> {
  let opening = true;
  const inner = new MemoryBackend({ pause: () => (opening ? Promise.resolve() : delay("step")) });
  for (const step of visibleWrites(image)) {
    if ("memtable" in step) await inner.write(step.memtable);
    else await inner.compact(step.compact);
  }
  opening = false;
  // Everything visible in a freshly opened database is durable.
  image.durableCount = image.written.length;
  image.durable = inner.position;
  if (!image.isClosed) image.crashIndex = inner.position.appliedIndex;
  image.isClosed = false;
  return new DurableStore(image, inner, delay, checkAtOpen);
}

export class DurableStore implements Backend {
  readonly name = "simulated";
  readonly #image: StoreImage;
  readonly #inner: MemoryBackend;
  readonly #delay: Delay;
  readonly corruptionJournal: CorruptionJournal;
  readonly checkAtOpen: CheckResult | undefined;
  /** Whether the disk currently fails every read. */
  failsReads = () => false;
  /** Whether the disk has this many free bytes. */
  hasSpace = (_bytes: number) => true;
  #onCorruption: ((error: BackendCorruptError, retry: Retry) => void) | undefined;
  #closed = false;
  /** Serializes writes in call order. */
  #writes: Promise<void> = Promise.resolve();

  constructor(image: StoreImage, inner: MemoryBackend, delay: Delay, checkAtOpen: CheckResult | undefined) {
    this.#image = image;
    this.#inner = inner;
    this.#delay = delay;
    this.checkAtOpen = checkAtOpen;

    const records = [...image.journal];
    this.corruptionJournal = {
      records,
      append: async (record) => void image.journal.push(record),
      async dropRejectionsAfter(lastIndex) {
        const kept = records.filter((record) => record.event !== "rejected" || record.index <= lastIndex);
        for (const list of [records, image.journal]) list.splice(0, list.length, ...kept);
      },
    };
  }

  /** Makes every stored value of `key` fail its checksum. */
  corrupt(key: BinaryKey): void {
    this.#image.corruptKeys.add(key);
  }

  get image(): StoreImage {
    return this.#image;
  }

  /** The contents without their corruption, and without read errors. */
  get intact(): Backend {
    return this.#inner;
  }

  async check(): Promise<CheckResult> {
    await this.#delay("step");
    return this.failsReads() ? { kind: "not run", problem: "a read has failed" } : checkImage(this.#image);
  }

  onCorruption(listener: (error: BackendCorruptError, retry: Retry) => void): void {
    this.#onCorruption = listener;
  }

  /** Fails as SQLite does, which reports EIO as corruption. */
  #checkDisk(): void {
    if (this.failsReads()) throw new BackendCorruptError("store", "page", "failed read", new Error("EIO"));
  }

  #read<T>(read: () => T): T {
    const attempt = () => {
      this.#checkDisk();
      const result = read();
      const { corruptKeys } = this.#image;
      if (corruptKeys.size === 0) return result;
      const rows = [(result as Partial<ScanPart> | undefined)?.rows ?? result].flat() as Partial<Version>[];
      const bad = rows.find((row) => row?.value?.length && corruptKeys.has(row.key!));
      if (bad === undefined) return result;

      const error = new BackendCorruptError("store", bad.key!, "a value fails its checksum");
      error.version = { key: bad.key!, modRevision: bad.modRevision! };
      throw error;
    };
    try {
      return attempt();
    } catch (error) {
      if (!(error instanceof BackendCorruptError)) throw error;
      error.isUnconfirmed = error.mayBeIoError;
      this.#onCorruption?.(error, async () => attempt());
      throw error;
    }
  }

  get position(): BackendPosition {
    return this.#inner.position;
  }
  get durable(): BackendPosition {
    return this.#image.durable;
  }
  versionAt(key: BinaryKey, atRevision: Revision): Version | undefined {
    return this.#read(() => this.#inner.versionAt(key, atRevision));
  }
  nextChange(key: BinaryKey, after: Revision): Revision | undefined {
    return this.#read(() => this.#inner.nextChange(key, after));
  }
  latestMetadata(key: BinaryKey): KeyMetadata | undefined {
    return this.#read(() => {
      const version = this.#inner.latestMetadata(key);
      // The real store does not read the value.
      return version && { ...version, value: undefined };
    });
  }
  scan(span: KeySpan, options: ScanOptions): Version[] {
    return this.#read(() => this.#inner.scan(span, options));
  }
  scanPart(span: KeySpan, options: ScanPartOptions): ScanPart {
    return this.#read(() => this.#inner.scanPart(span, options));
  }
  count(span: KeySpan, atRevision: Revision, limit: number): { count: number; next: BinaryKey | undefined } {
    return this.#read(() => this.#inner.count(span, atRevision, limit));
  }
  history(after: { revision: Revision; sub: number }, limit: number, bytes: number): Version[] {
    return this.#read(() => this.#inner.history(after, limit, bytes));
  }
  latestSizes(span: KeySpan): SizesPart {
    return this.#read(() => this.#inner.latestSizes(span));
  }

  olderSizes(from: VersionReference): VersionSize[] {
    return this.#read(() => this.#inner.olderSizes(from));
  }

  keysOfLease(lease: LeaseId, after: BinaryKey | undefined, limit: number): BinaryKey[] {
    return this.#read(() => this.#inner.keysOfLease(lease, after, limit));
  }
  meta(bucket: string, after: BinaryKey | undefined, limit: number): { key: BinaryKey; value: Uint8Array }[] {
    return this.#read(() => {
      requireIntactMeta(this.#image, [bucket]);
      return this.#inner.meta(bucket, after, limit);
    });
  }

  write(memtable: SealedMemtable): Promise<void> {
    const written = this.#writes.then(() => this.#write(memtable));
    this.#writes = written.catch(() => {});
    return written;
  }

  async #write(memtable: SealedMemtable): Promise<void> {
    await this.#delay("write");
    this.#checkDisk();
    const bytes = memtable.versions.reduce(
      (sum, { key, value }) => sum + key.length + (value?.length ?? 0),
      pageBytes,
    );
    if (!this.hasSpace(bytes)) throw new BackendIoError("store", "the disk is full", true);
    await this.#inner.write(memtable);
    this.#image.written.push({ memtable });
  }

  async sync(): Promise<void> {
    await this.#writes;
    const { length } = this.#image.written;
    const { position } = this.#inner;
    await this.#delay("sync");
    if (this.#image.durableCount >= length) return;
    this.#image.durableCount = length;
    this.#image.durable = position;
  }

  async compact(
    revision: Revision,
    signal?: { readonly aborted: boolean },
    pace?: CompactionPace,
  ): Promise<CompactionProgress> {
    this.#checkDisk();
    const progress = await this.#inner.compact(revision, signal, pace);
    if (!signal?.aborted && !this.#closed) this.#image.written.push({ compact: revision });
    return progress;
  }

  async defragment(): Promise<void> {
    await this.#delay("write");
    await this.#inner.defragment();
  }
  sizes(): { totalBytes: number; inUseBytes: number } {
    return this.#inner.sizes();
  }
  async close(): Promise<void> {
    this.#closed = true;
    this.#image.isClosed = true;
    this.#image.durableCount = this.#image.written.length;
    await this.#inner.close();
  }
}
