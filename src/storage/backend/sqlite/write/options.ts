/** The settings of the writer. */
import type { WriteBack } from "../../../../runtime/disk/write-back.ts";
import type { ConnectionOptions } from "../format/connection.ts";

export interface WriterOptions extends ConnectionOptions {
  /** WAL size that triggers a checkpoint. */
  readonly walBytesMax: number;
  /** @see SqliteBackendOptions.quotaBytes */
  readonly quotaBytes?: number | undefined;
  /** @see SqliteBackendOptions.backlogBytes */
  readonly backlogBytes?: number | undefined;
  /** @see SqliteBackendOptions.keptBytes */
  readonly keptBytes?: number | undefined;
  /** The boot to record in the seal. Default: the seal keeps the one that it has. */
  readonly boot?: string | undefined;
  /** Number of keys that an import buffers before flushing. */
  readonly importKeysMax?: number | undefined;
  /** The memory of the main thread's `ReadEpoch`. Not needed if reads run in the writer's thread. */
  readonly readEpoch?: SharedArrayBuffer;
  /** Paces what the syncs write. Default: each sync queues all of its data at once. */
  readonly writeBack?: WriteBack | undefined;
  /** Receives an estimate of the garbage that a large memtable leaves, while it is written. */
  readonly onGarbage?: (bytes: number) => void;
}

/** The options that follow the memory limit. */
export type WriterSizes = Pick<WriterOptions, "cacheBytes" | "backlogBytes">;
