/**
 * Checks client responses against the committed history: every acknowledged write is in the log, every read
 * matches the key space at its header revision, and revisions never decrease across sequential calls.
 */

import type { KeyValue } from "../../../src/codec/gen/mvccpb/kv_pb.ts";
import { toBinaryKey } from "../../../src/lib/binary-key.ts";
import type { Truth, TruthKey } from "./truth.ts";
import { Violation } from "./violation.ts";

export class ResponseCheck {
  readonly #truth: Truth;
  /** The highest revision returned to any client. */
  #latest = 1;
  checked = 0;

  constructor(truth: Truth) {
    this.#truth = truth;
  }

  /**
   * The lowest revision that a call starting now may return. Read it before the call and pass it to `ended`.
   */
  get floor(): number {
    return this.#latest;
  }

  /** Checks a completed linearizable call. `floor` was read when it started. */
  ended(what: string, revision: number, floor: number): void {
    this.checked++;
    if (revision < floor) {
      throw new Violation("linearizable", `${what} returned revision ${revision} after ${floor} was seen`);
    }
    this.#known(what, revision);
    this.#latest = Math.max(this.#latest, revision);
  }

  #known(what: string, revision: number): void {
    if (revision > this.#truth.revision) {
      throw new Violation("durable", `${what} returned revision ${revision}, which was never committed`);
    }
  }

  /** Checks that an acknowledged write is in the log at its revision. */
  acknowledged(what: string, revision: number, changes: readonly { key: string; value?: string }[]): void {
    this.#known(what, revision);
    const events = this.#truth.eventsAt(revision);
    const same = (key: string, value: string | undefined) =>
      events.some((event) => event.key === key && event.now?.value === value);
    for (const { key, value } of changes) {
      if (!same(key, value)) throw new Violation("durable", `${what} is not in revision ${revision}`);
    }
  }

  /** Checks a read of one key. */
  read(what: string, key: string, revision: number, kv: KeyValue | undefined): void {
    this.checked++;
    this.#known(what, revision);
    if (!isSame(this.#truth.keyAt(key, revision), kv)) {
      throw new Violation("reads", `${what} does not match the state at revision ${revision}`);
    }
  }

  /** Checks a range read. */
  readRange(what: string, from: string, to: string, revision: number, kvs: readonly KeyValue[]): void {
    this.checked++;
    this.#known(what, revision);
    const state = [...this.#truth.stateAt(revision)].filter(([key]) => key >= from && key < to);
    const found = new Map(kvs.map((kv) => [toBinaryKey(kv.key), kv]));
    if (found.size === state.length && state.every(([key, known]) => isSame(known, found.get(key)))) return;
    throw new Violation("reads", `${what} does not match the state at revision ${revision}`);
  }
}

function isSame(known: TruthKey | undefined, kv: KeyValue | undefined): boolean {
  if (known === undefined || kv === undefined) return known === undefined && kv === undefined;
  return (
    known.value === toBinaryKey(kv.value) &&
    known.version === Number(kv.version) &&
    known.modRevision === Number(kv.modRevision) &&
    known.createRevision === Number(kv.createRevision) &&
    known.lease === kv.lease
  );
}
