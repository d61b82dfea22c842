/**
 * The free disk space that a copy of a database needs, whether it comes from a leader, a backup, a repair or
 * etcd.
 */

import { isNoSpaceError } from "../../lib/disk.ts";
import { type Backend, headroomBytesMin } from "./backend.ts";
import { isStoreFull } from "./errors.ts";

/** Space that a copy leaves for the WAL and SQLite's own files. */
const spareBytes = 1024 * 1024;

/** The space to create a database of `bytes`. */
export const spaceForCopy = (bytes: number): number => Math.ceil(bytes) + spareBytes;

/** The space to create it and then accept writes, if the data that it replaces stays on the disk. */
export const spaceToRun = (bytes: number): number => spaceForCopy(bytes) + headroomBytesMin;

/**
 * The space for a copy, and for deleting its keys. The old files stay, and without the latter, the member
 * would accept no more writes after its repair.
 */
export function bytesForRepair(backend: Pick<Backend, "sizes">): number {
  const { inUseBytes, deletionBytes = 0 } = backend.sizes();
  return inUseBytes + deletionBytes;
}

/** A copy that has not fitted is attempted again as soon as this many times the space is free. */
export const retryFactor = 1.1;

/** Whether the backend or a system call has found the disk full. */
export const isOutOfSpace = (error: unknown): boolean => isStoreFull(error) || isNoSpaceError(error);

/** The options with which a backend is opened while it is being built. */
export interface CopyLimits {
  /** Keeps the free space inside the files from filling the disk. */
  readonly quotaBytes: number;
  /** The free disk space that the copy must leave. */
  readonly keptBytes: number;
}
