/**
 * Stores the incoming snapshots that cannot be imported from a stream as `<index>.snap.db`, etcd's file name.
 * A file is named `<index>.<n>.part` until it is complete and verified.
 *
 * Nothing is fsynced. A file exists only for the seconds it takes to load a store from it, and after a crash
 * the leader sends another. On a shared disk, syncing it would needlessly delay WAL syncs.
 */

import { dirname } from "node:path";
import type { Clock } from "../../lib/clock.ts";
import type { Disk, DiskFile } from "../../lib/disk.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { exponentialBounds, type Histogram, type Metrics } from "../../lib/metrics.ts";
import { requireFreeSpace } from "../../runtime/disk/disk-space.ts";
import { spaceForCopy } from "../../storage/backend/space.ts";
import { BlockChecksums } from "../../storage/bbolt/block-checksums.ts";
import { DatabaseFile } from "../../storage/bbolt/database-file.ts";

export interface SnapshotDirOptions {
  readonly disk: Disk;
  readonly dir: string;
  readonly clock: Clock;
  readonly metrics: Metrics;
  /** Rejects if the file is not a valid database. Called before the file is renamed. */
  readonly verify?: (path: string) => Promise<void>;
}

export class SnapshotDir {
  readonly #options: SnapshotDirOptions;
  readonly #savedSeconds: Histogram;
  #count = 0;

  private constructor(options: SnapshotDirOptions) {
    this.#options = options;
    const { metrics } = options;
    // This histogram stays empty, because the files are never synced.
    metrics.histogram(
      "etcd_snap_db_fsync_duration_seconds",
      "The latency distributions of fsyncing .snap.db file",
      exponentialBounds(0.001, 2, 14),
    );
    this.#savedSeconds = metrics.histogram(
      "etcd_snap_db_save_total_duration_seconds",
      "The total latency distributions of v3 snapshot save",
      exponentialBounds(0.1, 2, 10),
    );
  }

  /** Removes files left by a crash, which are never used again. The directory need not exist. */
  static async open(options: SnapshotDirOptions): Promise<SnapshotDir> {
    const { disk, dir } = options;
    const entries = await disk.list(dir).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "ENOENT") throw error;
      return [];
    });

    const names = entries.filter((name) => /^[0-9a-f]{16}\.(\d+\.part|snap\.db)$/.test(name));
    for (const name of names) await disk.remove(`${dir}/${name}`);
    return new SnapshotDir(options);
  }

  /** The path of the complete snapshot at `index`. */
  pathOf(index: RaftIndex): string {
    return `${this.#options.dir}/${index.toString(16).padStart(16, "0")}.snap.db`;
  }

  /** Creates an empty file for the snapshot at `index`, and the directory if needed. */
  async create(index: RaftIndex): Promise<SnapshotFile> {
    const { disk, dir, clock, verify = (path) => isDatabase(disk, path) } = this.#options;
    await disk.makeDir(dir);

    const startMs = clock.monotonicMs();
    const finalPath = this.pathOf(index);
    const part = finalPath.replace(/snap\.db$/, `${this.#count++}.part`);
    return new SnapshotFile(disk, await disk.open(part, "create"), part, async () => {
      await verify(part);
      await disk.rename(part, finalPath);
      this.#savedSeconds.observe((clock.monotonicMs() - startMs) / 1000);
      return finalPath;
    });
  }
}

async function isDatabase(disk: Disk, path: string): Promise<void> {
  await (await DatabaseFile.open(disk, path)).close();
}

/** A partially or completely received snapshot. */
export class SnapshotFile {
  readonly #disk: Disk;
  readonly #file: DiskFile;
  readonly #finish: () => Promise<string>;
  readonly #checksums = new BlockChecksums();
  #path: string;
  #size = 0;
  #isOpen = true;

  constructor(disk: Disk, file: DiskFile, path: string, finish: () => Promise<string>) {
    this.#disk = disk;
    this.#file = file;
    this.#path = path;
    this.#finish = finish;
  }

  /** Resolves when the next chunk may be written. Rejects with ENOSPC before it takes the WAL's space. */
  async write(chunk: Uint8Array): Promise<void> {
    const at = this.#size;
    this.#size += chunk.length;
    this.#checksums.add(chunk);
    await requireFreeSpace(dirname(this.#path), spaceForCopy(chunk.length));
    await this.#file.write(chunk, at);
  }

  /** Verifies the complete file and renames it to its final name. */
  async commit(): Promise<void> {
    await this.#close();
    this.#path = await this.#finish();
  }

  /** Opens the committed file. */
  openDatabase(): Promise<DatabaseFile> {
    return DatabaseFile.open(this.#disk, this.#path, this.#checksums);
  }

  /** Removes the file, complete or not. */
  async remove(): Promise<void> {
    await this.#close();
    // Another snapshot with the same index may already have removed this path.
    await this.#disk.remove(this.#path).catch(() => {});
  }

  async #close(): Promise<void> {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    await this.#file.close();
  }
}
