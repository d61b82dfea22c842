/**
 * The rule for heavy work: it grows only while the member's memory, plus what is reserved, stays below a
 * ceiling. See DESIGN.md.
 */

import { type ByteLimit, currentBytes } from "../../lib/byte-limit.ts";
import type { Clock } from "../../lib/clock.ts";
import { MiB } from "../../lib/scales.ts";
import type { MemoryGauge } from "../../runtime/memory/memory-pressure.ts";
import { RecentMinimum } from "./recent-minimum.ts";

/** The margin above the ceiling holds a few of the largest values and their copies, whatever the limit. */
const marginBytesMin = 10 * MiB;
/** In a cluster, it also holds the entries that peers send without asking, and their copies. */
const peersBytes = 6 * MiB;
/** A large read does not know the size of its next step, and so leaves at least this much of the limit. */
const readMarginBytesMin = 12 * MiB;
const aloneBytesMax = 4 * MiB;

// Fractions of the limit.

/** The rest is for garbage, small requests and the kernel. */
const ceilingFraction = 7 / 8;
/**
 * Small growth may pass the ceiling by this much, so that a large read that has stopped there blocks none.
 */
const smallMarginFraction = 1 / 32;
/** This far above the ceiling, waiting work must give its memory back. */
const criticalMarginFraction = 1 / 16;
/** Below this, the largest response still fits beside all that is running. */
const spareFraction = 1 / 2;
/** What is assumed to be in use besides heavy work, without a measurement. */
const unmeasuredFraction = 1 / 4;
/** The size of a large deletion overstates what its write takes, so the writer's share is limited to this. */
const writerFractionMax = 1 / 16;
/** What heavy work may add to state that is close to the ceiling. */
const roomFractionMin = 1 / 8;

/** The kernel charges a cgroup for its own memory too, and so kills a process before it has the whole. */
const usableSystemFraction = 31 / 32;
const releaseIntervalMsMin = 1_000;
/** Memory counts as state only if no measurement of this long was lower. A read that stalls fails sooner. */
const stateWindowMs = 5_000;

export interface MemorySettings {
  readonly limitBytes: ByteLimit;
  /** What the cgroup or the host has. It can be far more than `limitBytes`. */
  readonly systemBytes: ByteLimit;
  /** Without it, estimates decide. */
  readonly gauge?: MemoryGauge | undefined;
}

/** The member whose memory it is. */
export interface MemoryOwner {
  /** The size of the applied changes that the backend lacks. */
  unwrittenBytes(): number;
  hasPeers(): boolean;
  /** Whether it holds more leases, users and roles than it would admit, as under a lowered limit. */
  exceedsStateLimit(): boolean;
  /** Writes those changes, and frees what the member keeps only for speed. */
  releaseCaches(): void;
  /** @see StoreWriter.postpone */
  postponeWriter(msMax: number): () => void;
}

export interface Growth {
  /** What the work is about to allocate. */
  readonly bytes: number;
  readonly isSmall: boolean;
  /** What the work holds already, and what all other work holds. A measurement replaces both estimates. */
  readonly ownBytes: number;
  readonly othersBytes: number;
}

const usualCeilingOf = (limitBytes: number, hasPeers: boolean): number =>
  Math.min(limitBytes * ceilingFraction, limitBytes - marginBytesMin - (hasPeers ? peersBytes : 0));

/** For apply, which cannot wait: whether the measured memory leaves `bytes` below the ceiling. */
export function hasRoomNow({ gauge, limitBytes }: MemorySettings, bytes: number): boolean {
  return gauge === undefined || gauge.usedBytes() + bytes <= usualCeilingOf(currentBytes(limitBytes), true);
}

type CeilingClock = Pick<Clock, "monotonicMs" | "nextIteration">;

export class MemoryCeiling {
  /** What admitted work may still allocate without asking. */
  reservedBytes = 0;
  readonly #settings: MemorySettings;
  readonly #clock: CeilingClock;
  readonly #owner: MemoryOwner;
  #releasedMs = Number.NEGATIVE_INFINITY;
  /** The memory without heavy work, as of the last `measureState`, or any lower use since. */
  #stateBytes = 0;
  readonly #lowestUse = new RecentMinimum(stateWindowMs);

  constructor(settings: MemorySettings, clock: CeilingClock, owner: MemoryOwner) {
    this.#settings = settings;
    this.#clock = clock;
    this.#owner = owner;
  }

