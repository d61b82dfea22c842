/**
 * Computes HashKV of an etcd database file without modifying it: a CRC-32C over the name of the "key" bucket
 * and its rows up to a revision.
 *
 * Versions superseded by a compaction are excluded even if their rows still exist. After a compaction, an
 * extra pass over the history finds the older versions that are still current.
 */
import { errors } from "../../codec/errors/table.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { crc32c, crc32cOfView } from "../../lib/crc32c.ts";
import type { Disk } from "../../lib/disk.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { metaBucket } from "../../state/membership/conf-state-row.ts";
import { keyBucket } from "../../state/snapshot/etcd-buckets.ts";
import { readPosition } from "../../state/snapshot/file-position.ts";
import { keyValueOfRow, revisionOfRow } from "../../state/snapshot/history-rows.ts";
import { type BucketRoot, DatabaseFile } from "../../storage/bbolt/database-file.ts";
import type { NodePage } from "../../storage/bbolt/node-page.ts";
import { readBuckets, readLeafPages } from "../../storage/bbolt/read-rows.ts";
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

    const hash = await this.#hashUpTo(requested === 0 ? Number.POSITIVE_INFINITY : requested);
    const latestRevision = Math.max(this.#latestRevision, this.#compactRevision);
    if (requested > 0 && requested < this.#compactRevision) throw errors.compacted();
    if (requested > latestRevision) throw errors.futureRev();

    const hashRevision = requested === 0 ? latestRevision : requested;
    return { hash, hashRevision, compactRevision: this.#compactRevision };
  }

  /** Reads the history to its end, and so finds the latest revision too. */
  async #hashUpTo(revision: number): Promise<number> {
    const kept = this.#compactRevision > 0 ? await this.#keptAt(revision) : undefined;

    let hash = crc32c(encodeUtf8(keyBucket));
    let ordinal = 0;
    for await (const leaf of this.#leaves()) {
      const view = leaf.view();
      for (let row = 0; row < leaf.count; row++, ordinal++) {
        const { main, isTombstone } = revisionOfRow(this.#file, leaf, row);
        this.#latestRevision = main;

        const isSuperseded = main <= this.#compactRevision && kept !== undefined && !kept.has(ordinal);
        // Older etcd versions remove the tombstones at the compact revision, and newer ones do not.
        const isOptional = main === this.#compactRevision && isTombstone;
        if (main > revision || isSuperseded || isOptional) continue;

        hash = crc32cOfView(view, leaf.keyAt(row), leaf.valueEnd(row), hash);
      }
    }
    return hash;
  }

  /**
   * Returns the positions in the history of the rows up to the compact revision that are still current at
   * `revision`. Returns undefined if no key exists at `revision`, in which case etcd hashes all rows.
   */
  async #keptAt(revision: number): Promise<Set<number> | undefined> {
    const live = new LiveKeys();
    const latest = new Map<string, number>();
    let ordinal = 0;
    for await (const leaf of this.#leaves()) {
      for (let row = 0; row < leaf.count; row++, ordinal++) {
        const { main, isTombstone } = revisionOfRow(this.#file, leaf, row);
        if (main > revision) break;

        const { key } = keyValueOfRow(this.#file, leaf, row);
        live.set(key, !isTombstone);
        if (main <= this.#compactRevision && !isTombstone) latest.set(toBinaryKey(key), ordinal);
        else latest.delete(toBinaryKey(key));
      }
    }
    return live.count === 0 ? undefined : new Set(latest.values());
  }

  #leaves(): AsyncIterable<NodePage> | Iterable<NodePage> {
    return this.#root === undefined ? [] : readLeafPages(this.#file, this.#root);
  }
}
