/** Computes the values that `etcdutl snapshot status` reports for a database file. */
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import { crc32c, crc32cOfView } from "../../lib/crc32c.ts";
import type { Disk } from "../../lib/disk.ts";
import { metaBucket } from "../../state/membership/conf-state-row.ts";
import { keyBucket, positionKeys } from "../../state/snapshot/etcd-buckets.ts";
import { keyValueOfRow, revisionOfRow } from "../../state/snapshot/history-rows.ts";
import { checkFile } from "../../storage/bbolt/check-file.ts";
import { DatabaseFile } from "../../storage/bbolt/database-file.ts";
import type { NodePage } from "../../storage/bbolt/node-page.ts";
import { readBuckets } from "../../storage/bbolt/read-rows.ts";
import { LiveKeys } from "./live-keys.ts";

export interface SnapshotStatus {
  /** CRC-32C over all bucket names, keys and values. */
  readonly hash: number;
  /** The revision of the last row. */
  readonly revision: number;
  /** The number of keys that exist at that revision. */
  readonly totalKey: number;
  /** Database size in bytes. */
  readonly totalSize: number;
  /** The storage version; empty before etcd 3.6. */
  readonly version: string;
}

/** @throws Error if the file fails its integrity check. */
export async function readStatus(disk: Disk, path: string): Promise<SnapshotStatus> {
  const file = await DatabaseFile.open(disk, path);
  try {
    const reader = new StatusReader(file);
    const { problems, count } = await checkFile(file, (leaf, buckets) => {
      if (buckets.length === 1) reader.add(buckets[0]!, leaf);
    });
    if (count > 0) {
      throw new Error(`snapshot file integrity check failed. ${count} errors found.\n${problems.join("\n")}`);
    }

    // This rejects a row outside the buckets.
    await readBuckets(file);
    return reader.result();
  } finally {
    await file.close();
  }
}

class StatusReader {
  readonly #file: DatabaseFile;
  readonly #live = new LiveKeys();
  #bucket: string | undefined;
  #hash = 0;
  #revision = 0;
  #version = "";
  /** The first invalid row. The integrity check continues after it, because its problems take precedence. */
  #failure: unknown;

  constructor(file: DatabaseFile) {
    this.#file = file;
  }

  /** Takes the leaves of all buckets, in order. */
  add(bucket: string, leaf: NodePage): void {
    if (bucket !== this.#bucket) this.#hash = crc32c(fromBinaryKey(bucket), this.#hash);
    this.#bucket = bucket;

    try {
      if (this.#failure === undefined) this.#readRows(bucket, leaf);
    } catch (error) {
      this.#failure = error;
    }
  }

  /** @throws BboltCorruptError if a row was invalid. */
  result(): SnapshotStatus {
    if (this.#failure !== undefined) throw this.#failure;
    return {
      hash: this.#hash,
      revision: this.#revision,
      totalKey: this.#live.count,
      totalSize: this.#file.bytes,
      version: this.#version,
    };
  }

  #readRows(bucket: string, leaf: NodePage): void {
    const view = leaf.view();
    for (let row = 0; row < leaf.count; row++) {
      const isBucket = leaf.isBucket(row);
      const end = isBucket ? leaf.keyEnd(row) : leaf.valueEnd(row);
      this.#hash = crc32cOfView(view, leaf.keyAt(row), end, this.#hash);
      if (isBucket) continue;

      if (bucket === keyBucket) this.#readVersion(leaf, row);
      else if (bucket === metaBucket && toBinaryKey(leaf.key(row)) === positionKeys.storageVersion) {
        this.#version = toBinaryKey(leaf.value(row));
      }
    }
  }

  #readVersion(leaf: NodePage, row: number): void {
    const { main, isTombstone } = revisionOfRow(this.#file, leaf, row);
    this.#revision = main;
    this.#live.set(keyValueOfRow(this.#file, leaf, row).key, !isTombstone);
  }
}
