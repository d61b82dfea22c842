/** Checks what a load has observed, across any number of restarts. */
import assert from "node:assert/strict";
import { eventually, type PollOptions } from "../../src/lib/testing/eventually.ts";

/** Something that a load has seen. No key is put twice. */
export interface Observation {
  readonly kind: "acknowledged" | "watched put" | "watched delete";
  readonly key: string;
  readonly revision: number;
}

/** The revision of each key. */
export type Revisions = Readonly<Record<string, number>>;

export interface JsonRange {
  readonly kvs?: readonly { readonly key: string; readonly mod_revision: string | number }[];
}

/** The number of acknowledged writes that shows that a store serves. */
const progressWrites = 100;

export class Ledger {
  /** The first write to an empty store has revision 2. */
  watchFrom = 2;
  readonly #acknowledged = new Map<string, number>();
  readonly #watched = new Map<string, number>();
  readonly #deleted = new Set<string>();
  readonly #expires: (key: string) => boolean;
  #failure: unknown;

  /** `expires` tells whether the load has put a key with a TTL. No other key may be deleted. */
  constructor(expires: (key: string) => boolean = () => false) {
    this.#expires = expires;
  }

  get acknowledgedCount(): number {
    return this.#acknowledged.size;
  }

  /** The writes that have been acknowledged so far, except for those that expire. */
  get permanent(): Revisions {
    return Object.fromEntries([...this.#acknowledged].filter(([key]) => !this.#expires(key)));
  }

  /** The highest revision of an acknowledged write, or 0. */
  get lastRevision(): number {
    return [...this.#acknowledged.values()].reduce((last, revision) => Math.max(last, revision), 0);
  }

  acknowledge(key: string, revision: number): void {
    this.#acknowledged.set(key, revision);
  }

  /** Expects a restore to discard the writes after `revision`, and returns their number. */
  rollBackTo(revision: number): number {
    const discarded = [...this.#acknowledged].filter(([, written]) => written > revision);
    for (const [key] of discarded) this.#acknowledged.delete(key);
    return discarded.length;
  }

  add({ kind, key, revision }: Observation): void {
    if (kind === "acknowledged") {
      this.acknowledge(key, revision);
      return;
    }

    // Each revision of the load has one event.
    if (revision !== this.watchFrom)
      this.fail(new Error(`the watch got revision ${revision}, expected ${this.watchFrom}`));
    this.watchFrom = revision + 1;

    if (kind === "watched put") this.#watched.set(key, revision);
    else if (this.#expires(key)) this.#deleted.add(key);
    else this.fail(new Error(`${key} was deleted at revision ${revision}`));
  }

  /** Makes `progress` and `confirm` reject with the first `error`. */
  fail(error: unknown): void {
    this.#failure ??= error;
  }

  /** Waits until `count` further writes are acknowledged. */
  progress(count: number, options?: PollOptions): Promise<void> {
    const target = this.#acknowledged.size + count;
    return this.#until("writes are acknowledged", () => this.#acknowledged.size >= target, options);
  }

  /**
   * Waits until the running load has made further writes, its watch has reported every acknowledged one, and
   * the keys with a TTL among those have expired.
   */
  async confirm(): Promise<void> {
    await this.progress(progressWrites);

    for (const [key, revision] of [...this.#acknowledged]) {
      await this.#until(`the watch reaches revision ${revision}`, () => this.watchFrom > revision);
      assert.equal(this.#watched.get(key), revision, `the watch lacks the acknowledged write of ${key}`);
      if (this.#expires(key)) await this.#until(`${key} expires`, () => this.#deleted.has(key));
    }
  }

  #until(what: string, condition: () => boolean, options?: PollOptions): Promise<void> {
    const holds = () => {
      if (this.#failure !== undefined) throw this.#failure;
      return condition();
    };
    return eventually(what, holds, options);
  }
}

/** Takes the response to a range request as JSON, from the gateway or from `etcdctl get -w json`. */
export function revisionsOf({ kvs = [] }: JsonRange): Revisions {
  const entries = kvs.map((kv) => [Buffer.from(kv.key, "base64").toString(), Number(kv.mod_revision)]);
  return Object.fromEntries(entries);
}

/** Asserts that `stored` has each of the `acknowledged` writes, with its revision. */
export function assertNothingLost(stored: Revisions, acknowledged: Revisions): void {
  for (const [key, revision] of Object.entries(acknowledged))
    assert.equal(stored[key], revision, `the acknowledged write of ${key} is lost`);
}
