/**
 * Snapshots from other members as files: `<index>.snap.db`, as etcd names them. A file has that name only when all of it
 * is there and checked; until then it is `<index>.<n>.part`.
 *
 * Nothing here is synced. A file lives for the seconds in which a store is filled from it, and after a crash the leader
 * sends another; while on a disk that others share, bringing it there would hold up the log's syncs for nothing.
 */
import { DatabaseFile } from "../../bbolt/database-file.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Disk, DiskFile } from "../../lib/disk.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { exponentialBounds, type Histogram, type Metrics } from "../../lib/metrics.ts";

export interface SnapshotDirOptions {
  readonly disk: Disk;
  readonly dir: string;
  readonly clock: Clock;
  readonly metrics: Metrics;
  /** Rejects if a file cannot be a database. The file does not have its name yet. */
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

  /** Makes the folder if it is not there, and removes what a crash left in it: nobody makes anything of it any more. */
  static async open(options: SnapshotDirOptions): Promise<SnapshotDir> {
    const { disk, dir } = options;
    await disk.makeDir(dir);
    const names = (await disk.list(dir)).filter((name) => /^[0-9a-f]{16}\.(\d+\.part|snap\.db)$/.test(name));
    for (const name of names) await disk.remove(`${dir}/${name}`);
    return new SnapshotDir(options);
  }

  /** Where the snapshot of this index is, once it has come. */
  pathOf(index: RaftIndex): string {
    return `${this.#options.dir}/${index.toString(16).padStart(16, "0")}.snap.db`;
  }

  /** An empty file for the snapshot of this index. */
  async create(index: RaftIndex): Promise<SnapshotFile> {
    const { disk, clock, verify = (path) => isDatabase(disk, path) } = this.#options;
    const startMs = clock.monotonicMs();
    const whole = this.pathOf(index);
    const part = whole.replace(/snap\.db$/, `${this.#count++}.part`);
    return new SnapshotFile(disk, await disk.open(part, "create"), part, async () => {
      await verify(part);
      await disk.rename(part, whole);
      this.#savedSeconds.observe((clock.monotonicMs() - startMs) / 1000);
      return whole;
    });
  }
}

async function isDatabase(disk: Disk, path: string): Promise<void> {
  await (await DatabaseFile.open(disk, path)).close();
}

/** A snapshot that is coming in, or has come. */
export class SnapshotFile {
  readonly #disk: Disk;
  readonly #file: DiskFile;
  readonly #finish: () => Promise<string>;
  #path: string;
  #size = 0;
  #isOpen = true;

  constructor(disk: Disk, file: DiskFile, path: string, finish: () => Promise<string>) {
    this.#disk = disk;
    this.#file = file;
    this.#path = path;
    this.#finish = finish;
  }

  /** Resolves when the next chunk is welcome. */
  async write(chunk: Uint8Array): Promise<void> {
    const at = this.#size;
    this.#size += chunk.length;
    await this.#file.write(chunk, at);
  }

  /** All of it is there: checks it and gives it its name. */
  async commit(): Promise<void> {
    await this.#close();
    this.#path = await this.#finish();
  }

  /** What came, once it is committed. */
  openDatabase(): Promise<DatabaseFile> {
    return DatabaseFile.open(this.#disk, this.#path);
  }

  /** Nobody needs it any more, whether it is whole or not. */
  async remove(): Promise<void> {
    await this.#close();
    // Another snapshot of the same index may have had this name, and be gone with it.
    await this.#disk.remove(this.#path).catch(() => {});
  }

  async #close(): Promise<void> {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    await this.#file.close();
  }
}
