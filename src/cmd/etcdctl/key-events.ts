/**
 * Reads the retained events of one key, with calls that etcd has too. A watch makes the server scan the
 * history of all keys from its start on, so it covers as few revisions as possible, and none if a few reads
 * suffice.
 */
import type { Client } from "../../client/client.ts";
import { range } from "../../client/methods/kv.ts";
import { hasReason } from "../../codec/errors/etcd-error.ts";
import type { Event, KeyValue } from "../../codec/gen/plain.ts";
import type { CtlCall } from "./call.ts";
import { type HistoryEnd, UnconfirmedHistoryError, watchUntil } from "./watch-until.ts";

/** Each of these versions takes a round trip. */
const walkedVersionsMax = 32;
/** A page ends with the watch response that reaches one of these. */
const pageEventsMax = 1000;
const pageBytesMax = 4 * 1024 * 1024;

export interface EventPage {
  /** Oldest first. */
  readonly events: readonly Event[];
  /** The key's changes up to this revision are compacted, unless they are among the events. */
  readonly compacted: bigint;
}

const putOf = (kv: KeyValue): Event => ({ type: 0, kv, prev_kv: undefined });

export class KeyEvents {
  readonly #call: CtlCall;
  readonly #client: Client;
  readonly #key: Uint8Array;

  constructor(call: CtlCall, client: Client, key: Uint8Array) {
    this.#call = call;
    this.#client = client;
    this.#key = key;
  }

  /**
   * Yields all events, in at least one page.
   * @throws UnconfirmedHistoryError after the events that have arrived.
   */
  async *all(): AsyncGenerator<EventPage> {
    yield* this.#between(1n, (await this.#current()).end);
  }

  /** Returns the latest `limit` events. */
  async latest(limit: number): Promise<EventPage> {
    const { kv, end } = await this.#current();
    // Otherwise the key may have existed before, and only a watch finds a deletion.
    const hasEnough = kv !== undefined && kv.version >= limit;
    if (hasEnough && limit <= walkedVersionsMax) return this.#walkBack(kv, limit);

    const startRevision = hasEnough ? await this.#startOfLatest(kv, limit) : 1n;
    const events: Event[] = [];
    let compacted = 0n;
    for await (const page of this.#between(startRevision, end)) {
      compacted = page.compacted;
      for (const event of page.events) events.push(event);
      if (events.length > 2 * limit) events.splice(0, events.length - limit);
    }
    // A watch that starts exactly at the compaction revision does not report the compaction.
    if (hasEnough && events.length < limit && compacted === 0n) compacted = startRevision;
    return { events: events.slice(-limit), compacted };
  }

  async #current(): Promise<{ readonly kv: KeyValue | undefined; readonly end: HistoryEnd }> {
    const { kvs, header } = await this.#client.unary(range, { key: this.#key }, this.#call.timeout);
    const [kv] = kvs;
    return { kv, end: { revision: kv?.mod_revision ?? header?.revision ?? 0n, hasEvent: kv !== undefined } };
  }

  async #at(revision: bigint, keys_only = false): Promise<KeyValue | undefined> {
    const request = { key: this.#key, revision, keys_only };
    return (await this.#client.unary(range, request, this.#call.timeout)).kvs[0];
  }

  async #walkBack(current: KeyValue, limit: number): Promise<EventPage> {
    const versions = [current];
    while (versions.length < limit) {
      const { mod_revision } = versions[0]!;
      const previous = await this.#at(mod_revision - 1n).catch(unlessCompacted);
      if (previous === undefined) return { events: versions.map(putOf), compacted: mod_revision };
      versions.unshift(previous);
    }
    return { events: versions.map(putOf), compacted: 0n };
  }

  /** Bisects for the revision of the oldest of the latest `limit` versions, or of the oldest retained one. */
  async #startOfLatest(current: KeyValue, limit: number): Promise<bigint> {
    const oldestVersion = current.version - BigInt(limit) + 1n;
    let low = current.create_revision;
    let high = current.mod_revision;
    while (low < high) {
      const middle = (low + high) / 2n;
      const kv = await this.#at(middle, true).catch(unlessCompacted);
      if (kv === undefined || kv.version < oldestVersion) low = middle + 1n;
      else high = kv.mod_revision;
    }
    return high;
  }

  /** Yields at least one page. A compacted `startRevision` yields all retained events. */
  async *#between(startRevision: bigint, end: HistoryEnd, compacted = 0n): AsyncGenerator<EventPage> {
    // Compaction keeps the version that was current, but no watch reports it.
    const survivor = compacted === 0n ? undefined : await this.#at(compacted);
    let events = survivor === undefined ? [] : [putOf(survivor)];
    let bytes = 0;
    let hasYielded = false;

    try {
      for await (const found of watchUntil(this.#call, this.#client, this.#key, startRevision, end)) {
        if (typeof found === "bigint") {
          if (hasYielded) throw new Error("the history was compacted while it was being read; try again");
          events = [];
          return yield* this.#between(found + 1n, end, found);
        }

        if (events.length >= pageEventsMax || bytes >= pageBytesMax) {
          yield { events, compacted };
          hasYielded = true;
          events = [];
          bytes = 0;
        }
        events = events.concat(found);
        bytes += found.reduce((sum, { kv }) => sum + kv!.value.length, 0);
      }
    } catch (error) {
      // The value of a deleted key is of use even if later versions may be missing.
      if (error instanceof UnconfirmedHistoryError && events.length > 0) yield { events, compacted };
      throw error;
    }
    yield { events, compacted };
  }
}

function unlessCompacted(error: unknown): undefined {
  if (!hasReason(error, "compacted")) throw error;
}
