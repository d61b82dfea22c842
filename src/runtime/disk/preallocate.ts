/**
 * Creates a file that actually occupies disk space. A file of zeros may occupy none (holes, compression), and
 * large writes wear out flash.
 *
 * On Linux, fallocate reserves blocks without writing them; ext4, xfs, btrfs and tmpfs support it. Elsewhere
 * the file is filled with random bytes at a throttled rate, because these writes delay fsyncs of other files
 * on the same disk.
 */
import { randomFillSync } from "node:crypto";
import type { FileHandle } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { openLibc } from "../libc.ts";
import { open } from "./claimed-files.ts";
import { syncData, syncHandle } from "./drive-cache.ts";

const chunkBytes = 1024 * 1024;
/** The pause after each chunk, as a multiple of the time it took to write. */
const pauseFactor = 2;

/**
 * Creates or replaces `path` with `bytes` allocated bytes and syncs it. Stops early if `signal` is aborted.
 * Rejects with `node:fs` errors such as ENOSPC, which may leave a partial file.
 */
export async function preallocate(
  path: string,
  bytes: number,
  signal: { readonly aborted: boolean },
): Promise<void> {
  const file = await open(path, "w", 0o600);
  try {
    // fallocate's errno is unavailable. If one byte fits, a later failure means that the rest does not, and
    // writing it would only fill the disk or the quota.
    const canAllocate = await allocate(file.fd, 1);
    if (canAllocate) {
      const hasSpace = await allocate(file.fd, bytes);
      if (!hasSpace) throw Object.assign(new Error(`cannot allocate ${path}`), { code: "ENOSPC" });
    } else {
      await fill(file, bytes, signal);
    }
    await syncHandle(file);
  } finally {
    await file.close();
  }
}

/** Returns false if fallocate is unsupported or the disk is full. */
async function allocate(fd: number, bytes: number): Promise<boolean> {
  if (process.platform !== "linux") return false;
  const libc = await openLibc({
    fallocate: { parameters: ["i32", "i32", "u64", "u64"], result: "i32" },
  }).catch(() => undefined);
  return libc?.fallocate(fd, 0, 0, bytes) === 0;
}

async function fill(file: FileHandle, bytes: number, signal: { readonly aborted: boolean }): Promise<void> {
  const chunk = new Uint8Array(Math.min(chunkBytes, bytes));
  for (let at = 0; at < bytes && !signal.aborted; at += chunk.length) {
    const startMs = performance.now();
    randomFillSync(chunk);
    await file.write(chunk, 0, Math.min(chunk.length, bytes - at), at);
    await syncData(file.fd);
    await sleep((performance.now() - startMs) * pauseFactor);
  }
}
