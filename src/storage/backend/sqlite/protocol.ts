/** Messages between the main thread and the writer thread. Replies arrive in request order. */
import type { SqliteDriverName } from "../../../runtime/sqlite/sqlite.ts";
import type { BackendSizes, CheckResult, HistoryContent } from "../backend.ts";
import type { CheckReason } from "./check/check-control.ts";
import type { Failure } from "./format/failures.ts";
import type { State } from "./format/state.ts";
import type { RowId } from "./format/verify-row.ts";
import type { PrefetchResult } from "./read/read-ahead.ts";
import type { CompactRequest } from "./write/compactor.ts";
import type { WriterOptions, WriterSizes } from "./write/options.ts";

/** The first message. It is sent again, with `checkMemory`, if the reply is `CheckDue`. */
export interface WorkerStart {
  readonly file: string;
  readonly driver: SqliteDriverName | undefined;
  readonly options: WriterOptions;
  /** Whether to check the entire store first. */
  readonly isSuspect?: boolean;
  /** The result of `currentBootOf`. */
  readonly boot: string;
  /** @see SqliteBackendOptions.checksAfterReboot */
  readonly checksAfterReboot?: boolean | undefined;
  /** @see CheckControl.memory */
  readonly checkMemory?: SharedArrayBuffer;
  /** @see suspendWriteBack */
  readonly suspensions?: SharedArrayBuffer;
  /** @see WalActivity.memory */
  readonly walActivity?: SharedArrayBuffer;
}

/** The reply to a `WorkerStart` whose store must be checked first. Nothing has been changed or left open. */
export interface CheckDue {
  readonly checkReason: CheckReason;
}

/** Checks the store that the worker has open, between two requests. The reply has the result in `check`. */
export interface CheckRequest {
  readonly kind: "check";
  /** @see CheckControl.memory */
  readonly memory: SharedArrayBuffer;
}

/** Loads a part of the open database file into the kernel's page cache. */
export interface WarmRequest {
  readonly kind: "warm";
  readonly position: number;
  readonly bytes: number;
}

/** The only message to a worker that opens no store. The reply is a `CheckResult`. */
export interface ClosedCheckRequest {
  readonly kind: "check closed";
  readonly file: string;
  readonly driver: SqliteDriverName;
  /** @see CheckControl.memory */
  readonly memory: SharedArrayBuffer;
}

export type Request =
  | { readonly kind: "write"; readonly buffer: ArrayBufferLike }
  | ({ readonly kind: "compact" } & CompactRequest)
  /** Passing `memory` starts a new scan. */
  | { readonly kind: "keys"; readonly memory: SharedArrayBuffer | undefined; readonly budgetMs: number }
  /** Prefetches the rows of `log` after `seq`. */
  | {
      readonly kind: "prefetch";
      readonly seq: number;
      readonly content: HistoryContent;
      readonly budgetMs: number;
    }
  | { readonly kind: "defragment"; readonly budgetMs: number; readonly erases: boolean }
  /** Rebuilds the row that a CorruptRowError names, if that is possible. */
  | { readonly kind: "rebuild"; readonly row: RowId }
  | { readonly kind: "checkpoint" }
  | { readonly kind: "renew" }
  | { readonly kind: "sync" }
  /** Precedes "close". The reply's `done` is false if the writer has failed earlier. */
  | { readonly kind: "seal" }
  | { readonly kind: "close" };

/** Writes the memtable in a shared buffer. `buffer` is sent only if it replaces the one in `slot`. */
export interface SharedWrite {
  readonly kind: "shared write";
  readonly slot: number;
  readonly buffer: SharedArrayBuffer | undefined;
}

/** Makes the worker forget the shared buffers, and free its cache and its garbage. It has no reply. */
export interface ReleaseMemory {
  readonly kind: "release memory";
  /** The sizes that apply from now on. */
  readonly sizes: WriterSizes;
}

/** The writer's status, sent with every successful reply. */
export interface WriterStatus {
  readonly state: State;
  readonly durable: State;
  readonly sizes: BackendSizes;
  /** The number of corrupt rows that were rebuilt since the store was opened. */
  readonly rebuiltRows: number;
  /** How long the last memtable waited for its write-back. */
  readonly writeBackMs: number;
  /** @see Backend.commitWaitMs */
  readonly commitWaitMs: number;
}

/** Sent between replies when a reader starts or stops blocking checkpoints. */
export interface CheckpointNotice {
  readonly isCheckpointBlocked: boolean;
}

/** Sent once, when the writer has stopped all writes. It precedes the reply to a request that caused this. */
export interface FailureNotice {
  readonly fatal: Failure;
}

export type Reply =
  | {
      readonly ok: true;
      readonly status: WriterStatus;
      readonly removed: number;
      /** Number of keys scanned. */
      readonly scanned: number;
      /** The rows prefetched; undefined at the end of `log`. */
      readonly prefetched?: PrefetchResult | undefined;
      /** In the reply to `WarmRequest`: the bytes read, which is 0 at the end of the file. */
      readonly warmedBytes?: number;
      readonly done: boolean;
      /** In the reply to `WorkerStart` or `CheckRequest`: the result, if the entire store was checked. */
      readonly check?: CheckResult | undefined;
    }
  | { readonly ok: false; readonly failure: Failure };