  get limitBytes(): number {
    return currentBytes(this.#settings.limitBytes);
  }

  get stateBytes(): number {
    return this.#stateBytes;
  }

  /** Whether the member's state alone exceeds the ceiling. */
  get isStateAboveCeiling(): boolean {
    return this.#stateBytes > this.limitBytes * ceilingFraction;
  }

  /** Whether the member has more state than its limit was meant for. */
  get isOverfull(): boolean {
    return this.isStateAboveCeiling || this.#owner.exceedsStateLimit();
  }

  /**
   * Waiting frees no state, so much state raises the ceiling. It never takes more than half of what the
   * system has left, and exceeds the limit only if the member is overfull.
   */
  #ceilingBytes(hasPeers = this.#owner.hasPeers()): number {
    const { limitBytes } = this;
    const leftBytes = currentBytes(this.#settings.systemBytes) * usableSystemFraction - this.#stateBytes;
    const roomBytes = this.isOverfull ? leftBytes / 2 : Math.min(leftBytes / 2, limitBytes * roomFractionMin);
    return Math.max(usualCeilingOf(limitBytes, hasPeers), this.#stateBytes + roomBytes);
  }

  /** The measured use, or undefined if the process has no measurement. */
  measure(): number | undefined {
    const usedBytes = this.#settings.gauge?.usedBytes();
    this.#stateBytes = Math.min(this.#stateBytes, usedBytes ?? 0);
    this.#lowestUse.add(usedBytes ?? 0, this.#clock.monotonicMs());
    return usedBytes;
  }

  /**
   * Call while all large work waits, and holds `heldBytes`. With `mayHaveGarbage`, some has run since the
   * last call.
   */
  measureState(heldBytes: number, mayHaveGarbage: boolean): void {
    const { gauge } = this.#settings;
    if (gauge === undefined) return;

    const raisesCeiling = this.measure()! > this.limitBytes * (ceilingFraction - roomFractionMin);
    if (raisesCeiling && mayHaveGarbage) gauge.collect(this.limitBytes);
    this.#stateBytes = Math.min(gauge.liveBytes() - heldBytes, this.#lowestUse.value);
  }

  /** Whether memory is so plentiful that work of an estimated `bytes` in all need not take turns. */
  isSpare(bytes: number): boolean {
    const { limitBytes } = this;
    const usedBytes = this.measure() ?? limitBytes * unmeasuredFraction;
    return usedBytes + this.reservedBytes + bytes <= limitBytes * spareFraction;
  }

  /** Whether `bytes` more would probably fit after a collection. It causes none. */
  mayFit(bytes: number): boolean {
    const liveBytes = this.#settings.gauge?.liveBytes() ?? this.limitBytes * unmeasuredFraction;
    return liveBytes + bytes <= this.#usedBytesMax;
  }

  /** Before it returns false, it collects garbage, and has the caches released for the next attempt. */
  fits(growth: Growth): boolean {
    const { gauge } = this.#settings;
    if (gauge === undefined) return this.#fitsByEstimate(growth);

    const marginBytes = growth.isSmall ? this.#marginBytes(smallMarginFraction) : 0;
    const bytes = growth.isSmall || growth.bytes > 0 ? growth.bytes : this.#unknownStepBytes;
    if (this.#isAtMost(marginBytes - bytes, gauge)) return true;

    this.#releaseLater();
    return false;
  }

  /** Estimates are on the safe side, so work with one may use a part of the margin once nothing else runs. */
  fitsAlone({ bytes }: Growth): boolean {
    if (bytes === 0) return false;

    const idlePeersBytes = this.#ceilingBytes(false) - this.#ceilingBytes();
    const spareBytes = Math.min(aloneBytesMax, this.#marginBytes(criticalMarginFraction));
    const marginBytes = Math.max(idlePeersBytes, spareBytes);
    const usedBytes = this.measure();
    return usedBytes !== undefined && usedBytes + bytes <= this.#usedBytesMax + marginBytes;
  }

  /** Whether the state leaves less than `bytes`, so that the end of other work cannot help. */
  exceedsRoom(bytes: number): boolean {
    return this.#stateBytes + bytes > this.#ceilingBytes(false) + aloneBytesMax;
  }

  /** Whether not even small growth fits. */
  get blocksSmall(): boolean {
    return this.#exceedsCeilingBy(smallMarginFraction);
  }

  /** Whether work that no rule can delay has taken the memory far above the ceiling. */
  get isCritical(): boolean {
    return this.#exceedsCeilingBy(criticalMarginFraction);
  }

  /** Like `isCritical`, after a collection. */
  staysCritical(): boolean {
    const { gauge } = this.#settings;
    return gauge !== undefined && !this.#isAtMost(this.#marginBytes(criticalMarginFraction), gauge);
  }

  get #unknownStepBytes(): number {
    const { limitBytes } = this;
    return Math.max(0, usualCeilingOf(limitBytes, this.#owner.hasPeers()) + readMarginBytesMin - limitBytes);
  }

  /** The margins shrink in proportion when a raised ceiling leaves the system less than usual. */
  #marginBytes(fraction: number): number {
    const leftBytes = currentBytes(this.#settings.systemBytes) - this.#ceilingBytes();
    return fraction * Math.min(this.limitBytes, leftBytes / (1 - ceilingFraction));
  }

  #exceedsCeilingBy(fraction: number): boolean {
    const usedBytes = this.measure();
    return usedBytes !== undefined && usedBytes > this.#usedBytesMax + this.#marginBytes(fraction);
  }

  /** Whether the use is at most `extraBytes` above its maximum, if necessary after a collection. */
  #isAtMost(extraBytes: number, gauge: MemoryGauge): boolean {
    if (this.measure()! <= this.#usedBytesMax + extraBytes) return true;

    gauge.collect(this.#usedBytesMax + extraBytes);
    return this.measure()! <= this.#usedBytesMax + extraBytes;
  }

  /** The writer thread is about to copy the changes that the backend lacks. */
  get #usedBytesMax(): number {
    const writerBytes = Math.min(this.#owner.unwrittenBytes(), this.limitBytes * writerFractionMax);
    return this.#ceilingBytes() - this.reservedBytes - writerBytes;
  }

  /**
   * The limits of single requests bound work that runs alone. The estimate of a job includes what it
   * allocates later.
   */
  #fitsByEstimate({ bytes, ownBytes, othersBytes }: Growth): boolean {
    const besideBytes = othersBytes + this.reservedBytes;
    const bytesMax = this.limitBytes * (ceilingFraction - unmeasuredFraction);
    return besideBytes === 0 || besideBytes + Math.max(ownBytes, bytes) <= bytesMax;
  }

  /** The caller may be in the middle of a read. */
  #releaseLater(): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#releasedMs < releaseIntervalMsMin) return;

    this.#releasedMs = nowMs;
    this.#clock.nextIteration(() => this.#owner.releaseCaches());
  }
}
