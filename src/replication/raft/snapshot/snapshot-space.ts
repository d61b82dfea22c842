/**
 * Reports that a leader's snapshot has not fitted beside the current store, and spaces out further attempts.
 * The first is made whatever the estimate, because the disk may compress the data.
 */

import { messageOf } from "../../../lib/caught.ts";
import { humanBytes } from "../../../lib/human-bytes.ts";
import type { RawNode } from "../../../raft/raw-node.ts";
import { isOutOfSpace, retryFactor, spaceForCopy } from "../../../storage/backend/space.ts";
import type { RaftEnvironment } from "../options.ts";

const logIntervalMs = 10 * 60_000;
/** The delay after a failed attempt. It doubles, because each costs a transfer and wears the disk. */
const delayMsMin = 60_000;
const delayMsMax = 6 * 3_600_000;

export interface SnapshotSpaceOptions
  extends Pick<RaftEnvironment, "clock" | "logger" | "metrics" | "diskSpace"> {
  readonly node: Pick<RawNode, "commitIndex">;
}

/** An attempt that has run out of space. */
interface Failure {
  /** The free space per estimated byte from which another attempt need not wait. */
  readonly factor: number;
  readonly retryAtMs: number;
  readonly delayMs: number;
  readonly reason: string;
}

export class SnapshotSpace {
  readonly #options: SnapshotSpaceOptions;
  #shortage: { readonly message: string; readonly commitIndex: number } | undefined;
  #logAtMs = 0;
  /** The snapshot that was admitted last. */
  #attempt = { bytes: 1, freeBytes: 0 };
  #failure: Failure | undefined;

  constructor(options: SnapshotSpaceOptions) {
    this.#options = options;
  }

  /** Set while this member cannot catch up for lack of disk space. */
  get problem(): string | undefined {
    return this.#shortage?.message;
  }

  /**
   * Resolves to whether a snapshot of about `bytes` should be attempted now. Frees unneeded space first if
   * that may be necessary. Never rejects.
   */
  async admit(bytes: number): Promise<boolean> {
    const { diskSpace, clock } = this.#options;
    const isDelayed = this.#failure !== undefined && clock.monotonicMs() < this.#failure.retryAtMs;
    const requiredBytes = spaceForCopy(isDelayed ? bytes * this.#failure!.factor : 0);

    await diskSpace.measure();
    if (diskSpace.freeBytes.store < this.#neededBytes(bytes)) {
      const hasReclaimed = await diskSpace.reclaim();
      if (hasReclaimed) await diskSpace.measure();
    }

    const freeBytes = diskSpace.freeBytes.store;
    if (freeBytes < requiredBytes) {
      this.#report(bytes, freeBytes);
      return false;
    }
    this.#attempt = { bytes: Math.max(bytes, 1), freeBytes };
    this.#clear();
    return true;
  }

  /** Call when an admitted snapshot could not be installed. */
  failed(error: unknown): void {
    const { bytes, freeBytes } = this.#attempt;
    if (!isOutOfSpace(error) || !Number.isFinite(freeBytes)) return;

    const delayMs = Math.min(2 * (this.#failure?.delayMs ?? delayMsMin / 2), delayMsMax);
    const factor = (retryFactor * freeBytes) / bytes;
    const reason = `an attempt has failed with ${humanBytes(freeBytes)} free (${messageOf(error)})`;
    this.#failure = { factor, delayMs, retryAtMs: this.#options.clock.monotonicMs() + delayMs, reason };
    this.#report(bytes, freeBytes);
  }

  /** The estimate, raised if a failed attempt has shown it to be too low. */
  #neededBytes(bytes: number): number {
    return spaceForCopy(bytes * Math.max(1, this.#failure?.factor ?? 1));
  }

  /** Call when a snapshot has been installed. */
  installed(): void {
    this.#failure = undefined;
    this.#logAtMs = 0;
  }

  /** Call on every tick. Another leader may still have the entries that this member lacks. */
  tick(): void {
    if (this.#shortage && this.#options.node.commitIndex > this.#shortage.commitIndex) this.#clear();
  }

  #clear(): void {
    this.#shortage = undefined;
    this.#options.metrics.snapshotMissingBytes.set(0);
  }

  #report(bytes: number, freeBytes: number): void {
    const { clock, logger, metrics, node } = this.#options;
    const neededBytes = this.#neededBytes(bytes);
    // If the estimate fits, the need is unknown: the disk may have a quota, other users or a fault.
    const reason = spaceForCopy(bytes) <= freeBytes ? this.#failure?.reason : undefined;
    const figures = `about ${humanBytes(neededBytes)} are needed and ${humanBytes(freeBytes)} are free`;
    const message =
      `not enough disk space for the leader's snapshot: ${reason ?? figures}; ` +
      "free disk space, or compact and defragment the leader";
    this.#shortage = { message, commitIndex: node.commitIndex };
    metrics.snapshotMissingBytes.set(neededBytes - freeBytes);
    if (clock.monotonicMs() < this.#logAtMs) return;
    this.#logAtMs = clock.monotonicMs() + logIntervalMs;
    const knownNeed = reason === undefined ? { "needed-bytes": neededBytes } : {};
    const fields = { error: message, ...knownNeed, "available-bytes": freeBytes };
    logger.error("cannot catch up with the leader", fields);
  }
}
