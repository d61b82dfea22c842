/** Test helpers for in-memory snapshot files. */

import { fromBinaryKey } from "../../../lib/binary-key.ts";
import { finish, isPause, type Pause } from "../../../lib/steps.ts";
import { FaultDisk } from "../../../lib/testing/fault-disk.ts";
import { MemoryBackend } from "../../../storage/backend/memory/memory-backend.ts";
import { DatabaseFile } from "../../../storage/bbolt/database-file.ts";
import { planDatabase } from "../../../storage/bbolt/plan-database.ts";
import { writeDatabase } from "../../../storage/bbolt/write-database.ts";
import type { DatabaseSnapshot } from "../database-snapshot.ts";
import type { LeaseTimesOption } from "../lease-times.ts";
import { PackedRows } from "../packed-rows.ts";
import { bucketsAt, copyPlainBuckets, type SnapshotBackend } from "../store-buckets.ts";

const path = "/snapshot.db";

/** Returns the backend's current contents as a database file. */
export function snapshotOf(backend: SnapshotBackend, options: LeaseTimesOption = {}): Uint8Array {
  return fileOf(backend, finish(copyPlainBuckets(backend, options)));
}

/**
 * Returns a database file in which `bucket` has only the given row, which need not be valid. The strings are
 * Latin-1.
 */
export function snapshotWithRow(bucket: string, key: string, value: string): Uint8Array {
  const rows = new PackedRows();
  rows.add(fromBinaryKey(key), fromBinaryKey(value));

  const backend = new MemoryBackend();
  return fileOf(backend, finish(copyPlainBuckets(backend)).set(bucket, rows));
}

function fileOf(backend: SnapshotBackend, copies: ReadonlyMap<string, PackedRows>): Uint8Array {
  const buckets = bucketsAt(backend, backend.position.revision, copies);
  const plan = finish(planDatabase(buckets));
  return joined([...writeDatabase(buckets, plan)], plan.bytes);
}

/** Reads all remaining chunks of an open snapshot. */
export function restOf(snapshot: DatabaseSnapshot): Uint8Array {
  return joined([...snapshot.chunks], snapshot.totalBytes);
}

function joined(chunks: readonly (Uint8Array | Pause)[], length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const chunk of chunks) {
    if (isPause(chunk)) continue;
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}

export async function openBytes(bytes: Uint8Array): Promise<DatabaseFile> {
  const disk = new FaultDisk();
  const file = await disk.open(path, "create");
  await file.write(bytes, 0);
  await file.close();
  return await DatabaseFile.open(disk, path);
}
