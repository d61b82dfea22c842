/**
 * A log file that is rotated when it is full (`--enable-log-rotation`), with the same names and limits as in
 * etcd. The full file is renamed to `etcd-2006-01-02T15-04-05.000.log`, optionally compressed, and deleted
 * when it exceeds the count or age limit. Deletion and compression run in the background.
 *
 * A device without a real-time clock may boot in 1970 every time until its clock is synchronized, so the
 * timestamps in the names do not give the order of the files. Instead, each rotated file gets an mtime later
 * than that of all earlier ones.
 */

import { appendFileSync, createReadStream, type Stats } from "node:fs";
import { mkdir, open, readdir, rename, stat, unlink, utimes } from "node:fs/promises";
import { basename, dirname, extname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { dayMs } from "../../lib/scales.ts";
import { syncHandle } from "../disk/drive-cache.ts";
import { syncDir } from "../disk/sync-dir.ts";
import { zlib } from "../lazy-builtins.ts";
import { appendTo, type LogFile } from "./log-file.ts";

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

/** A larger gap between two consecutive files is treated as a clock change. */
const clockJumpMs = 365 * dayMs;
/**
 * Minimum difference between the mtimes of rotated files. Deno loses up to 1 ms of precision when it sets an
 * mtime.
 */
const changeStepMs = 2;
/** Rotated files also expire while nothing is logged. */
const expiryIntervalMs = 3_600_000;
const compressed = ".gz";
const unfinished = ".part";
/** As in etcd, a new log is readable only by its owner. */
const newFileMode = 0o600;
const lineFeed = 10;

interface RotatedFile {
  readonly path: string;
  /** The rotation time according to the file name. */
  readonly atMs: number;
  /** The mtime, which is later than that of every file rotated earlier. */
  readonly changedMs: number;
}

export class RotatingFile implements LogFile {
  readonly #path: string;
  readonly #rotation: LogRotation;
  readonly #wallMs: () => number;
  #sizeBytes = 0;
  /** Each new file gets the mode of its predecessor. */
  #mode = newFileMode;
  #mustRotate = false;
  /** `changedMs` of the most recently rotated file. */
  #changedMs = 0;
  /** Background deletion and compression of rotated files. Never rejects. */
  #cleanup: Promise<void> = Promise.resolve();
  #expiryTimer: ReturnType<typeof setInterval> | undefined;

  private constructor(path: string, rotation: LogRotation, wallMs: () => number) {
    this.#path = path;
    this.#rotation = rotation;
    this.#wallMs = wallMs;
  }

  /** Creates `path` and its directory if they are missing. Rejects with the system error. */
  static async open(
    path: string,
    rotation: LogRotation,
    wallMs: () => number,
    expiryMs = expiryIntervalMs,
  ): Promise<RotatingFile> {
    const file = new RotatingFile(path, rotation, wallMs);
    await mkdir(dirname(path), { recursive: true });
    await file.#write(Buffer.alloc(0));
    await file.#examine();

    // The directory may be writable but not listable. No files are deleted in that case either.
    const [latest] = await file.#rotatedFiles().catch(() => []);
    file.#changedMs = latest?.changedMs ?? 0;
    file.#scheduleCleanup();

    if (rotation.maxAgeDays > 0) file.#expiryTimer = setInterval(() => file.#scheduleCleanup(), expiryMs);
    file.#expiryTimer?.unref?.();
    return file;
  }

  async append(lines: Buffer): Promise<void> {
    // Another program, such as logrotate, may have emptied or replaced the file.
    if (this.#sizeBytes + lines.length > this.#rotation.maxBytes) await this.#examine();

    let rest = lines;
    while (rest.length > 0) {
      if (this.#mustRotate || this.#fittingBytes(rest) === 0) await this.#startNewFile();

      const part = rest.subarray(0, this.#fittingBytes(rest));
      await this.#write(part);
      rest = rest.subarray(part.length);
    }
  }

  /** The file may exceed its limit by these lines. */
  appendSync(lines: Buffer): void {
    appendFileSync(this.#path, lines, { mode: this.#mode });
  }

  rotate(): void {
    this.#mustRotate = true;
  }

  /** Resolves when the pending deletion and compression have finished. */
  async close(): Promise<void> {
    clearInterval(this.#expiryTimer);
    await this.#cleanup;
  }

  async #write(bytes: Buffer): Promise<void> {
    this.#sizeBytes += bytes.length;
    await appendTo(this.#path, bytes, this.#mode);
  }

  /** Reads the size and the mode of the current file. */
  async #examine(): Promise<void> {
    const found = await statIfExists(this.#path);
    this.#sizeBytes = found?.size ?? 0;
    if (found !== undefined) this.#mode = found.mode & 0o777;
  }

  /**
   * Returns the length of the leading lines that fit in the current file. A line is never split, so an empty
   * file accepts one of any length.
   */
  #fittingBytes(lines: Buffer): number {
    const freeBytes = Math.max(0, this.#rotation.maxBytes - this.#sizeBytes);
    if (lines.length <= freeBytes) return lines.length;

    const fittingBytes = lines.subarray(0, freeBytes).lastIndexOf(lineFeed) + 1;
    if (fittingBytes > 0 || this.#sizeBytes > 0) return fittingBytes;
    return lines.indexOf(lineFeed) + 1 || lines.length;
  }

  /** On failure, logging continues in the old file for another `maxBytes`. */
  async #startNewFile(): Promise<void> {
    this.#mustRotate = false;
    this.#sizeBytes = 0;
    const backup = await this.#renameAndCreate().catch(() => undefined);
    if (backup === undefined) return;

    this.#changedMs = Math.max(this.#wallMs(), this.#changedMs + changeStepMs);
    // If the file belongs to another user, it keeps the mtime of its last write, which is correct unless the
    // clock was wrong.
    await utimes(backup, this.#changedMs / 1000, this.#changedMs / 1000).catch(() => {});
    this.#scheduleCleanup();
  }

  /** Resolves to the new path of the old file. Rejects with the system error. */
  async #renameAndCreate(): Promise<string> {
    const backup = await this.#backupName();
    await rename(this.#path, backup);
    try {
      await this.#write(Buffer.alloc(0));
    } catch (error) {
      await rename(backup, this.#path);
      throw error;
    }
    return backup;
  }

  get #prefix(): string {
    return `${basename(this.#path, extname(this.#path))}-`;
  }

  async #backupName(): Promise<string> {
    for (let atMs = Math.floor(this.#wallMs()); ; atMs++) {
      const name = `${this.#prefix}${this.#format(atMs)}${extname(this.#path)}`;
      const path = join(dirname(this.#path), name);
      const existing = (await statIfExists(path)) ?? (await statIfExists(path + compressed));
      if (existing === undefined) return path;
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

    const { kept, expired } = await this.#classifyRotatedFiles();
    for (const path of expired) await unlink(path);
    if (!compress) return;

    // Compress last, because a full disk may have no space until old files are deleted.
    for (const path of kept) {
      if (!path.endsWith(compressed)) await gzip(path);
    }
  }

  /** Divides the paths of the rotated files by the limits on their number and age. */
  async #classifyRotatedFiles(): Promise<{ kept: string[]; expired: string[] }> {
    const files = await this.#rotatedFiles();
    const { maxAgeDays, maxBackups } = this.#rotation;
    const oldestMs = maxAgeDays > 0 ? this.#wallMs() - maxAgeDays * dayMs : Number.NEGATIVE_INFINITY;
    const kept: string[] = [];
    const expired: string[] = [];

    let rotatedMs = this.#wallMs();
    for (const [index, { path, atMs }] of files.entries()) {
      // Across a clock change, the older file is assigned the rotation time of the newer one.
      if (Math.abs(rotatedMs - atMs) < clockJumpMs) rotatedMs = atMs;

      const isSurplus = maxBackups > 0 && index >= maxBackups;
      if (isSurplus || rotatedMs < oldestMs) expired.push(path);
      else kept.push(path);
    }
    return { kept, expired };
  }

  /** Returns the rotated files, most recent first. */
  async #rotatedFiles(): Promise<RotatedFile[]> {
    const dir = dirname(this.#path);
    const files: RotatedFile[] = [];
    for (const name of await readdir(dir)) {
      const atMs = this.#timeOf(name);
      if (atMs === undefined) continue;

      const path = join(dir, name);
      const changedMs = (await statIfExists(path))?.mtimeMs;
      if (changedMs !== undefined) files.push({ path, atMs, changedMs });
    }
    return files.sort((a, b) => b.changedMs - a.changedMs || b.atMs - a.atMs);
  }
}

function statIfExists(path: string): Promise<Stats | undefined> {
  return stat(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
    return undefined;
  });
}

/**
 * Compresses a file. At every step, and after a power failure, a complete copy exists under one of its two
 * names.
 */
async function gzip(path: string): Promise<void> {
  const { mode, atime, mtime } = await stat(path);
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
