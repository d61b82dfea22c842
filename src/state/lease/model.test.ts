/**
 * A randomized model test with leader changes, delayed or lost log entries, and clients that may or may not
 * renew. It checks that no lease expires before the deadline last promised to its owner, and that none
 * outlives it by much.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { LeaseCheckpoint } from "../../codec/lease.ts";
import type { LeaseId } from "../../lib/ids.ts";
import { finish } from "../../lib/steps.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { Lessor } from "./lessor.ts";

const tickMs = 500;
const waitTicks = 4;
const extendMs = 1000;
const checkpointMs = 10_000;

/** The deadline promised to a client once the entry is applied. */
interface Promised {
  readonly id: LeaseId;
  readonly untilMs: number;
}

type LogEntry =
  | { readonly kind: "grant"; readonly id: LeaseId; readonly ttlSeconds: number }
  | { readonly kind: "revoke"; readonly id: LeaseId }
  | {
      readonly kind: "checkpoint";
      readonly checkpoints: readonly LeaseCheckpoint[];
      readonly promise?: Promised;
    };

interface LeaseModel {
  readonly ttlMs: number;
  /** The latest deadline promised to the owner. */
  promisedMs: number;
  /** The time by which the lease must have expired. */
  latestMs: number;
}

class ModeledLessor {
  readonly random: Prng;
  nowMs = 0;
  lessor = new Lessor({ minTtlSeconds: 2 });
  readonly rows = new Map<string, Uint8Array>();
  readonly known = new Map<LeaseId, LeaseModel>();
  log: LogEntry[] = [];
  #lastId = 0n;
  #ticksSinceAll = 0;
  /** Leases that the current leader has reported as expired. */
  readonly #expired = new Set<LeaseId>();
  #pending: Generator<undefined, void, undefined> | undefined;

  constructor(seed: number) {
    this.random = new Prng(seed);
    finish(this.lessor.promote(0, extendMs, checkpointMs));
  }

  /** Performs a random client operation. */
  act(): void {
    const action = this.random.below(10);
    const ids = [...this.known.keys()];
    if (action < 3 || ids.length === 0) {
      const ttlSeconds = this.random.pick([1, 3, 10, 11, 25, 60, 400, 3600]);
      this.log.push({ kind: "grant", id: ++this.#lastId as LeaseId, ttlSeconds });
    } else if (action < 4) {
      this.log.push({ kind: "revoke", id: this.random.pick(ids) });
    } else {
      this.renew(this.random.pick(ids));
    }
  }

  renew(id: LeaseId): void {
    const renewal = this.lessor.renew(id, this.nowMs);
    const lease = this.known.get(id)!;
    if (renewal.kind === "expired") {
      assert.ok(this.nowMs >= lease.promisedMs, `lease ${id} expired before its promised deadline`);
      return;
    }
    assert.equal(renewal.kind, "renewed");
    lease.latestMs = Math.max(lease.latestMs, this.nowMs + lease.ttlMs);
    if (renewal.kind === "renewed" && renewal.clearFirst) {
      const promise = { id, untilMs: this.nowMs + lease.ttlMs };
      this.log.push({ kind: "checkpoint", checkpoints: [{ id, remainingTtlSeconds: 0 }], promise });
    } else {
      lease.promisedMs = this.nowMs + lease.ttlMs;
    }
  }

  /** The server's periodic lease processing, twice a second. */
  tick(): void {
    for (let more = true; more;) {
      const expired = this.lessor.expired(this.nowMs, 100);
      more = expired.more;
      for (const id of expired.leases) this.#expire(id);
    }
    const { checkpoints } = this.lessor.dueCheckpoints(this.nowMs, 1000);
    if (checkpoints.length > 0) this.log.push({ kind: "checkpoint", checkpoints });
    for (const [id, lease] of this.known) {
      const overdue = this.nowMs > lease.latestMs + tickMs && !this.#expired.has(id);
      assert.ok(
        !overdue,
        `lease ${id} should have expired at ${lease.latestMs} but is alive at ${this.nowMs}`,
      );
    }
  }

  #expire(id: LeaseId): void {
    const lease = this.known.get(id);
    assert.ok(lease !== undefined, `lease ${id} does not exist`);
    assert.ok(
      this.nowMs >= lease.promisedMs,
      `lease ${id} expired at ${this.nowMs}, before its promised deadline ${lease.promisedMs}`,
    );
    this.#expired.add(id);
    this.log.push({ kind: "revoke", id });
  }

  /** Applies a random prefix of the log. No entry waits for more than `waitTicks`. */
  applySome(): void {
    const all = ++this.#ticksSinceAll === waitTicks;
    if (all) this.#ticksSinceAll = 0;
    const count = all ? this.log.length : this.random.below(this.log.length + 1);
    for (const entry of this.log.splice(0, count)) this.#apply(entry);
  }

  #apply(entry: LogEntry): void {
    if (entry.kind === "grant") {
      const { row, ttlSeconds } = this.lessor.grant(entry, this.nowMs);
      this.rows.set(row.key, row.value!);
      const ttlMs = ttlSeconds * 1000;
      this.known.set(entry.id, { ttlMs, promisedMs: this.nowMs + ttlMs, latestMs: this.nowMs + ttlMs });
    } else if (entry.kind === "revoke") {
      if (!this.lessor.has(entry.id)) return;
      this.rows.delete(this.lessor.revoke(entry.id).key);
      this.known.delete(entry.id);
    } else {
      for (const row of this.lessor.checkpoint(entry.checkpoints)) this.rows.set(row.key, row.value!);
      const promised = entry.promise && this.known.get(entry.promise.id);
      if (promised) promised.promisedMs = Math.max(promised.promisedMs, entry.promise!.untilMs);
    }
  }

