/** The time that a member's check of its database takes after a reboot, and what its peers see of it. */

import type { Clock } from "../../../src/lib/clock.ts";
import type { Timing } from "../../../src/replication/log.ts";
import { ShutdownRequestedError } from "../../../src/replication/raft/auto/validate-local-state.ts";
import { watchProgress } from "../../../src/replication/raft/peer-check.ts";
import type { Events } from "./events.ts";

export class SimCheck {
  readonly #events: Events;
  readonly #timing: Timing;
  /** Of the check at the first start after a power failure. With 0, the start has no such step. */
  durationMs = 0;
  /** If that is less than `durationMs`, the check hangs from then on, as on a dead disk. */
  hangsAfterMs = Number.POSITIVE_INFINITY;
  /** After the check, the member is silent for this long, as while it reads its WAL. */
  silentMs = 0;
  #hasRebooted = false;
  /** Set while the peer port is open for the check. */
  #isAdvancing: (() => boolean) | undefined;

  constructor(events: Events, timing: Timing) {
    this.#events = events;
    this.#timing = timing;
  }

  get isDue(): boolean {
    return this.#hasRebooted && this.durationMs > 0;
  }

  /** Whether a request to the peer port would now get the announcement. */
  get isAnnounced(): boolean {
    return this.#isAdvancing?.() ?? false;
  }

  onCrash(kind: "power" | "kill"): void {
    this.#isAdvancing = undefined;
    if (kind === "power") this.#hasRebooted = true;
  }

  /**
   * Never settles if the process dies. An interrupted check is repeated at the next start.
   * @throws ShutdownRequestedError once `signal` is aborted.
   */
  async run(clock: Clock, signal: AbortSignal): Promise<void> {
    const { durationMs, hangsAfterMs } = this;
    const startMs = this.#events.nowMs;
    const progress = () => Math.min(this.#events.nowMs - startMs, hangsAfterMs);
    this.#isAdvancing = watchProgress(progress, clock, this.#timing);

    await new Promise<void>((resolve) => {
      const end = () => clock.nextIteration(resolve);
      signal.addEventListener("abort", end, { once: true });
      if (signal.aborted) end();
      if (hangsAfterMs >= durationMs) clock.after(durationMs, resolve);
    });
    this.#isAdvancing = undefined;
    if (signal.aborted) throw new ShutdownRequestedError();

    this.#hasRebooted = false;
    await new Promise<void>((resolve) => clock.after(this.silentMs, resolve));
  }
}
