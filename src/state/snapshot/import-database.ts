/**
 * Imports etcd's database file into an empty store, in batches. The store's applied index stays 0 until the
 * last batch is written.
 */

import { toBinaryKey } from "../../lib/binary-key.ts";
import { type RaftIndex, type Revision, type Term, termAfterJump } from "../../lib/ids.ts";
import type { Backend, MetaChange, SealedMemtable, Version } from "../../storage/backend/backend.ts";
import type { BucketRoot, DatabaseFile } from "../../storage/bbolt/database-file.ts";
import type { Row } from "../../storage/bbolt/database-source.ts";
import { readBuckets, readLeafPages, readLeaves } from "../../storage/bbolt/read-rows.ts";
import { isFirstRevision } from "../auth/auth-state.ts";
import { metaBucket } from "../membership/conf-state-row.ts";
import { keyBucket, plainBuckets } from "./etcd-buckets.ts";
import { checkStorageVersion, type FilePosition, isPositionKey, readPosition } from "./file-position.ts";
import { bumpedTo, checkPlainRow } from "./file-rows.ts";
import { versionOfRow } from "./history-rows.ts";
import { type LeaseTimesOption, valueInCopy } from "./lease-times.ts";

/** Approximate limits of one batch. Larger ones are no faster, and exceed the smallest memory limit. */
const batchBytes = 512 * 1024;
const batchRows = 20_000;
/** Batches that may be in flight to the backend while the next one is read. */
const batchesInFlight = 2;

export interface ImportOptions extends LeaseTimesOption {
  /** The applied index and term to give the store. Default: those of the file. */
  readonly index?: RaftIndex;
  readonly term?: Term;
  /** Buckets to skip. */
  readonly skipBuckets?: ReadonlySet<string>;
  /** Additional rows. They replace rows of the file with the same key. */
  readonly rows?: readonly MetaChange[];
  /**
   * Amount to add to the latest revision; all earlier revisions are then marked compacted. Unless `term` is
   * given, the applied term rises too. Default: 0, which does none of this.
   */
  readonly bumpRevision?: number;
  /** Returns the row to store in the place of one of the file's, in any bucket but that of the keys. */
  readonly mapRow?: (row: MetaChange) => MetaChange;
  /**
   * Called after each batch with the number of key versions read so far, and the size of their keys and
   * values.
   */
  readonly onProgress?: ((versions: number, bytes: number) => void) | undefined;
}

export interface Imported {
  readonly index: RaftIndex;
  readonly term: Term;
  /** The term in which the cluster continues: `term`, or after a bump one above what clients have seen. */
  readonly currentTerm: Term;
  readonly revision: Revision;
  readonly compactRevision: Revision;
  /** Number of key versions imported. */
  readonly versions: number;
  /** Buckets in the file that etcd 3.7 does not define. */
  readonly ignoredBuckets: readonly string[];
}

/**
 * Imports `file` into `backend`. Afterwards the store is complete and readable, but it is durable only after
 * `sync`. After an error the store is unusable.
 * @throws BboltCorruptError if the file is corrupt. Backend errors are passed through.
 */
export async function importDatabase(
  file: DatabaseFile,
  backend: Pick<Backend, "write">,
  options: ImportOptions = {},
): Promise<Imported> {
  const buckets = await readBuckets(file);
  const position = await readPosition(file, buckets.get(metaBucket));
  checkStorageVersion(file.path, position.storageVersion);
  const writer = new BatchWriter(backend, options.onProgress);
  for (const name of plainBuckets) {
    const root = buckets.get(name);
    if (root !== undefined && !options.skipBuckets?.has(name))
      await importRows(file, { name, root }, writer, options);
  }
  for (const row of options.rows ?? []) await writer.addRow(row);
  const keys = buckets.get(keyBucket);
  if (keys !== undefined) await importVersions(file, keys, writer);
  await file.finish();
  const { bumpRevision = 0 } = options;
  if (bumpRevision > 0) {
    // After a revision jump, the compact revision is far above the latest row.
    const revision = Math.max(
      writer.latestRevision,
      position.scheduledCompaction,
      position.finishedCompaction,
    );
    await writer.addVersion(bumpedTo((revision + bumpRevision) as Revision));
  }
  const { versions } = writer;
  const last = lastPosition(position, writer.latestRevision as Revision, options);
  await writer.finish(last);
  const known = new Set([keyBucket, ...plainBuckets]);
  return { ...last, versions, ignoredBuckets: [...buckets.keys()].filter((name) => !known.has(name)) };
}

/**
 * As in etcd, the revision of a file is that of its latest row, or the compact revision if that is higher. A
 * bumped revision counts as compacted.
 */
