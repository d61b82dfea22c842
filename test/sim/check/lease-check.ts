/** Checks that no lease expires early, and that responses about leases match the committed history. */
import type { LeaseId } from "../../../src/lib/ids.ts";
import type { Truth } from "./truth.ts";
import { Violation } from "./violation.ts";

/** Maximum relative rate error of a member's clock. */
const clockError = 0.006;
/** Maximum amount by which a member's clock reading may be ahead of simulated time. */
const clockAheadMs = 20;

interface Held {
  readonly id: LeaseId;
  readonly ttlMs: number;
  /** Start time of the last successful renewal. */
  aliveFromMs: number;
  /** Whether a client has requested revocation. */
  revokeRequested: boolean;
}

export class LeaseCheck {
  readonly #truth: Truth;
  readonly #held = new Map<LeaseId, Held>();
  readonly #outages: { readonly fromMs: number; readonly toMs: number }[] = [];
  #checkedCount = 0;
  renewals = 0;
  expiries = 0;

  constructor(truth: Truth) {
    this.#truth = truth;
  }

  /** Records an acknowledged grant that started at `startMs`. */
  granted(id: LeaseId, ttlSeconds: number, startMs: number): void {
    this.#held.set(id, { id, ttlMs: ttlSeconds * 1000, aliveFromMs: startMs, revokeRequested: false });
    this.checkNewEntries();
  }

  /**
   * Records the response to a keep-alive that started at `startMs`. A TTL of 0 means that the lease is gone.
   */
  renewed(id: LeaseId, ttlSeconds: number, startMs: number): void {
    this.renewals++;
    const held = this.#held.get(id);
    if (held === undefined) return;
    const revokedMs = this.#truth.revokedAtMs.get(id);
    if (ttlSeconds === 0) {
      if (revokedMs === undefined)
        throw new Violation("leases", `lease ${id} was reported gone but was not revoked`);
      return;
    }
    if (revokedMs !== undefined && startMs > revokedMs) {
      throw new Violation(
        "leases",
        `lease ${id} was reported alive at ${startMs}, after its revocation at ${revokedMs}`,
      );
    }
    held.aliveFromMs = Math.max(held.aliveFromMs, startMs);
    // The revocation may already be in the log.
    this.#check(held);
  }

  /**
   * Records a period without renewals that an election has ended. It must not count against any lease.
   * Periods must be recorded in order, and must not overlap.
   */
  outage(fromMs: number, toMs: number): void {
    this.#outages.push({ fromMs, toMs });
  }

  revokeRequested(id: LeaseId): void {
    const held = this.#held.get(id);
    if (held !== undefined) held.revokeRequested = true;
  }

  /** Checks the entries committed since the last call. */
  checkNewEntries(): void {
    const { entries } = this.#truth;
    for (; this.#checkedCount < entries.length; this.#checkedCount++) {
      const { revokedLease } = entries[this.#checkedCount]!;
      const held = revokedLease === undefined ? undefined : this.#held.get(revokedLease);
      if (held === undefined) continue;
      this.#check(held);
      if (!held.revokeRequested) this.expiries++;
    }
  }

  #check(held: Held): void {
    const endMs = this.#truth.revokedAtMs.get(held.id);
    if (endMs === undefined || held.revokeRequested) return;

    let earliestMs = held.aliveFromMs + held.ttlMs * (1 - clockError) - clockAheadMs;
    for (const { fromMs, toMs } of this.#outages) {
      const wasAlive = held.aliveFromMs <= fromMs && fromMs < earliestMs;
      if (wasAlive) earliestMs += (toMs - fromMs) * (1 - clockError);
    }
    if (endMs >= earliestMs) return;
    throw new Violation(
      "leases never expire early",
      `lease ${held.id} of ${held.ttlMs} ms, alive at ${held.aliveFromMs}, ended at ${endMs}`,
    );
  }
}
