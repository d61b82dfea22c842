/**
 * A log file that is rotated when it is full (`--enable-log-rotation`), with the same names and limits as in
 * etcd. The full file is renamed to `etcd-2006-01-02T15-04-05.000.log`, optionally compressed, and deleted
 * when it exceeds the count or age limit. Rotation is a few short synchronous calls; compression runs in the
 * background.
 *
 * A device without a real-time clock may boot in 1970 every time until its clock is synchronized, so the
 * timestamps in the names do not give the order of the files. Instead, each rotated file gets an mtime later
 * than that of all earlier ones.
 */
import {
  closeSync,
  createReadStream,
  existsSync,
  fstatSync,
  futimesSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  statSync,
} from "node:fs";
import { open, rename, unlink, utimes } from "node:fs/promises";
import { basename, dirname, extname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { syncHandle } from "../disk/drive-cache.ts";
import { syncDir } from "../disk/sync-dir.ts";
import { zlib } from "../lazy-builtins.ts";

export interface LogRotation {
  /** Maximum size of a file in bytes. */
  readonly maxBytes: number;
  /** Delete rotated files older than this many days; 0 keeps them all. */
  readonly maxAgeDays: number;
  /** Maximum number of rotated files to keep; 0 keeps them all. */
  readonly maxBackups: number;
  /** Whether file names use local time instead of UTC. */
  readonly localTime: boolean;
  readonly compress: boolean;
}

const dayMs = 24 * 60 * 60 * 1000;
/** A larger gap between two consecutive files is treated as a clock change. */
const clockJumpMs = 365 * dayMs;
/**
 * Minimum difference between the mtimes of rotated files. Deno loses up to 1 ms of precision when it sets an
 * mtime.
 */
const changeStepMs = 2;
/** Minimum interval between checks for whether the file was renamed or removed. */
const checkIntervalMs = 1_000;
/** Rotated files also expire while nothing is logged. */
const expiryIntervalMs = 3_600_000;
const compressed = ".gz";
const unfinished = ".part";
/** As in etcd, a new log is readable only by its owner. */
const newFileMode = 0o600;

interface RotatedFile {
  readonly path: string;
  /** The rotation time according to the file name. */
  readonly atMs: number;
  /** The mtime, which is later than that of every file rotated earlier. */
  readonly changedMs: number;
}

export class RotatingFile {
  fd: number;
  readonly #path: string;
  readonly #rotation: LogRotation;
  readonly #wallMs: () => number;
  #sizeBytes: number;
  #checkedMs: number;
  /** `changedMs` of the most recently rotated file. */
  #changedMs: number;
  /** Background deletion and compression of rotated files. Never rejects. */
  #cleanup: Promise<void> = Promise.resolve();
  readonly #expiryTimer: ReturnType<typeof setInterval> | undefined;

  /** Opens `path` for appending. Throws the system error. */
  constructor(path: string, rotation: LogRotation, wallMs: () => number, expiryMs = expiryIntervalMs) {
    this.#path = path;
    this.#rotation = rotation;
    this.#wallMs = wallMs;
    mkdirSync(dirname(path), { recursive: true });
    this.fd = openSync(path, "a", newFileMode);
    this.#sizeBytes = fstatSync(this.fd).size;
    this.#checkedMs = wallMs();
    this.#changedMs = this.#latestChangeMs();
    this.#scheduleCleanup();

    if (rotation.maxAgeDays > 0) this.#expiryTimer = setInterval(() => this.#scheduleCleanup(), expiryMs);
    this.#expiryTimer?.unref?.();
  }

  /**
   * Reopens the path if the file was removed or renamed, for example by logrotate. Must not be called during
   * a write.
   */
  follow(): void {
    const nowMs = this.#wallMs();
    if (Math.abs(nowMs - this.#checkedMs) < checkIntervalMs) return;
    this.#checkedMs = nowMs;
    let next: number;
    try {
      const named = statSync(this.#path, { throwIfNoEntry: false });
      const { ino, dev, mode } = fstatSync(this.fd);
      if (named?.ino === ino && named.dev === dev) return;
      next = openSync(this.#path, "a", mode & 0o777);
    } catch {
      // For example, the directory was removed.
      return;
    }
    closeSync(this.fd);
    this.fd = next;
    this.#sizeBytes = fstatSync(next).size;
  }

  /** Whether `bytes` more bytes fit in the current file. */
  fits(bytes: number): boolean {
    return this.#sizeBytes + bytes <= this.#rotation.maxBytes;
  }

  /** Like `fits`, but for a line, which is never split: an empty file accepts a line of any length. */
  fitsLine(bytes: number): boolean {
    return this.#sizeBytes === 0 || this.fits(bytes);
  }

  /** Accounts for bytes that are about to be written. */
  grow(bytes: number): void {
    this.#sizeBytes += bytes;
  }

  /** Starts a new file. On failure, logging continues in the old file for another `maxBytes`. */
  rotate(): void {
    const backup = this.#backupName();
    let next: number;
    try {
      next = this.#renameAndReopen(backup);
    } catch {
      this.#sizeBytes = 0;
      return;
    }
    this.#markAsLatest();
    closeSync(this.fd);
    this.fd = next;
    this.#sizeBytes = fstatSync(next).size;
    this.#scheduleCleanup();
  }

  /** Returns the mtime of the most recently rotated file, or 0. */
  #latestChangeMs(): number {
    try {
      return this.#rotatedFiles()[0]?.changedMs ?? 0;
    } catch {
      // The directory may be writable but not listable. No files are deleted in that case either.
      return 0;
    }
  }

  #markAsLatest(): void {
    this.#changedMs = Math.max(this.#wallMs(), this.#changedMs + changeStepMs);
    try {
      futimesSync(this.fd, this.#changedMs / 1000, this.#changedMs / 1000);
    } catch {
      // The file belongs to another user. It keeps the mtime of its last write, which is correct unless the
      // clock was wrong.
    }
  }

  /** Renames the current file to `backup` and opens a new one. Throws the system error. */
  #renameAndReopen(backup: string): number {
    const { mode } = statSync(this.#path, { throwIfNoEntry: false }) ?? { mode: newFileMode };
    let isMoved = true;
    try {
      renameSync(this.#path, backup);
    } catch {
      // The file was removed externally, so there is nothing to keep.
      isMoved = false;
    }
    try {
      return openSync(this.#path, "a", mode & 0o777);
    } catch (error) {
      if (isMoved) renameSync(backup, this.#path);
      throw error;
    }
  }

  /** Resolves when the pending deletion and compression have finished. */
  cleanupDone(): Promise<void> {
    return this.#cleanup;
  }

  close(): void {
    clearInterval(this.#expiryTimer);
    closeSync(this.fd);
  }

  get #prefix(): string {
    return `${basename(this.#path, extname(this.#path))}-`;
  }

  #backupName(): string {
    for (let atMs = Math.floor(this.#wallMs()); ; atMs++) {
      const name = `${this.#prefix}${this.#format(atMs)}${extname(this.#path)}`;
      const path = join(dirname(this.#path), name);
      if (!existsSync(path) && !existsSync(path + compressed)) return path;
    }
  }

  #offsetMs(atMs: number): number {
    return this.#rotation.localTime ? -new Date(atMs).getTimezoneOffset() * 60_000 : 0;
  }

  #format(atMs: number): string {
    return new Date(atMs + this.#offsetMs(atMs)).toISOString().replaceAll(":", "-").replace("Z", "");
  }

  /**
   * Parses the rotation time from a file name. Returns undefined if the file is not a rotated file of this
   * log.
   */
  #timeOf(name: string): number | undefined {
    const extension = extname(this.#path);
    const plain = name.endsWith(compressed) ? name.slice(0, -compressed.length) : name;
    if (!plain.startsWith(this.#prefix) || !plain.endsWith(extension)) return undefined;
    const text = plain.slice(this.#prefix.length, plain.length - extension.length);
    const match = /^(\d{4}-\d\d-\d\d)T(\d\d)-(\d\d)-(\d\d\.\d{3})$/.exec(text);
    if (!match) return undefined;
    const nameMs = Date.parse(`${match[1]}T${match[2]}:${match[3]}:${match[4]}Z`);
    return Number.isNaN(nameMs) ? undefined : nameMs - this.#offsetMs(nameMs);
  }

  #scheduleCleanup(): void {
    this.#cleanup = this.#cleanup.then(() => this.#cleanUp()).catch(() => {});
  }

  async #cleanUp(): Promise<void> {
    const { maxAgeDays, maxBackups, compress } = this.#rotation;
    if (maxAgeDays === 0 && maxBackups === 0 && !compress) return;

    const { kept, expired } = this.#classifyRotatedFiles();
    for (const path of expired) await unlink(path);
    if (!compress) return;

    // Compress last, because a full disk may have no space until old files are deleted.
    for (const path of kept) {
      if (!path.endsWith(compressed)) await gzip(path);
    }
  }

  /** Divides the paths of the rotated files by the limits on their number and age. */
  #classifyRotatedFiles(): { kept: string[]; expired: string[] } {
    const { maxAgeDays, maxBackups } = this.#rotation;
    const oldestMs = maxAgeDays > 0 ? this.#wallMs() - maxAgeDays * dayMs : Number.NEGATIVE_INFINITY;
    const kept: string[] = [];
    const expired: string[] = [];

    let rotatedMs = this.#wallMs();
    for (const [index, { path, atMs }] of this.#rotatedFiles().entries()) {
      // Across a clock change, the older file is assigned the rotation time of the newer one.
      if (Math.abs(rotatedMs - atMs) < clockJumpMs) rotatedMs = atMs;

      const isSurplus = maxBackups > 0 && index >= maxBackups;
      if (isSurplus || rotatedMs < oldestMs) expired.push(path);
      else kept.push(path);
    }
    return { kept, expired };
  }

  /** Returns the rotated files, most recent first. */
  #rotatedFiles(): RotatedFile[] {
    const dir = dirname(this.#path);
    const files: RotatedFile[] = [];
    for (const name of readdirSync(dir)) {
      const atMs = this.#timeOf(name);
      if (atMs === undefined) continue;

      const path = join(dir, name);
      const changedMs = statSync(path, { throwIfNoEntry: false })?.mtimeMs;
      if (changedMs !== undefined) files.push({ path, atMs, changedMs });
    }
    return files.sort((a, b) => b.changedMs - a.changedMs || b.atMs - a.atMs);
  }
}

/**
 * Compresses a file. At every step, and after a power failure, a complete copy exists under one of its two
 * names.
 */
async function gzip(path: string): Promise<void> {
  const { mode, atime, mtime } = statSync(path);
  const part = path + compressed + unfinished;
  const file = await open(part, "w", mode & 0o777);
  try {
    await pipeline(createReadStream(path), zlib().createGzip(), async (chunks: AsyncIterable<Uint8Array>) => {
      for await (const chunk of chunks) await file.writeFile(chunk);
    });
    await utimes(part, atime, mtime);
    await syncHandle(file);
  } finally {
    await file.close();
  }

  await rename(part, path + compressed);
  await syncDir(dirname(path));
  await unlink(path);
}
