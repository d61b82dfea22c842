/**
 * The ground truth: the committed log, and the key space computed from it by an independent, minimal
 * implementation. All member state and client responses are checked against it. Each entry comes from the
 * first member that applies it, or from the store of a shared log, and all members must agree.
 */

import type { Compare, PutRequest, RequestOp, TxnRequest } from "../../../src/codec/kv.ts";
import { CompareResult, CompareTarget } from "../../../src/codec/kv.ts";
import { decodeRaftRequest } from "../../../src/codec/raft-internal.ts";
import { type Entry, EntryType, type LogPosition } from "../../../src/codec/raftpb/entry.ts";
import { toBinaryKey } from "../../../src/lib/binary-key.ts";
import type { LeaseId, RaftIndex } from "../../../src/lib/ids.ts";
import { compaction } from "../../../src/state/requests/kv/compaction.ts";
import { deleteRange } from "../../../src/state/requests/kv/delete-range.ts";
import { put } from "../../../src/state/requests/kv/put.ts";
import { restoreJump, revisionJump } from "../../../src/state/requests/kv/revision-jump.ts";
import { txn } from "../../../src/state/requests/kv/txn.ts";
import { leaseGrant } from "../../../src/state/requests/lease/lease-grant.ts";
import { leaseRevoke } from "../../../src/state/requests/lease/lease-revoke.ts";
import { isIn } from "../../framework/model/naive-etcd.ts";
import { Violation } from "./violation.ts";

export interface TruthKey {
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: LeaseId;
}

export interface TruthEvent {
  readonly kind: "put" | "delete";
  readonly key: string;
  readonly revision: number;
  /** The key after a put; undefined after a delete. */
  readonly now: TruthKey | undefined;
}

export interface TruthLease {
  readonly id: LeaseId;
  readonly ttlSeconds: number;
}

/** The effect of one entry. */
export interface TruthEntry {
  readonly entry: Entry;
  /** Simulated time at which the first member saw it committed. */
  readonly atMs: number;
  /** The revision after the entry is applied. */
  readonly revision: number;
  readonly compactRevision: number;
  readonly revokedLease: LeaseId | undefined;
}

const statesEvery = 64;
/** The size of a revision jump. */
export const jumpRevisions = 1_000_000_000;

export class Truth {
  /** Committed entries. Log index i is at position i - 1. */
  readonly entries: TruthEntry[] = [];
  /** The events of each revision that has any, in order. */
  readonly #events: TruthEvent[][] = [];
  readonly #now = new Map<string, TruthKey>();
  readonly leases = new Map<LeaseId, TruthLease>();
  readonly revokedAtMs = new Map<LeaseId, number>();
  readonly grantedAtMs = new Map<LeaseId, number>();
  /** A copy of the key space after every `statesEvery` elements of `#events`. */
  readonly #states: ReadonlyMap<string, TruthKey>[] = [new Map()];
  revision = 1;
  compactRevision = -1;
  /** The target of the latest revision jump, or 0. */
  jumpRevision = 0;
  /** The target of the latest restore mark, or 0. */
  markRevision = 0;
  readonly #requestIds = new Set<bigint>();
  readonly #minTtlSeconds: number;

  constructor(minTtlSeconds: number) {
    this.#minTtlSeconds = minTtlSeconds;
  }

  get index(): RaftIndex {
    return this.entries.length as RaftIndex;
  }