  /** Fails the leader, commits a prefix of its proposals, and promotes a new leader after a delay. */
  changeLeader(): void {
    const kept = this.log.slice(0, this.random.below(this.log.length + 1));
    this.log = [];
    this.#expired.clear();
    const restart = this.random.chance(0.5);
    if (!restart) this.lessor.demote();
    for (const entry of kept) this.#apply(entry);
    const diedMs = this.nowMs;
    this.nowMs += this.random.below(5000);
    if (restart) {
      this.lessor = new Lessor({ minTtlSeconds: 2 });
      finish(this.lessor.load(this.rows));
    }
    const steps = this.lessor.promote(this.nowMs, extendMs, checkpointMs);
    if (this.random.chance(0.5)) finish(steps);
    else this.#pending = steps;
    for (const lease of this.known.values()) this.#extendBound(lease, diedMs);
  }

  finishPromotion(): void {
    if (this.#pending !== undefined) finish(this.#pending);
    this.#pending = undefined;
  }

  /** A leader change adds at most the interval between checkpoints to the remaining time. */
  #extendBound(lease: LeaseModel, diedMs: number): void {
    const leftMs = Math.max(0, lease.latestMs - diedMs);
    // A checkpoint may be one tick late and then be delayed or lost in the log. Seconds are rounded up.
    const slackMs = 2 * (1 + waitTicks) * tickMs + 1000 + extendMs;
    const full = this.nowMs + extendMs + lease.ttlMs;
    lease.latestMs = Math.max(
      lease.latestMs,
      Math.min(full, this.nowMs + extendMs + leftMs + checkpointMs + slackMs),
    );
  }
}

describe("leases across leader changes", () => {
  it("never expire early, and expire at most one checkpoint interval late", () => {
    for (let seed = 1; seed <= 150; seed++) {
      const world = new ModeledLessor(seed);
      try {
        for (let step = 0; step < 400; step++) randomStep(world);
      } catch (cause) {
        throw new Error(`with seed ${seed}: ${cause instanceof Error ? cause.message : cause}`, { cause });
      }
    }
  });

  function randomStep(world: ModeledLessor): void {
    if (world.random.chance(0.3)) world.act();
    if (world.random.chance(0.02)) world.changeLeader();
    world.nowMs += tickMs;
    world.finishPromotion();
    world.tick();
    world.applySome();
    // Occasionally let a long time pass, so that long leases expire too.
    if (world.random.chance(0.01)) idle(world, 200);
  }

  function idle(world: ModeledLessor, ticks: number): void {
    for (let i = 0; i < ticks; i++) {
      world.nowMs += tickMs;
      world.tick();
      world.applySome();
    }
  }
});
