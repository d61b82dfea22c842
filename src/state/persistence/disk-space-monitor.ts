/**
 * Monitors free space on a member's data disks. A full disk makes the member read-only instead of crashing
 * it.
 *
 * Each disk has a reserve file that exists only to be released. When a write does not fit, the member
 * releases a step of it, retries the write, and continues to serve, as etcd does in its preallocated WAL. The
 * steps are small, because a growing file of another program takes whatever is free. They stop at the
 * reserve's *floor*.
 *
 * The disk is then *full*. Most of the floor is released, and the member rejects requests that add data,
 * which leaves the released space to deletions and compactions. The remainder allows a restart even if
 * another process has used up all free space. Writes are accepted again as soon as the floor can be reserved
 * with some space to spare. The rest of the reserve follows when it fits.
 *
 * An embedded store's reserve starts small and grows with the database, because its directory ends up in
 * container images and caches.
 */

import type { Clock, Timer } from "../../lib/clock.ts";
import type { DiskSpace } from "../../lib/disk.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import type { Logger } from "../../lib/logger.ts";
import { dayMs } from "../../lib/scales.ts";
import {
  floorBytes,
  isReserveComplete,
  neededToResume,
  neededToStart,
  previousSize,
  reserveForDatabase,
  reserveOfFile,
  restartBytes,
  resumeBytes,
  startBytes,
  stepBytes,
} from "./reserve-sizes.ts";

/** A disk that holds some of the member's data. */
export interface DataDisk {
  /** A directory on the disk, for log messages and metrics. */
  readonly dir: string;
  /** The size of the reserve, or its limit if it grows. */
  readonly reserveBytes: number;
  /** Resolves to undefined if the operating system does not report disk space. */
  space(): Promise<DiskSpace | undefined>;
  /** Like `space`, but blocks the thread. @throws the system's error. */
  spaceBlocking?(): DiskSpace | undefined;
  /** Attempts to write `bytes`, and returns the error if there is no space. `space` may not show a quota. */
  probe?(bytes: number): Error | undefined;
  /** Current size of the reserve file; undefined if it was never created. */
  reservedBytes(): Promise<number | undefined>;
  /**
   * Replaces the reserve file with one of `bytes`, which may be slow. Resolves to false if there is not
   * enough space.
   */
  createReserve(bytes: number, signal: { readonly aborted: boolean }): Promise<boolean>;
  /** Shrinks the reserve file to `toBytes`. */
  shrinkReserve(toBytes: number): Promise<void>;
}

export interface DiskSpaceListener {
  /** Called after each measurement of the free space. */
  onMeasured?(): void;
  /** Returns the part of the free space on the store's disk that new data may take. */
  spareBytes?(): number | undefined;
  /** Updates `spareBytes`, which otherwise changes only when the store is written. Never rejects. */
  measureSpare?(): Promise<void>;
  /** Returns the space that deleting every key would take, which `spareBytes` leaves free. */
  deletionBytes?(): number | undefined;
  /** Returns the size that the database will have with the changes that are still in memory. */
  databaseBytes?(): number;
  /** Called as soon as `isFull` is set, before the floor is released. */
  onFull?(): void;
  /** Frees disk space, and resolves to whether any was freed. Called repeatedly while a disk is full. */
  reclaim?(): Promise<boolean>;
}

/** Delays creating the reserve file, so that short-lived servers never allocate it. */
const firstPollDelayMs = 5_000;
const pollIntervalMs = 10_000;
/** This part of the reserve fits above its floor, in the WAL, in SQLite's WAL and in the database. */
const unmeasuredFraction = 1 / 16;
/**
 * The part of the reserve that counts towards the space for deleting every key. The rest of the floor covers
 * the writes that turn out larger than estimated.
 */
