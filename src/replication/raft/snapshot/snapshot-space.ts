/**
 * Decides whether a leader's snapshot fits on the disk beside the current store, before it is transferred.
 */

import { messageOf } from "../../../lib/caught.ts";
import { humanBytes } from "../../../lib/human-bytes.ts";
import type { RawNode } from "../../../raft/raw-node.ts";
import { isOutOfSpace, spaceForCopy } from "../../../storage/backend/space.ts";
import type { RaftEnvironment } from "../options.ts";

const logIntervalMs = 10 * 60_000;
/**
 * How long a failed attempt overrides the estimate. The time doubles with each failure, because each costs a
 * transfer.
 */
const distrustMsMin = 60_000;
const distrustMsMax = 6 * 3_600_000;

export interface SnapshotSpaceOptions
  extends Pick<RaftEnvironment, "clock" | "logger" | "metrics" | "diskSpace"> {
  readonly node: Pick<RawNode, "commitIndex">;
}

/** Follows a snapshot that has run out of space although its estimate fitted. */
interface Distrust {
  /** How much too low the estimate was at least, if the disk was really full. */
  readonly factor: number;
  readonly untilMs: number;
  readonly forMs: number;
  /** Describes the failure, since the real need is unknown. */
  readonly reason: string;
}

export class SnapshotSpace {
  readonly #options: SnapshotSpaceOptions;
  #shortage: { readonly message: string; readonly commitIndex: number } | undefined;
  #logAtMs = 0;
  /** The snapshot that was admitted last. */
  #attempt = { bytes: 1, freeBytes: 0 };
  #distrust: Distrust | undefined;

  constructor(options: SnapshotSpaceOptions) {
    this.#options = options;
  }

  /** Set while this member cannot catch up for lack of disk space. */
  get problem(): string | undefined {
    return this.#shortage?.message;
  }

  /**
   * Resolves to whether a snapshot that needs about `bytes` fits, if necessary after freeing unneeded space.
   * Never rejects.
   */
  async admit(bytes: number): Promise<boolean> {
    const { diskSpace, clock } = this.#options;
    const isDistrusted = this.#distrust !== undefined && clock.monotonicMs() < this.#distrust.untilMs;
    const distrust = isDistrusted ? this.#distrust : undefined;
    const neededBytes = spaceForCopy(bytes * (distrust?.factor ?? 1));
    await diskSpace.measure();
    if (diskSpace.freeBytes.store < neededBytes) {
      const hasReclaimed = await diskSpace.reclaim();
      if (hasReclaimed) await diskSpace.measure();
    }

    const freeBytes = diskSpace.freeBytes.store;
    if (freeBytes < neededBytes) {
      this.#report(neededBytes, freeBytes, distrust?.reason);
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
    const forMs = Math.min(2 * (this.#distrust?.forMs ?? distrustMsMin / 2), distrustMsMax);
    const factor = (1.1 * freeBytes) / bytes;
    const reason = `an attempt has failed with ${humanBytes(freeBytes)} free (${messageOf(error)})`;
    this.#distrust = { factor, forMs, untilMs: this.#options.clock.monotonicMs() + forMs, reason };
    this.#report(spaceForCopy(bytes * factor), freeBytes, reason);
  }

  /** Call when a snapshot has been installed. */
  installed(): void {
    this.#distrust = undefined;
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

  #report(neededBytes: number, freeBytes: number, reason?: string): void {
    const { clock, logger, metrics, node } = this.#options;
    const figures = `${humanBytes(neededBytes)} are needed and ${humanBytes(freeBytes)} are free`;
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
