/** `<data-dir>/processes`, through which the users of an embedded store find each other. It holds no data. */
import {
  accessSync,
  constants,
  existsSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { Config } from "../../config/config.ts";
import { names } from "../../datadir/layout.ts";
import { messageOf } from "../../lib/caught.ts";
import { type Logger, silentLogger } from "../../lib/logger.ts";
import { makeUnsyncedDir } from "../../runtime/files/dir-owner.ts";
import { isMissing } from "../../runtime/files/exists.ts";

/** Written by a holder when it has the directory's lock, and removed before it releases that. */
export interface HolderRecord {
  /** @see ProcessesDir.identity. A copy of the directory has the record of the original. */
  readonly identity: string;
  /** The tag of the holder's owner. */
  readonly owner?: string | undefined;
  /** Where the holder accepts guests. */
  readonly address?: string | undefined;
  /** Set instead of `address`: why it accepts none. */
  readonly obstacle?: string | undefined;
}

export class ProcessesDir {
  readonly path: string;
  readonly recordPath: string;
  /** Its device and inode numbers. The open lock files in the directory keep them from being reused. */
  readonly identity: string;

  private constructor(path: string) {
    this.path = path;
    this.recordPath = join(path, "holder");
    this.identity = identityOf(path);
  }

  /**
   * Creates the directory if necessary. Resolves with undefined for a store in memory, and on failure. The
   * member then starts without guests, and reports what is wrong with its data directory.
   */
  static async open(config: Config, logger: Logger): Promise<ProcessesDir | undefined> {
    if (config.storageBackend === "memory") return undefined;

    const { dataDir } = config;
    const path = join(dataDir, names.processes);
    try {
      if (!existsSync(path)) {
        const { ensureDataDir } = await import("../server-code.ts");
        // The member warns about a directory that exists.
        await ensureDataDir(config, existsSync(dataDir) ? silentLogger : logger);
        makeUnsyncedDir(path);
      }
      return new ProcessesDir(path);
    } catch (error) {
      warnUnshared(logger, error);
      return undefined;
    }
  }

  /** Creates nothing. Returns undefined if the directory is missing or cannot be reached. */
  static find(dataDir: string): ProcessesDir | undefined {
    const path = join(dataDir, names.processes);
    return existsSync(path) ? new ProcessesDir(path) : undefined;
  }

  /** Whether the directory was moved, deleted or replaced. Any other failure is the disk's. */
  get isReplaced(): boolean {
    try {
      return identityOf(this.path) !== this.identity;
    } catch (error) {
      return isMissing(error);
    }
  }

  /** Returns undefined if there is none, or if it is incomplete or unreadable. */
  readRecord(): HolderRecord | undefined {
    try {
      return JSON.parse(readFileSync(this.recordPath, "utf8")) ?? undefined;
    } catch {
      return undefined;
    }
  }

  /** Shows that the holder is still at work on its start. Does nothing on failure. */
  touchRecord(): void {
    try {
      utimesSync(this.recordPath, new Date(), new Date());
    } catch {
      // The other processes then keep their time limit.
    }
  }

  /** The time since the record was written or touched. Infinity if that is unknown. */
  get recordAgeMs(): number {
    try {
      return Math.abs(Date.now() - statSync(this.recordPath).mtimeMs);
    } catch {
      return Number.POSITIVE_INFINITY;
    }
  }

  /** Whether the record belongs to another user. */
  get isRecordForeign(): boolean {
    try {
      accessSync(this.recordPath, constants.R_OK);
      return false;
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === "EACCES";
    }
  }

  /** The caller must hold the directory's lock. @throws the system's error. */
  writeRecord(record: Omit<HolderRecord, "identity">): void {
    this.removeRecord();
    const text = JSON.stringify({ identity: this.identity, ...record });
    writeFileSync(this.recordPath, text, { flag: "wx", mode: 0o600 });
  }

  /** The caller must hold the directory's lock. @throws the system's error. */
  removeRecord(): void {
    if (!this.isReplaced) rmSync(this.recordPath, { force: true });
  }
}

function identityOf(path: string): string {
  const { dev, ino } = statSync(path, { bigint: true });
  if (ino === 0n) throw new Error(`the file system of ${path} has no inode numbers`);
  return `${dev}:${ino}`;
}

export function warnUnshared(logger: Logger, error: unknown): void {
  logger.at("datadir").warn("other processes cannot share this store", { error: messageOf(error) });
}
