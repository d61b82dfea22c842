/**
 * Detects whether this member may be lagging, for example because it was suspended, partitioned or just
 * started, or has a slow disk. A member cannot detect that locally. While entries arrive, it therefore probes
 * the commit index with ReadIndex, as a linearizable read does: any entry beyond the returned index was
 * committed after the probe was sent. While no entries arrive, contact with the leader is sufficient.
 */

import type { Clock } from "../../lib/clock.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { StateMachine } from "../../state/state-machine.ts";

/** The `lagMs` of a healthy member stays below this. */
export const healthyLagMsMax = 1000;
const probeIntervalMs = healthyLagMsMax / 2;
const probeBytes = 16;

export interface LagProbeOptions {
  readonly node: Pick<RawNode, "id" | "term" | "commitIndex" | "hasLeaderContact" | "readIndex">;
  readonly machine: Pick<StateMachine, "whenApplied"> & { readonly proposals: { readonly count: number } };
  /** Uses the wall clock, because the monotonic clock may stop while the host is suspended. */
  readonly clock: Pick<Clock, "wallMs">;
}

export class LagProbe {
  readonly #options: LagProbeOptions;
  #lastProbeMs = Number.NEGATIVE_INFINITY;
  /** All entries that were committed at this time have been applied. */
  #caughtUpMs = Number.NEGATIVE_INFINITY;
  /** `#caughtUpMs` follows the clock for this long. */
  #assumedMs = 0;
  #caughtUpIndex = -1;
  #caughtUpTerm = 0 as Term;

  constructor(options: LagProbeOptions) {
    this.#options = options;
  }

  /** @see ReplicatedLog.lagMs */
  get lagMs(): number {
    const nowMs = this.#options.clock.wallMs();
    return Math.abs(nowMs - this.#caughtUpAt(nowMs));
  }

  /** Whether this member has been current since its start, but not within the last second. */
  get hasFallenBehind(): boolean {
    return this.#caughtUpIndex >= 0 && this.lagMs >= healthyLagMsMax;
  }

  /** Whether the entries being applied now may have been committed more than a second ago. */
  isBehind(): boolean {
    return this.#options.node.term !== this.#caughtUpTerm || this.lagMs >= healthyLagMsMax;
  }

  /**
   * Keeps the lag from growing for `durationMs`, in which nothing can be committed without this member.
   * Replaces an earlier call.
   */
  assumeCurrent(durationMs: number): void {
    if (this.#assumedMs > 0) this.#caughtUpMs = this.#caughtUpAt(this.#options.clock.wallMs());
    this.#assumedMs = durationMs;
  }

  #caughtUpAt(nowMs: number): number {
    const passedMs = Math.max(0, nowMs - this.#caughtUpMs);
    return this.#caughtUpMs + Math.min(passedMs, this.#assumedMs);
  }

  /** Call after one or more Raft ticks. */
  tick(): void {
    const { node, machine, clock } = this.#options;
    const nowMs = clock.wallMs();
    // Heartbeats do not show that the leader receives this member's proposals.
    const isIdle = node.commitIndex === this.#caughtUpIndex && machine.proposals.count === 0;
    if (isIdle && !this.isBehind()) {
      if (node.hasLeaderContact) this.#caughtUpMs = nowMs;
    } else if (!isWithin(probeIntervalMs, this.#lastProbeMs, nowMs)) {
      const dropReason = node.readIndex(encodeProbe(node.id, nowMs));
      if (dropReason === undefined) this.#lastProbeMs = nowMs;
    }
  }

  /** Handles a ReadIndex response. Returns false if it does not belong to one of this class's probes. */
  handleReadState(index: RaftIndex, context: Uint8Array): boolean {
    const { node, machine } = this.#options;
    const probeMs = decodeProbe(node.id, context);
    if (probeMs === undefined) return false;
    machine.whenApplied(index, () => {
      this.#caughtUpMs = probeMs;
      this.#caughtUpIndex = index;
      this.#caughtUpTerm = node.term;
    });
    return true;
  }
}

/** Uses the absolute difference, because the wall clock may have been set back. */
const isWithin = (ms: number, thenMs: number, nowMs: number): boolean => Math.abs(nowMs - thenMs) < ms;

/**
 * A probe contains the time and the member ID, which distinguishes it from the probes of other members at the
 * leader.
 */
function encodeProbe(id: MemberId, nowMs: number): Uint8Array {
  const view = new DataView(new ArrayBuffer(probeBytes));
  view.setBigUint64(0, id);
  view.setFloat64(8, nowMs);
  return new Uint8Array(view.buffer);
}

function decodeProbe(id: MemberId, bytes: Uint8Array): number | undefined {
  if (bytes.length !== probeBytes) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  return view.getBigUint64(0) === id ? view.getFloat64(8) : undefined;
}