  /**
   * Records a committed entry. Called before a member applies it.
   * @throws Violation if the entry differs from the one recorded at its index, or leaves a gap.
   */
  committed(entry: Entry, who: string, atMs: number): void {
    const known = this.entries[entry.index - 1];
    if (known !== undefined) {
      if (!sameEntry(known.entry, entry)) {
        const terms = `terms ${known.entry.term} and ${entry.term}`;
        throw new Violation(
          "state machine safety",
          `${who} applies a different entry ${entry.index} (${terms})`,
        );
      }
      return;
    }
    if (entry.index !== this.entries.length + 1) {
      throw new Violation("order", `${who} applies ${entry.index} when ${this.entries.length} are known`);
    }
    const id =
      entry.type === EntryType.normal && entry.data.length > 0 ? decodeRaftRequest(entry.data).header.id : 0n;
    if (this.#requestIds.has(id))
      throw new Violation("state machine safety", `the request of entry ${entry.index} is applied twice`);
    if (id !== 0n) this.#requestIds.add(id);
    const revokedLease = this.#apply(entry, atMs);
    const { revision, compactRevision } = this;
    const kept = { ...entry, decoded: undefined };
    this.entries.push({ entry: kept, atMs, revision, compactRevision, revokedLease });
  }

  /** Discards the entries after `index`, which the store of a shared log has lost. */
  rewind(index: number): void {
    const kept = this.entries.splice(0).slice(0, index);
    for (const map of [this.#now, this.leases, this.revokedAtMs, this.grantedAtMs, this.#requestIds])
      map.clear();
    this.#events.length = 0;
    this.#states.length = 1;
    this.revision = 1;
    this.compactRevision = -1;
    this.jumpRevision = 0;
    this.markRevision = 0;
    for (const { entry, atMs } of kept) this.committed(entry, "the log", atMs);
  }

  /** Whether the log has an entry of this term at this index. */
  has({ index, term }: LogPosition): boolean {
    return index === 0 || this.entries[index - 1]?.entry.term === term;
  }

  eventsAt(revision: number): readonly TruthEvent[] {
    const events = this.#events[this.#countUpTo(revision) - 1];
    return events?.[0]?.revision === revision ? events : [];
  }

  /** The number of elements of `#events` up to `revision`. */
  #countUpTo(revision: number): number {
    let [low, high] = [0, this.#events.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#events[middle]![0]!.revision <= revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The revision after an entry. */
  revisionAt(index: number): number {
    return index === 0 ? 1 : this.entries[index - 1]!.revision;
  }

  /** The current key space. */
  get state(): ReadonlyMap<string, TruthKey> {
    return this.#now;
  }

  /** The key space at `revision`. */
  stateAt(revision: number): Map<string, TruthKey> {
    const count = this.#countUpTo(revision);
    const kept = Math.floor(count / statesEvery);
    const state = new Map(this.#states[kept]);
    for (const events of this.#events.slice(kept * statesEvery, count)) {
      for (const { key, now } of events) {
        if (now === undefined) state.delete(key);
        else state.set(key, now);
      }
    }
    return state;
  }

  /** One key at `revision`. */
  keyAt(key: string, revision: number): TruthKey | undefined {
    for (let at = this.#countUpTo(revision) - 1; at >= 0; at--) {
      const event = this.#events[at]!.findLast((other) => other.key === key);
      if (event !== undefined) return event.now;
    }
    return undefined;
  }

  #apply(entry: Entry, atMs: number): LeaseId | undefined {
    if (entry.type !== EntryType.normal || entry.data.length === 0) return undefined;
    const { body } = decodeRaftRequest(entry.data);
    if (body.kind !== "request") return undefined;
    const { field, bytes } = body;
    if (field === leaseGrant.field) {
      const { id, ttlSeconds } = leaseGrant.decode(bytes);
      if (this.leases.has(id) || id === 0n) return undefined;
      this.leases.set(id, { id, ttlSeconds: Math.max(ttlSeconds, this.#minTtlSeconds) });
      this.grantedAtMs.set(id, atMs);
      return undefined;
    }
    if (field === leaseRevoke.field) return this.#revoke(leaseRevoke.decode(bytes), atMs);
    this.#change(field, bytes);
    return undefined;
  }

  #revoke(id: LeaseId, atMs: number): LeaseId | undefined {
    if (!this.leases.delete(id)) return undefined;
    this.revokedAtMs.set(id, atMs);
    const held = [...this.#now].filter(([, { lease }]) => lease === id);
    const keys = held.map(([key]) => key).sort();
    this.#commit(keys.map((key) => ({ key })));
    return id;
  }

  #change(field: number, bytes: Uint8Array): void {
    switch (field) {
      case put.field: {
        const request = put.decode(bytes);
        if (this.#allows(request)) this.#commit([putOf(request)]);
        break;
      }
      case deleteRange.field: {
        const { key, rangeEnd } = deleteRange.decode(bytes);
        this.#commit(this.#keysIn(key, rangeEnd).map((name) => ({ key: name })));
        break;
      }
      case txn.field:
        this.#txn(txn.decode(bytes));
        break;
      case compaction.field: {
        const { revision } = compaction.decode(bytes);
        if (revision > this.compactRevision && revision <= this.revision) this.compactRevision = revision;
        break;
      }
      case revisionJump.field: {
        const lost = Number(revisionJump.decode(bytes).revision);
        if (this.compactRevision > lost + jumpRevisions / 2) break;
        this.#jump(Math.max(lost, this.revision) + jumpRevisions);
        break;
      }
      case restoreJump.field: {
        const target = Number(restoreJump.decode(bytes).revision);
        this.#jump(target > this.revision ? target : this.revision + jumpRevisions);
        this.markRevision = this.revision;
        break;
      }
    }
  }

  #jump(revision: number): void {
    this.jumpRevision = revision;
    this.revision = revision;
    this.compactRevision = revision;
  }

  #txn(request: TxnRequest): void {
    const { compare, success, failure } = request;
    const ops = compare.every((one) => this.#holds(one)) ? success : failure;
    if (ops.some((op) => op.kind === "put" && !this.#allows(op.put))) return;
    if (ops.some((op) => op.kind === "range" && !this.#canRead(op.range.revision))) return;
    this.#commit(ops.flatMap((op) => this.#changesOf(op)));
  }

  #changesOf(op: RequestOp): Change[] {
    if (op.kind === "put") return [putOf(op.put)];
    if (op.kind !== "deleteRange") return [];
    return this.#keysIn(op.deleteRange.key, op.deleteRange.rangeEnd).map((key) => ({ key }));
  }

  #allows({ lease }: PutRequest): boolean {
    return lease === 0n || this.leases.has(lease);
  }

  #canRead(revision: number): boolean {
    return revision === 0 || (revision >= this.compactRevision && revision <= this.revision);
  }

  #keysIn(key: Uint8Array, rangeEnd: Uint8Array): string[] {
    return [...this.#now.keys()].filter((name) => isIn(name, key, rangeEnd)).sort();
  }

  #holds({ key, target, result, operand }: Compare): boolean {
    const known = this.#now.get(toBinaryKey(key));
    if (target === CompareTarget.value) {
      if (known === undefined) return false;
      const same = known.value === toBinaryKey(operand as Uint8Array);
      return result === CompareResult.equal ? same : !same;
    }
    const actual = { [CompareTarget.version]: known?.version, [CompareTarget.mod]: known?.modRevision };
    const value = actual[target as keyof typeof actual] ?? 0;
    const wanted = Number(operand ?? 0);
    if (result === CompareResult.equal) return value === wanted;
    if (result === CompareResult.notEqual) return value !== wanted;
    return result === CompareResult.greater ? value > wanted : value < wanted;
  }

  /** Applies the changes of one request as a single revision. */
  #commit(changes: readonly Change[]): void {
    if (changes.length === 0) return;
    const revision = ++this.revision;
    const events = changes.map((change): TruthEvent => {
      const { key } = change;
      if (!("value" in change)) {
        this.#now.delete(key);
        return { kind: "delete", key, revision, now: undefined };
      }
      const before = this.#now.get(key);
      const now: TruthKey = {
        value: change.value,
        createRevision: before?.createRevision ?? revision,
        modRevision: revision,
        version: (before?.version ?? 0) + 1,
        lease: change.lease,
      };
      this.#now.set(key, now);
      return { kind: "put", key, revision, now };
    });
    if (this.#events.push(events) % statesEvery === 0) this.#states.push(new Map(this.#now));
  }
}

/** A put, or a delete if there is no value. */
type Change =
  { readonly key: string } | { readonly key: string; readonly value: string; readonly lease: LeaseId };

const putOf = ({ key, value, lease }: PutRequest): Change => ({
  key: toBinaryKey(key),
  value: toBinaryKey(value),
  lease,
});

function sameEntry(a: Entry, b: Entry): boolean {
  if (a.type !== b.type || a.term !== b.term || a.data.length !== b.data.length) return false;
  return a.data.every((byte, i) => byte === b.data[i]);
}
