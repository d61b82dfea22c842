/** Computes the values that `etcdutl snapshot status` reports for a database file. */
import { randomInt } from "node:crypto";
import { decodeKeyValue } from "../../codec/key-value.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { crc32c } from "../../lib/crc32c.ts";
import type { Disk } from "../../lib/disk.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { metaBucket } from "../../state/membership/conf-state-row.ts";
import { keyBucket, positionKeys } from "../../state/snapshot/etcd-buckets.ts";
import { decodeRevisionKey, describeInvalidRevision } from "../../state/snapshot/revision-key.ts";
import { checkFile } from "../../storage/bbolt/check-file.ts";
import { type BucketRoot, DatabaseFile } from "../../storage/bbolt/database-file.ts";
import { readBuckets, readLeaves } from "../../storage/bbolt/read-rows.ts";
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
    const { problems, count } = await checkFile(file);
    if (count > 0) {
      throw new Error(`snapshot file integrity check failed. ${count} errors found.\n${problems.join("\n")}`);
    }
    return await new StatusReader(file).read();
  } finally {
    await file.close();
  }
}

class StatusReader {
  readonly #file: DatabaseFile;
  readonly #live = new LiveKeys([randomInt(2 ** 32), randomInt(2 ** 32)]);
  #hash = 0;
  #revision = 0;
  #version = "";

  constructor(file: DatabaseFile) {
    this.#file = file;
  }

  async read(): Promise<SnapshotStatus> {
    for (const [name, root] of await readBuckets(this.#file)) await this.#readBucket(name, root);
    return {
      hash: this.#hash,
      revision: this.#revision,
      totalKey: this.#live.count,
      totalSize: this.#file.bytes,
      version: this.#version,
    };
  }

  async #readBucket(name: string, root: BucketRoot): Promise<void> {
    this.#hash = crc32c(encodeUtf8(name), this.#hash);
    for await (const { page, rows } of readLeaves(this.#file, root)) {
      for (const { key, value, isBucket } of rows) {
        this.#hash = crc32c(key, this.#hash);
        if (isBucket) continue;
        this.#hash = crc32c(value, this.#hash);
        if (name === keyBucket) this.#readVersion(page, key, value);
        else if (name === metaBucket && toBinaryKey(key) === positionKeys.storageVersion) {
          this.#version = toBinaryKey(value);
        }
      }
    }
  }

  #readVersion(page: number, key: Uint8Array, value: Uint8Array): void {
    const revisionKey = decodeRevisionKey(key);
    if (revisionKey === undefined)
      this.#file.fail(page, describeInvalidRevision(key, "a row of bucket key has no revision for its key"));
    this.#revision = revisionKey.main;
    try {
      this.#live.set(decodeKeyValue(value).key, !revisionKey.isTombstone);
    } catch {
      this.#file.fail(page, `row ${revisionKey.main}_${revisionKey.sub} of bucket key cannot be read`);
    }
  }
}