const deletionsFraction = 1 / 2;
const fullPollIntervalMs = 2_000;
/** Poll interval while space is being reclaimed, so that writes resume as soon as possible. */
const reclaimPollIntervalMs = 50;
/** Free space that the store leaves for the WAL. */
const walBytesMin = 256 * 1024;
/** Delay before a write to a full disk is retried. */
const retryMs = 1_000;
/** Disk space is low below 10% of the disk or 4 GiB, whichever is less. */
const lowFraction = 0.1;
const lowBytesMax = 4 * 1024 ** 3;

const noInodeText = "the file system has no free inode (see df -i), so delete files of any size";

interface MonitoredDisk {
  readonly disk: DataDisk;
  space: DiskSpace | undefined;
  /** The size of the complete reserve. It differs from the disk's only if the reserve grows. */
  reserveBytes: number;
  /** The size to which the reserve has failed to grow although the space was free; otherwise Infinity. */
  failedBytes: number;
  /** The size of the reserve file when it was last read; undefined if it was never created. */
  reservedBytes: number | undefined;
  warnedMs: number | undefined;
  /** Set to false if creating the reserve failed for a reason other than lack of space. */
  supportsReserve: boolean;
}

export class DiskSpaceMonitor {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #disks: readonly MonitoredDisk[];
  readonly #listeners: DiskSpaceListener[] = [];
  readonly #growsReserve: boolean;
  /** `#wantedBytes` at the last poll. Undefined before the first, and while a poll is due or running. */
  #polledWantedBytes: number | undefined;
  #isFull = false;
  #timer: Timer | undefined;
  /** Callbacks that wake the writers waiting to retry. */
  readonly #waits = new Set<() => void>();
  readonly #signal = { aborted: false };