function lastPosition(position: FilePosition, latestRevision: Revision, options: ImportOptions) {
  const { scheduledCompaction, finishedCompaction } = position;
  const { bumpRevision = 0, index = position.index } = options;
  const compactRevision = Math.max(
    scheduledCompaction,
    finishedCompaction,
    bumpRevision > 0 ? latestRevision : 0,
  );
  const revision = Math.max(latestRevision, compactRevision, 1);
  const raisedTerm = bumpRevision > 0 ? termAfterJump(position.term, bumpRevision, revision) : undefined;
  const term = options.term ?? raisedTerm ?? position.term;
  return {
    index,
    term,
    currentTerm: raisedTerm ?? term,
    revision: revision as Revision,
    compactRevision: compactRevision as Revision,
  };
}

async function importRows(
  file: DatabaseFile,
  { name: bucket, root }: { readonly name: string; readonly root: BucketRoot },
  writer: BatchWriter,
  options: ImportOptions,
): Promise<void> {
  // A row that `options.rows` replaces may be invalid.
  const check = (page: number, row: Row) => {
    const key = toBinaryKey(row.key);
    const isReplaced = options.rows?.some((other) => other.bucket === bucket && other.key === key);
    if (!isReplaced) checkPlainRow(file, page, bucket, row);
  };

  for await (const { page, rows } of readLeaves(file, root)) {
    for (const { key, value, isBucket } of rows) {
      if (isBucket) file.fail(page, `unexpected nested bucket in bucket ${bucket}`);
      if (bucket === metaBucket && isPositionKey(key)) continue;
      check(page, { key, value });
      // Copy the value: a view would make an in-memory store retain the entire page.
      const change = { bucket, key: toBinaryKey(key), value: valueInCopy(bucket, value.slice(), options) };
      // A member that never imported a snapshot has no such row, and Hash must be equal on both.
      if (!isFirstRevision(change)) await writer.addRow(options.mapRow?.(change) ?? change);
    }
  }
}

async function importVersions(file: DatabaseFile, root: BucketRoot, writer: BatchWriter): Promise<void> {
  for await (const leaf of readLeafPages(file, root)) {
    for (let row = 0; row < leaf.count; row++) {
      const backpressure = writer.addVersion(versionOfRow(file, leaf, row));
      if (backpressure !== undefined) await backpressure;
    }
  }
}

/** Batches rows into memtables and writes them. */
class BatchWriter {
  readonly #backend: Pick<Backend, "write">;
  readonly #onProgress: ImportOptions["onProgress"];
  #writtenBytes = 0;
  #versions: Version[] = [];
  #meta: MetaChange[] = [];
  #bytes = 0;
  #inFlight: Promise<void>[] = [];
  /** Revision of the latest version added; 0 if there is none. */
  latestRevision = 0;
  versions = 0;

  constructor(backend: Pick<Backend, "write">, onProgress: ImportOptions["onProgress"]) {
    this.#backend = backend;
    this.#onProgress = onProgress;
  }

  async addRow(change: MetaChange): Promise<void> {
    this.#meta.push(change);
    if (this.#meta.length >= batchRows) await this.#write();
  }

  /** Returns a promise if the caller must wait. A revision is never split across batches. */
  addVersion(version: Version): Promise<void> | undefined {
    const full = this.#bytes >= batchBytes || this.#versions.length >= batchRows;
    const waiting = full && version.modRevision !== this.latestRevision ? this.#write() : undefined;
    this.#versions.push(version);
    this.#bytes += version.key.length + version.value.length;
    this.latestRevision = version.modRevision;
    this.versions++;
    return waiting;
  }

  /** Writes the remaining rows together with the final position. */
  async finish(last: {
    readonly index: RaftIndex;
    readonly term: Term;
    readonly revision: Revision;
    readonly compactRevision: Revision;
  }): Promise<void> {
    const { index, term, revision, compactRevision } = last;
    await this.#write({
      importContinues: false,
      appliedIndex: index,
      appliedTerm: term,
      revision,
      compactRevision,
    });
    await Promise.all(this.#inFlight);
  }

  async #write(
    position: Omit<SealedMemtable, "versions" | "meta" | "isImport"> = {
      importContinues: true,
      appliedIndex: 0 as RaftIndex,
      appliedTerm: 0 as Term,
      revision: Math.max(this.latestRevision, 1) as Revision,
      compactRevision: 0 as Revision,
    },
  ): Promise<void> {
    const written = this.#backend.write({
      versions: this.#versions,
      meta: this.#meta,
      ...position,
      isImport: true,
    });
    // The promise is awaited below or in `finish`. Avoid an unhandled rejection until then.
    written.catch(() => {});
    this.#inFlight.push(written);
    this.#writtenBytes += this.#bytes;
    this.#onProgress?.(this.versions, this.#writtenBytes);
    this.#versions = [];
    this.#meta = [];
    this.#bytes = 0;
    if (this.#inFlight.length > batchesInFlight) await this.#inFlight.shift();
  }
}
