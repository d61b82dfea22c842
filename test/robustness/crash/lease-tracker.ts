/**
 * Tracks client-side bounds on each lease's expiry: the earliest time it may expire, based on the last
 * acknowledged TTL, and the time by which it must have expired.
 */
import { WrongDataError } from "./model.ts";

interface Lease {
  readonly ttlMs: number;
  /** The lease must not be seen to expire before this `performance.now()` time. */
  earliest: number;
  /** The lease must have expired by this time, provided that the server is running. */
  latest: number;
  /** After `requested`, the lease may no longer exist. After `done`, it must not exist. */
  revocation: "none" | "requested" | "done";
}

const secondMs = 1000;
/** TTLs are reported in whole seconds, and responses are slow on a busy host. */
const toleranceMs = 2 * secondMs;
/** Allowance for the server revoking expired leases periodically rather than immediately. */
const dueMs = 5 * secondMs;

export class LeaseTracker {
  readonly #leases = new Map<bigint, Lease>();

  ids(): bigint[] {
    return [...this.#leases.keys()];
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  /** Call before sending a grant request. */
  granting(id: bigint, ttlSeconds: number): void {
    const ttlMs = ttlSeconds * secondMs;
    this.#leases.set(id, {
      ttlMs,
      earliest: 0,
      latest: Number.POSITIVE_INFINITY,
      revocation: "none",
    });
  }

  /** Records the response to a grant or renewal that was sent at `sentAt`. */
  acknowledged(id: bigint, sentAt: number, respondedAt = performance.now()): void {
    const lease = this.#leases.get(id);
    if (!lease) return;
    lease.earliest = Math.max(lease.earliest, sentAt + lease.ttlMs);
    lease.latest = respondedAt + lease.ttlMs;
  }

  /** Records a renewal that has no response yet and may have been applied. */
  mayBeRenewed(id: bigint): void {
    const lease = this.#leases.get(id);
    if (lease) lease.latest = Math.max(lease.latest, performance.now() + lease.ttlMs);
  }

  revoking(id: bigint, state: "requested" | "done"): void {
    const lease = this.#leases.get(id);
    if (lease) lease.revocation = state;
  }

  /** Stops tracking a lease whose grant was rejected or that verification found to be gone. */
  forget(id: bigint): void {
    this.#leases.delete(id);
  }

  /**
   * Records that the server has just restarted, which gives each lease its full TTL and an election timeout.
   */
  restarted(): void {
    const now = performance.now();
    for (const lease of this.#leases.values()) lease.latest = now + 2 * secondMs + lease.ttlMs;
  }

  /** Records that for `ms` the server could not write, and therefore could not revoke leases. */
  stalled(ms: number): void {
    for (const lease of this.#leases.values()) lease.latest += ms;
  }

  /**
   * Records that the lease no longer exists.
   * @throws WrongDataError if it expired too early.
   */
  gone(id: bigint, at = performance.now()): void {
    const lease = this.#leases.get(id);
    if (lease?.revocation !== "none" || at >= lease.earliest) return;
    throw new WrongDataError(`lease ${id} expired ${Math.round(lease.earliest - at)} ms early`);
  }

  /**
   * Checks a remaining TTL, in seconds, reported by the server. A negative TTL means expired but not yet
   * revoked.
   */
  checkTtl(id: bigint, ttl: number): void {
    const lease = this.#leases.get(id);
    if (!lease) return;
    if (lease.revocation === "done")
      throw new WrongDataError(`lease ${id} still exists after its revocation was acknowledged`);
    if (ttl < 0) {
      this.gone(id);
      return;
    }
    const now = performance.now();
    if (lease.latest === Number.POSITIVE_INFINITY) lease.latest = now + lease.ttlMs + 2 * secondMs;
    const end = now + ttl * secondMs;
    if (lease.revocation === "none" && end + toleranceMs < lease.earliest) {
      throw new WrongDataError(
        `lease ${id} has ${ttl} s left, expected at least ${seconds(lease.earliest - now)} s`,
      );
    }
    if (end > lease.latest + toleranceMs) {
      throw new WrongDataError(
        `lease ${id} has ${ttl} s left, expected at most ${seconds(lease.latest - now)} s`,
      );
    }
  }

  /** The time by which all leases must have expired. */
  get allGoneBy(): number {
    const latest = [...this.#leases.values()].map((lease) => lease.latest).filter(Number.isFinite);
    return Math.max(performance.now(), ...latest) + dueMs;
  }
}

const seconds = (ms: number): string => (ms / secondMs).toFixed(1);
