/**
 * Computes HashKV of an etcd database file without modifying it: a CRC-32C over the name of the "key" bucket
 * and its rows up to a revision.
 *
 * Versions superseded by a compaction are excluded even if their rows still exist. After a compaction, an
 * extra pass over the history finds the older versions that are still current.
 */
import { randomInt } from "node:crypto";
import { errors } from "../../codec/errors/table.ts";
import { decodeKeyValue } from "../../codec/key-value.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { crc32c } from "../../lib/crc32c.ts";
import type { Disk } from "../../lib/disk.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { metaBucket } from "../../state/membership/conf-state-row.ts";
import { keyBucket } from "../../state/snapshot/etcd-buckets.ts";
import { readPosition } from "../../state/snapshot/file-position.ts";
import { decodeRevisionKey, describeInvalidRevision } from "../../state/snapshot/revision-key.ts";
import { type BucketRoot, DatabaseFile } from "../../storage/bbolt/database-file.ts";
import { readBuckets, readLeaves } from "../../storage/bbolt/read-rows.ts";
import { LiveKeys } from "./live-keys.ts";

export interface HashKv {
  readonly hash: number;
  readonly hashRevision: number;
  /** -1 if there was no compaction. */
  readonly compactRevision: number;
}

/**
 * Hashes the history up to `revision`, where 0 means the latest.
 * @throws EtcdError `compacted` or `futureRev`, or an Error if the file is corrupt.
 */
export async function hashFile(disk: Disk, path: string, revision: number): Promise<HashKv> {
  const file = await DatabaseFile.open(disk, path);
  try {
    return await new FileHasher(file).run(revision);
  } finally {
    await file.close();
  }
}

interface HistoryRow {
  /** The row's zero-based position in the history. */
  readonly ordinal: number;
  readonly main: number;
  readonly isTombstone: boolean;
  readonly row: Uint8Array;
  readonly value: Uint8Array;
  readonly key: () => Uint8Array;
}

class FileHasher {
  readonly #file: DatabaseFile;
  #root: BucketRoot | undefined;
  #latestRevision = 1;
  #compactRevision = -1;

  constructor(file: DatabaseFile) {
    this.#file = file;
  }

  async run(requested: number): Promise<HashKv> {
    const buckets = await readBuckets(this.#file);
    this.#root = buckets.get(keyBucket);

    const position = await readPosition(this.#file, buckets.get(metaBucket));
    const compacted = Math.max(position.scheduledCompaction, position.finishedCompaction);
    if (compacted > 0) this.#compactRevision = compacted;

    for await (const { main } of this.#history()) this.#latestRevision = main;
    this.#latestRevision = Math.max(this.#latestRevision, this.#compactRevision);

    if (requested > 0 && requested < this.#compactRevision) throw errors.compacted();
    if (requested > this.#latestRevision) throw errors.futureRev();

    const hashRevision = requested === 0 ? this.#latestRevision : requested;
    const hash = await this.#hashUpTo(hashRevision);
    return { hash, hashRevision, compactRevision: this.#compactRevision };
  }

  async #hashUpTo(revision: number): Promise<number> {
    const kept = this.#compactRevision > 0 ? await this.#keptAt(revision) : undefined;

    let hash = crc32c(encodeUtf8(keyBucket));
    for await (const { ordinal, main, isTombstone, row, value } of this.#history()) {
      if (main > revision) break;

      const isSuperseded = main <= this.#compactRevision && kept !== undefined && !kept.has(ordinal);
      if (isSuperseded) continue;

      // Skip tombstones at the compact revision: older etcd versions remove them and newer ones do not.
      if (main === this.#compactRevision && isTombstone) continue;

      hash = crc32c(value, crc32c(row, hash));
    }
    return hash;
  }

  /**
   * Returns the ordinals of the rows up to the compact revision that are still current at `revision`. Returns
   * undefined if no key exists at `revision`, in which case etcd hashes all rows.
   */
  async #keptAt(revision: number): Promise<Set<number> | undefined> {
    const live = new LiveKeys([randomInt(2 ** 32), randomInt(2 ** 32)]);
    const latest = new Map<string, number>();
    for await (const { ordinal, main, isTombstone, key } of this.#history()) {
      if (main > revision) break;
      const bytes = key();
      live.set(bytes, !isTombstone);
      if (main <= this.#compactRevision && !isTombstone) latest.set(toBinaryKey(bytes), ordinal);
      else latest.delete(toBinaryKey(bytes));
    }
    return live.count === 0 ? undefined : new Set(latest.values());
  }

  async *#history(): AsyncGenerator<HistoryRow, void, undefined> {
    if (this.#root === undefined) return;
    let ordinal = 0;
    for await (const { page, rows } of readLeaves(this.#file, this.#root)) {
      for (const { key: row, value } of rows) {
        const revisionKey = decodeRevisionKey(row);
        if (revisionKey === undefined)
          this.#file.fail(
            page,
            describeInvalidRevision(row, "a row of bucket key has no revision for its key"),
          );
        const { main, sub, isTombstone } = revisionKey;
        const key = (): Uint8Array => {
          try {
            return decodeKeyValue(value).key;
          } catch {
            return this.#file.fail(page, `row ${main}_${sub} of bucket key cannot be read`);
          }
        };
        yield { ordinal: ordinal++, main, isTombstone, row, value, key };
      }
    }
  }
}