  /**
   * The first of `disks` holds the store, and the last holds the WAL. With `growsReserve`, the reserves
   * follow the size of the database.
   */
  constructor(clock: Clock, logger: Logger, disks: readonly DataDisk[], { growsReserve = false } = {}) {
    this.#growsReserve = growsReserve;
    this.#clock = clock;
    this.#logger = logger;
    this.#disks = disks.map((disk) => ({
      disk,
      space: undefined,
      reserveBytes: disk.reserveBytes,
      failedBytes: Number.POSITIVE_INFINITY,
      reservedBytes: undefined,
      warnedMs: undefined,
      supportsReserve: true,
    }));
  }

  /** Adds a listener. The monitor is created before its listeners, because opening the store needs it. */
  subscribe(listener: DiskSpaceListener): void {
    this.#listeners.push(listener);
  }

  /** While true, requests that add data must be rejected. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /**
   * Whether a write has needed a part of the reserve, which has not been created again. The disk need not be
   * full yet.
   */
  get usesReserve(): boolean {
    return this.#disks.some(
      (each) => each.reservedBytes !== undefined && !isReserveComplete(each, each.reservedBytes),
    );
  }

  /**
   * The part of the reserve on the store's disk that has not been released yet, but would be for a deletion.
   */
  get releasableBytes(): number {
    const monitored = this.#disks[0];
    if (monitored === undefined) return 0;

    return Math.max(0, (monitored.reservedBytes ?? 0) - restartBytes(monitored));
  }

  /**
   * The part of the space for deleting every key that the reserve holds, and that new data may therefore
   * take.
   */
  get reservedForDeletionsBytes(): number {
    return Math.min(this.releasableBytes, this.#reservableForDeletionsBytes(this.#disks[0]));
  }

  #reservableForDeletionsBytes(monitored: MonitoredDisk | undefined): number {
    if (monitored === undefined || monitored !== this.#disks[0]) return 0;

    const deletionBytes = Math.max(0, ...this.#listeners.map((each) => each.deletionBytes?.() ?? 0));
    return Math.min(deletionBytes, monitored.reserveBytes * deletionsFraction);
  }

  /**
   * How much new data may be admitted on one measurement of the free space. If another process has filled the
   * disk since, the reserve has to take it. Undefined once the reserve has its full size.
   */
  get unmeasuredBytesMax(): number | undefined {
    const monitored = this.#disks[0];
    const isGrowing = monitored !== undefined && monitored.reserveBytes < monitored.disk.reserveBytes;
    return isGrowing ? monitored.reserveBytes * unmeasuredFraction : undefined;
  }

  /** Measures the free space of the store's disk, and blocks the thread. Infinity if it is unknown. */
  measureFreeBytes(): number {
    try {
      return this.#disks[0]?.disk.spaceBlocking?.()?.availableBytes ?? Number.POSITIVE_INFINITY;
    } catch {
      return Number.POSITIVE_INFINITY;
    }
  }

  /** Whether a write is waiting for disk space. */
  get isWaiting(): boolean {
    return this.#waits.size > 0;
  }

  /** The free space of each disk at the last poll. */
  get spaces(): readonly { readonly dir: string; readonly space: DiskSpace }[] {
    return this.#disks.flatMap(({ disk: { dir }, space }) => (space ? [{ dir, space }] : []));
  }

  /** The free space for the store and for the WAL at the last measurement; Infinity if it is unknown. */
  get freeBytes(): { readonly store: number; readonly wal: number } {
    const on = (index: number) => this.#disks.at(index)?.space?.availableBytes ?? Number.POSITIVE_INFINITY;
    return { store: on(0), wal: Math.min(on(-1), this.#spareBytes(this.#disks.at(-1))) };
  }

  #spareBytes(monitored: MonitoredDisk | undefined): number {
    const listeners = monitored === this.#disks[0] ? this.#listeners : [];
    return Math.min(...listeners.map((each) => each.spareBytes?.() ?? Number.POSITIVE_INFINITY));
  }

  /**
   * Checks the disks and releases their reserves if the store might otherwise fail to open. Then polls until
   * `stop` is called.
   */
  async start(): Promise<void> {
    if (this.#disks.length === 0) return;
    await this.measure();
    await this.#readReserves();
    if (this.#growsReserve) {
      for (const each of this.#disks)
        each.reserveBytes = reserveOfFile(each.reservedBytes, each.disk.reserveBytes);
    }

    for (const monitored of this.#disks) {
      const { space, reservedBytes } = monitored;
      const neededBytes = neededToStart(monitored, reservedBytes);
      const reason = shortageOf(monitored, space, neededBytes);
      if (reason === undefined) continue;

      const hasReleased = await this.#releaseStep(reason, neededBytes);
      const hasSpace = hasReleased && probe(monitored, space) === undefined;
      if (hasSpace) continue;

      await this.#becomeFull(reason);
      await this.#freeSpaceToStart();
      return;
    }
    this.#schedulePoll(firstPollDelayMs);
  }

  async #freeSpaceToStart(): Promise<void> {
    for (const monitored of this.#disks) {
      const space = await monitored.disk.space().catch(() => undefined);
      const isShort = shortageOf(monitored, space, startBytes) !== undefined;
      if (isShort) await this.#shrinkReserve(monitored, 0);
    }
  }

  /**
   * Call after a write has failed because the disk is full. Resolves when the write should be retried;
   * rejects with `error` if the server stops.
   */
  async whenFull(error: Error): Promise<void> {
    if (this.#signal.aborted) throw error;

    // A caller can retry at once in released space. On a full disk, it must wait for space to be freed.
    const mustWait = this.#isFull;
    if (mustWait) {
      await this.#wait();
    } else {
      const hasReleased = await this.#releaseStep(error.message);
      if (!hasReleased && !this.#isFull) await this.#becomeFull(error.message);
    }
    if (this.#signal.aborted) throw error;
  }

  /**
   * Resolves when writing `storeBytes` to the store would still leave space for the WAL; returns undefined if
   * the disk is not full. The store can wait because its changes are already in the WAL. A member that cannot
   * write its WAL cannot elect a leader, and then cannot serve reads either.
   */
  waitForWalHeadroom(storeBytes: number): Promise<void> | undefined {
    return this.#isFull ? this.#waitForSpace(storeBytes) : undefined;
  }

  async #waitForSpace(storeBytes: number): Promise<void> {
    while (this.#isFull) {
      const availableBytes = await this.#availableBytes();
      if (availableBytes >= storeBytes + walBytesMin) return;

      if (this.#signal.aborted) throw new Error("the disk is full");
      await this.#wait();
    }
  }

  #currentSpaces(): Promise<(DiskSpace | undefined)[]> {
    return Promise.all(this.#disks.map(({ disk }) => disk.space().catch(() => undefined)));
  }

  async #availableBytes(): Promise<number> {
    const spaces = await this.#currentSpaces();
    return Math.min(...spaces.map((space) => space?.availableBytes ?? Number.POSITIVE_INFINITY));
  }

  /** Stops polling and aborts all waits. */
  stop(): void {
    this.#signal.aborted = true;
    this.#timer?.cancel();
    for (const wake of [...this.#waits]) wake();
  }

  async #shrinkReserve(monitored: MonitoredDisk, toBytes: number): Promise<void> {
    const { disk } = monitored;
    await disk
      .shrinkReserve(toBytes)
      .catch((error: Error) => this.#warn("failed to release disk space reserve", disk, error));
    monitored.reservedBytes = await disk.reservedBytes();
  }

  get #dirs(): string[] {
    return this.#disks.map(({ disk }) => disk.dir);
  }

  #wait(): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        timer.cancel();
        this.#waits.delete(wake);
        resolve();
      };
      const timer = this.#clock.after(retryMs, wake);
      this.#waits.add(wake);
    });
  }

  /**
   * Releases a step of each reserve, of at least `bytesMin`. Resolves to false, and releases nothing, if one
   * would fall below its floor.
   */
  async #releaseStep(reason: string, bytesMin = 0): Promise<boolean> {
    const targets: [MonitoredDisk, number][] = [];
    for (const monitored of this.#disks) {
      const { disk } = monitored;
      const reserved = (await disk.reservedBytes()) ?? 0;
      const toBytes = reserved - Math.max(stepBytes(monitored), bytesMin);
      if (toBytes < floorBytes(monitored)) return false;
      targets.push([monitored, toBytes]);
    }
    if (targets.length === 0) return false;

    if (!this.usesReserve) {
      await this.#logShortage("disk has no free space; using the reserve", reason);
    }

    for (const [monitored, toBytes] of targets) {
      await this.#shrinkReserve(monitored, toBytes);
      // If the reserve cannot shrink, the caller would retry forever.
      if ((monitored.reservedBytes ?? 0) > toBytes) return false;
    }
    return true;
  }

  async #becomeFull(reason: string): Promise<void> {
    this.#isFull = true;
    for (const listener of this.#listeners) listener.onFull?.();

    await this.#logShortage("disk is full; rejecting requests that add data", reason);
    for (const monitored of this.#disks) await this.#shrinkReserve(monitored, restartBytes(monitored));
    this.#schedulePoll(reclaimPollIntervalMs);
  }

  /** A file system without a free inode returns the same error as one without a free block. */
  async #logShortage(message: string, reason: string): Promise<void> {
    const spaces = await this.#currentSpaces();
    const lacksInodes = spaces.some((space) => space?.lacksInodes);
    const error = lacksInodes ? `${reason}; ${noInodeText}` : reason;
    this.#logger.error(message, { error, dirs: this.#dirs });
  }

  /**
   * Call after entries were applied or written. Within one poll interval, a burst of writes could add more
   * than a small reserve covers.
   */
  pollIfOutgrown(): void {
    if (this.#polledWantedBytes === undefined) return;

    const isOutgrown = this.#wantedBytes(this.#disks[0]!) > this.#polledWantedBytes;
    if (!isOutgrown) return;

    this.#polledWantedBytes = undefined;
    this.#schedulePoll(0);
  }

  /** The size that the reserve should have. It stays as it is until the database is open. */
  #wantedBytes({ disk, reserveBytes }: MonitoredDisk): number {
    if (!this.#growsReserve) return reserveBytes;

    const databaseBytes = this.#listeners.findLast((each) => each.databaseBytes)?.databaseBytes?.();
    return databaseBytes === undefined ? reserveBytes : reserveForDatabase(databaseBytes, disk.reserveBytes);
  }

  #schedulePoll(delayMs = this.#isFull ? fullPollIntervalMs : pollIntervalMs): void {
    this.#timer?.cancel();
    if (this.#signal.aborted || this.#disks.length === 0) return;
    this.#timer = this.#clock.after(delayMs, () => {
      const wantedBytes = this.#wantedBytes(this.#disks[0]!);
      this.#polledWantedBytes = undefined;

      this.#poll().then(
        (reclaimed) => {
          this.#schedulePoll(reclaimed ? reclaimPollIntervalMs : undefined);
          this.#polledWantedBytes = wantedBytes;
          this.pollIfOutgrown();
        },
        (error: Error) => {
          this.#logger.warn("failed to reclaim disk space", { error: error.message });
          this.#schedulePoll();
        },
      );
    });
  }

  /** Resolves to true if space was reclaimed on a full disk. */
  async #poll(): Promise<boolean> {
    // The disk may become full during the awaits below.
    const wasFull = this.#isFull;

    // An idle member would otherwise never learn that the reserve fits again.
    const awaitsReserve = this.usesReserve && !wasFull;
    if (awaitsReserve) await Promise.all(this.#listeners.map((each) => each.measureSpare?.()));

    await this.measure();
    const hasSpace = await this.#createReserves();
    await this.#readReserves();
    if (!wasFull) return false;
    if (!hasSpace) return this.reclaim();

    this.#isFull = false;
    this.#logger.info("disk space recovered; accepting writes", { dirs: this.#dirs });
    return false;
  }

  /** Frees what the member does not need. Resolves to whether any space was freed. */
  async reclaim(): Promise<boolean> {
    const hasFreed = await Promise.all(this.#listeners.map((each) => each.reclaim?.()));
    return hasFreed.includes(true);
  }

  async #readReserves(): Promise<void> {
    for (const monitored of this.#disks) monitored.reservedBytes = await monitored.disk.reservedBytes();
  }

  /**
   * Creates as much of each reserve as fits. Resolves to false if a disk that needs one has no space for its
   * floor.
   */
  async #createReserves(): Promise<boolean> {
    for (const monitored of this.#disks) {
      if (!monitored.supportsReserve) continue;

      try {
        const hasSpace = await this.#createReserve(monitored);
        if (!hasSpace) return false;
      } catch (error) {
        // Continue without a reserve.
        monitored.supportsReserve = false;
        this.#warn("failed to reserve disk space", monitored.disk, error as Error);
      }
    }
    return true;
  }

  async #createReserve(monitored: MonitoredDisk): Promise<boolean> {
    const { disk, space } = monitored;
    const reserved = await disk.reservedBytes();
    const availableBytes = space?.availableBytes ?? Number.POSITIVE_INFINITY;
    const freeBytes = Math.min(availableBytes, this.#spareBytes(monitored));
    if (isReserveComplete(monitored, reserved)) {
      await this.#growReserve(monitored, freeBytes);
      return true;
    }

    // The file is replaced in any case. One that still has its floor keeps its size until it is complete.
    const hasFloor = reserved !== undefined && reserved >= floorBytes(monitored);
    if (!hasFloor) monitored.reserveBytes = this.#wantedBytes(monitored);
    monitored.failedBytes = Number.POSITIVE_INFINITY;

    const leftBytes = freeBytes + (reserved ?? 0) - monitored.reserveBytes;
    if (leftBytes >= monitored.reserveBytes) {
      // A quota may allow less than is free.
      const isCreated = await disk.createReserve(monitored.reserveBytes, this.#signal);
      if (isCreated) return true;
      if (this.isWaiting) return false;
    }

    // The disk has never had space for a reserve.
    if (reserved === undefined) return freeBytes >= Math.min(monitored.reserveBytes / 2, resumeBytes);
    if (hasFloor) return true;

    const spareWithFloorBytes = this.#spareBytes(monitored) + this.#reservableForDeletionsBytes(monitored);
    const hasSpace = Math.min(availableBytes, spareWithFloorBytes) >= neededToResume(monitored);

    // A write that still waits needs more than is free, and would make the disk full again at once.
    const mayResume = hasSpace && !this.isWaiting;
    return mayResume && disk.createReserve(floorBytes(monitored), this.#signal);
  }

  /** Enlarges a complete reserve towards the wanted size, as far as that leaves as much again free. */
  async #growReserve(monitored: MonitoredDisk, freeBytes: number): Promise<void> {
    const { disk, reserveBytes, failedBytes } = monitored;
    const fits = (bytes: number) => bytes < failedBytes && 2 * bytes <= freeBytes + reserveBytes;

    let bytes = this.#wantedBytes(monitored);
    while (bytes > reserveBytes && !fits(bytes)) bytes = previousSize(bytes);
    if (bytes <= reserveBytes) return;

    const isCreated = await disk.createReserve(bytes, this.#signal);
    if (!isCreated) {
      // A quota may allow less than is free, and each further attempt would use it up again.
      monitored.failedBytes = bytes;
      return;
    }

    monitored.reserveBytes = bytes;
    monitored.reservedBytes = bytes;
  }

  /** Describes the disks that had little space at the last measurement. */
  get lowSpace(): string | undefined {
    const low = this.#disks.filter(({ space }) => space && isLow(space));
    if (low.length === 0) return undefined;

    return low
      .map(({ disk, space }) => `the disk of ${disk.dir} has only ${humanBytes(shownBytes(space!))} free`)
      .join("; ");
  }

  /** Measures the free space now. Never rejects. */
  async measure(): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    for (const monitored of this.#disks) {
      const { disk } = monitored;
      monitored.space = await disk.space().catch(() => undefined);
      if (monitored.space === undefined || !isLow(monitored.space)) {
        monitored.warnedMs = undefined;
      } else if (monitored.warnedMs === undefined || nowMs - monitored.warnedMs >= dayMs) {
        monitored.warnedMs = nowMs;
        const availableBytes = shownBytes(monitored.space);
        this.#logger.warn("disk space is low", {
          dir: disk.dir,
          "available-bytes": availableBytes,
          available: humanBytes(availableBytes),
          size: humanBytes(monitored.space.totalBytes),
        });
      }
    }
    for (const listener of this.#listeners) listener.onMeasured?.();
  }

  #warn(message: string, { dir }: DataDisk, error: Error): void {
    this.#logger.warn(message, { dir, error: error.message });
  }
}

/** The free space as `df` shows it. A warning must come before other users' programs fail. */
export const shownBytes = (space: DiskSpace): number => space.unprivilegedBytes ?? space.availableBytes;

const isLow = (space: DiskSpace): boolean =>
  shownBytes(space) < Math.min(space.totalBytes * lowFraction, lowBytesMax);

/** Writes half of what a start releases, because the file system takes a part of that. */
function probe(monitored: MonitoredDisk, space: DiskSpace | undefined): Error | undefined {
  // The probe needs a new file, and most of a member's writes do not.
  if (space?.lacksInodes) return undefined;
  return monitored.disk.probe?.(Math.floor(restartBytes(monitored) / 2));
}

/** Describes why a start would lack space on `disk`; undefined if it would not. */
function shortageOf(
  monitored: MonitoredDisk,
  space: DiskSpace | undefined,
  neededBytes: number,
): string | undefined {
  if (space === undefined || space.availableBytes >= neededBytes) return probe(monitored, space)?.message;
  return `only ${humanBytes(space.availableBytes)} free in ${monitored.disk.dir}`;
}
