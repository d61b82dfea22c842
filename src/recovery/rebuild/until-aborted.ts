/** Ends the reads and writes of a rebuild when a shutdown is requested. */

import type { Disk } from "../../lib/disk.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { aroundReads } from "./around-reads.ts";
import { overriding } from "./overriding.ts";

/**
 * Returns a view of `disk` whose reads reject with the signal's reason once it has aborted. Writes continue,
 * so that an installation which has begun completes.
 */
export function readingUntil(signal: AbortSignal | undefined, disk: Disk): Disk {
  if (signal === undefined) return disk;

  return aroundReads(disk, async (read) => {
    signal.throwIfAborted();
    return read();
  });
}

/**
 * Closes a new database when `signal` aborts, which ends its writes, its compaction and its defragmentation.
 * The `close` of the result waits for that.
 */
export function closingAt(signal: AbortSignal | undefined, backend: Backend): Backend {
  if (signal === undefined) return backend;

  let closed: Promise<void> | undefined;
  const close = () => {
    signal.removeEventListener("abort", onAbort);
    closed ??= backend.close();
    return closed;
  };
  const onAbort = () => void close().catch(() => {});

  signal.addEventListener("abort", onAbort);
  if (signal.aborted) onAbort();
  return overriding(backend, { close });
}
