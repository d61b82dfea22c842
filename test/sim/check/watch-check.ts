/** Checks that a watcher receives every event in its range exactly once and in order, across reconnects. */
import type { WatchResponse } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Event_EventType } from "../../../src/codec/gen/mvccpb/kv_pb.ts";
import { toBinaryKey } from "../../../src/lib/binary-key.ts";
import { jumpRevisions, type Truth, type TruthEvent } from "./truth.ts";
import { Violation } from "./violation.ts";

export interface WatchedRange {
  readonly from: string;
  readonly to: string;
}

export class WatchCheck {
  readonly #truth: Truth;
  readonly #name: string;
  readonly range: WatchedRange;
  /** The first revision that has not been received completely. */
  next: number;
  /** The number of events of revision `next` received so far. */
  #seenOfNext = 0;
  #mayHaveLostEvents = false;
  events = 0;
  compactions = 0;

  constructor(truth: Truth, name: string, range: WatchedRange, next: number) {
    this.#truth = truth;
    this.#name = name;
    this.range = range;
    this.next = next;
  }

  /** Records that a new stream starts at revision `next`. */
  reconnected(): void {
    this.#seenOfNext = 0;
  }

  /**
   * Call when the log has lost entries. The watcher may have received their events, or may still do so. From
   * now on it is only checked that a revision jump cancels it.
   */
  logRolledBack(): void {
    this.#mayHaveLostEvents = true;
  }

  received(response: WatchResponse): void {
    const revision = Number(response.header?.revision ?? 0n);
    if (!response.canceled && !response.created && revision > this.next + jumpRevisions / 2)
      this.#fail("complete", `was not cancelled by the jump from revision ${this.next} to ${revision}`);
    if (this.#mayHaveLostEvents) {
      if (response.canceled) this.next = Math.max(this.next, Number(response.compactRevision));
      else if (!response.created) this.next = Math.max(this.next, revision + 1);
      return;
    }
    if (response.canceled) {
      this.#canceled(response);
      return;
    }
    for (const event of response.events) {
      const kv = event.kv!;
      const isPut = event.type === Event_EventType.PUT;
      this.#take({
        key: toBinaryKey(kv.key),
        revision: Number(kv.modRevision),
        value: isPut ? toBinaryKey(kv.value) : undefined,
        version: Number(kv.version),
      });
    }
    // A response implies that everything up to its revision was sent, unless it is a create response or a
    // fragment.
    if (response.created || response.fragment) return;
    // A client that resumed from this revision would get duplicate events.
    if (revision < this.next - 1) {
      this.#fail(
        "ordered and unique",
        `was notified of revision ${revision}, and had seen up to ${this.next - 1}`,
      );
    }
    this.#seenUpTo(revision);
  }

  #take(event: { key: string; revision: number; value: string | undefined; version: number }): void {
    this.events++;
    if (event.revision < this.next) {
      this.#fail(
        "ordered and unique",
        `got an event of revision ${event.revision}, and had seen up to ${this.next - 1}`,
      );
    }
    if (event.revision > this.next) this.#seenUpTo(event.revision - 1);

    const remaining = this.#wantedAt(event.revision).slice(this.#seenOfNext);
    const skipped = remaining.findIndex(
      ({ key, now }) =>
        key === event.key && now?.value === event.value && (now?.version ?? 0) === event.version,
    );
    if (skipped < 0) this.#fail("accurate", `got an unexpected event at revision ${event.revision}`);
    if (skipped > 0) this.#fail("complete", `is missing earlier events of revision ${event.revision}`);

    this.#seenOfNext++;
  }

  #seenUpTo(revision: number): void {
    if (revision > this.#truth.revision)
      this.#fail("accurate", `was notified of revision ${revision}, which was never committed`);
    while (this.next <= revision) {
      if (this.#wantedAt(this.next).length !== this.#seenOfNext) {
        this.#fail("complete", `is missing events of revision ${this.next}, and is at ${revision}`);
      }
      this.next++;
      this.#seenOfNext = 0;
    }
  }

  #canceled({ compactRevision, cancelReason }: WatchResponse): void {
    const compacted = Number(compactRevision);
    if (compacted === 0) this.#fail("alive", `was cancelled: ${cancelReason}`);
    if (compacted > this.#truth.compactRevision || compacted < this.next) {
      this.#fail("complete", `was notified that revision ${this.next} is compacted (${compacted})`);
    }
    this.compactions++;
    this.next = compacted;
    this.#seenOfNext = 0;
  }

  #wantedAt(revision: number): TruthEvent[] {
    const { from, to } = this.range;
    return this.#truth.eventsAt(revision).filter(({ key }) => key >= from && key < to);
  }

  /** Whether all committed events have been received. */
  get isComplete(): boolean {
    if (this.next < this.#truth.jumpRevision) return false;
    if (this.#mayHaveLostEvents) return true;
    for (let revision = this.next; revision <= this.#truth.revision; revision++) {
      if (this.#wantedAt(revision).length > this.#seenOfNext) return false;
    }
    return true;
  }

  #fail(guarantee: string, what: string): never {
    throw new Violation(`watches are ${guarantee}`, `${this.#name} ${what}`);
  }
}
