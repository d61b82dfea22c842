/** Divides `--memory-limit` among the caches, queues and buffers of a member. */
import { MiB } from "../lib/scales.ts";
import type { Settings } from "./config.ts";

/** The smallest limit that has memory for the code of a JIT compiler. */
const compileBytesMin = 96 * MiB;
/** Memory that no budget controls: the runtime, the backend's thread and short-lived garbage. */
const runtimeBytesMin = 52 * MiB;
const limitBytesMin = 64 * MiB;
/** Caches and queues share this fraction of the limit, which the long-lived state of clients leaves free. */
const sharedFraction = 1 / 4;
/**
 * A write is held in this many forms at once: request, entry, WAL frame, peer messages, overlay and flush.
 */
const copiesPerWrite = 8;
/** Holds what 100 HTTP/2 connections may send before flow control reaches them. */
const requestBytesMin = 14 * MiB;
/** What etcd needs besides a response, which it holds twice: decoded and encoded. */
const etcdBaseBytes = 32 * MiB;
/** A buffered key takes about 200 bytes, and several times that until its garbage is collected. */
const limitBytesPerImportKey = 2048;

/** Sizes are in bytes. */
export interface MemoryBudget {
  /** The limit from which the others are derived. */
  readonly limitBytes: number;
  /** Applied changes that are not in the backend yet. At the limit, writes wait. */
  readonly overlayBytes: number;
  /** Rows of recently read ranges. */
  readonly rowCacheBytes: number;
  /** Frequently read values. */
  readonly hotCacheBytes: number;
  /** The page caches of SQLite's reader and writer. */
  readonly readerCacheBytes: number;
  readonly writerCacheBytes: number;
  /** The number of keys that an import sorts at once. With fewer, it rewrites the index more often. */
  readonly importKeysMax: number;
  /** Applied Raft entries kept for lagging followers, which are otherwise served from the WAL. */
  readonly raftLogBytes: number;
  /** Proposals of this member that are not applied yet. It also scales the queues between members. */
  readonly proposalBytes: number;
  /** The requests of client connections with an identity. */
  readonly requestBytes: number;
  /** Everything that client and metrics connections without an identity hold. */
  readonly anonymousBytes: number;
  /**
   * Responses that clients have not read: in total, and per connection. At the limit, reads and watchers
   * wait.
   */
  readonly responseBytes: number;
  readonly connectionResponseBytes: number;
  /**
   * One response that must be built in memory. A larger one fails, and would not fit into the same memory
   * with etcd either.
   */
  readonly heldResponseBytes: number;
  /** Leases, users, roles and permissions. At the limit, new ones are rejected. */
  readonly stateBytes: number;
  /** Anonymous memory above which garbage is collected earlier than the runtime would. */
  readonly collectAboveBytes: number;
  /** Whether there is memory for the code of a JIT compiler, which takes 20 MiB or more under load. */
  readonly mayCompile: boolean;
}

type MemorySettings = Pick<Settings, "memoryLimitBytes">;

/**
 * Derives every budget from `--memory-limit` or, if that is 0, from `systemBytes`: the cgroup's or host's
 * memory.
 */
export function memoryBudget(settings: MemorySettings, systemBytes: number): MemoryBudget {
  const limitBytes = settings.memoryLimitBytes || systemBytes;
  const usableBytes = Math.max(limitBytes, limitBytesMin);
  const sharedBytes = usableBytes * sharedFraction;
  const share = (divisor: number, bytesMax: number) => Math.min(Math.floor(sharedBytes / divisor), bytesMax);
  return {
    limitBytes,
    overlayBytes: share(16, 32 * MiB),
    rowCacheBytes: share(16, 256 * MiB),
    hotCacheBytes: share(64, 4 * MiB),
    readerCacheBytes: share(32, 8 * MiB),
    writerCacheBytes: share(32, 4 * MiB),
    importKeysMax: Math.min(Math.floor(usableBytes / limitBytesPerImportKey), 2 ** 18),
    raftLogBytes: share(32, 32 * MiB),
    proposalBytes: share(16, 32 * MiB),
    requestBytes: Math.max(requestBytesMin, share(3, 256 * MiB), share(8, sharedBytes)),
    anonymousBytes: share(16, 32 * MiB),
    responseBytes: share(8, 256 * MiB),
    connectionResponseBytes: share(16, 16 * MiB),
    heldResponseBytes: Math.floor((usableBytes - etcdBaseBytes) / 2),
    stateBytes: Math.floor(((usableBytes - etcdBaseBytes) * 3) / 8),
    collectAboveBytes: Math.floor((usableBytes * 5) / 8),
    mayCompile: limitBytes >= compileBytesMin,
  };
}

/**
 * Returns a function that gives the budget for the current `systemBytes`. It is cheap enough for every
 * request, and returns the same object until the limit changes.
 */
export function followMemoryBudget(settings: MemorySettings, systemBytes: () => number): () => MemoryBudget {
  let budget = memoryBudget(settings, systemBytes());
  if (settings.memoryLimitBytes > 0) return () => budget;

  return () => {
    const limitBytes = systemBytes();
    if (limitBytes !== budget.limitBytes) budget = memoryBudget(settings, limitBytes);
    return budget;
  };
}

/** Returns the smallest limit at which a member can process requests of `maxRequestBytes`. */
export function memoryLimitBytesMin(maxRequestBytes: number): number {
  return Math.max(limitBytesMin, runtimeBytesMin + copiesPerWrite * maxRequestBytes);
}

/** Formats a size in the syntax of `--memory-limit`, rounded up. */
export const formatMebibytes = (bytes: number): string => `${Math.ceil(bytes / MiB)}MiB`;
