/**
 * The events of one slice of history. A revision can delete any number of keys, and an event takes ten times
 * the memory of its key. Long runs of deletions are therefore kept as keys only, and their events are created
 * again on each pass.
 */

import type { Revision } from "../../../lib/ids.ts";
import { tombstoneOf } from "../../../storage/backend/range-tombstone.ts";
import type { MvccStore } from "../store.ts";
import type { StoreEvent } from "../types.ts";
import { VersionEvent } from "./version-event.ts";

/** A page is encoded in one step. Large values are not copied, so a step copies about 1 MiB at most. */
const pageEvents = 256;
/** A page also ends after keys of this total length. */
const pageKeyBytes = 256 * 1024;
/** The first pages keep their events, and with them the previous values that have been read. */
const plainPages = 8;

interface PackedDeletions {
  readonly revision: Revision;
  /** The concatenated keys. */
  readonly keys: string;
  readonly keyEnds: Uint32Array;
}

export class EventList {
  length = 0;
  revisionCount = 0;
  /** Both are 0 while the list is empty. */
  firstRevision = 0 as Revision;
  lastRevision = 0 as Revision;
  /** Set once the slice holds too much for any further page to keep its events. */
  packsAll = false;
  readonly #source: Pick<MvccStore, "keyValueAt">;
  readonly #fullPages: (StoreEvent[] | PackedDeletions)[] = [];
  #page: StoreEvent[] = [];
  #pageKeyBytes = 0;

  constructor(source: Pick<MvccStore, "keyValueAt">) {
    this.#source = source;
  }

  /** Revisions must not decrease. */
  push(event: StoreEvent): void {
    if (this.#page.length === pageEvents || this.#pageKeyBytes >= pageKeyBytes) this.#closePage();
    this.#page.push(event);
    this.#pageKeyBytes += event.binaryKey.length;
    this.#count(event.modRevision, 1);
  }

  get pageCount(): number {
    return this.#fullPages.length + (this.#page.length > 0 ? 1 : 0);
  }

  page(index: number): readonly StoreEvent[] {
    const page = this.#fullPages[index] ?? this.#page;
    if (Array.isArray(page)) return page;

    const { revision, keys, keyEnds } = page;
    return Array.from(keyEnds, (end, at) => {
      const key = keys.slice(keyEnds[at - 1] ?? 0, end);
      return new VersionEvent(tombstoneOf(key, revision, 0), this.#source);
    });
  }

  *[Symbol.iterator](): Generator<StoreEvent, void, undefined> {
    for (let index = 0; index < this.pageCount; index++) yield* this.page(index);
  }

  /** Returns the events that `isWanted` accepts. It must depend only on their kind and revision. */
  filter(isWanted: (event: Pick<StoreEvent, "kind" | "modRevision">) => boolean): EventList {
    const wanted = new EventList(this.#source);
    this.#distribute((event) => (isWanted(event) ? wanted : undefined));
    return wanted;
  }

  /** Returns one list for each revision, in order. */
  byRevision(): EventList[] {
    const lists: EventList[] = [];
    this.#distribute(({ modRevision }) => {
      if (lists.at(-1)?.lastRevision !== modRevision) lists.push(new EventList(this.#source));
      return lists.at(-1);
    });
    return lists;
  }

  /** Appends each event to the list that `listOf` returns for it, if any. Packed deletions stay packed. */
  #distribute(listOf: (event: Pick<StoreEvent, "kind" | "modRevision">) => EventList | undefined): void {
    for (const page of [...this.#fullPages, this.#page]) {
      if (Array.isArray(page)) {
        for (const event of page) listOf(event)?.push(event);
        continue;
      }

      const list = listOf({ kind: "delete", modRevision: page.revision });
      if (list === undefined) continue;
      list.#closePage();
      list.#fullPages.push(page);
      list.#count(page.revision, page.keyEnds.length);
    }
  }

  #count(revision: Revision, events: number): void {
    if (this.length === 0) this.firstRevision = revision;
    if (revision !== this.lastRevision) this.revisionCount++;
    this.lastRevision = revision;
    this.length += events;
  }

  #closePage(): void {
    const page = this.#page;
    if (page.length === 0) return;

    const isInRun = ({ kind, modRevision }: StoreEvent) =>
      kind === "delete" && modRevision === this.lastRevision;
    const mayPack = this.packsAll || this.#fullPages.length >= plainPages;
    const isPacked = mayPack && page.every(isInRun);
    this.#fullPages.push(isPacked ? pack(page) : page);
    this.#page = [];
    this.#pageKeyBytes = 0;
  }
}

function pack(deletions: readonly StoreEvent[]): PackedDeletions {
  const keys = deletions.map(({ binaryKey }) => binaryKey);
  const keyEnds = new Uint32Array(keys.length);
  for (const [at, key] of keys.entries()) keyEnds[at] = (keyEnds[at - 1] ?? 0) + key.length;
  return { revision: deletions[0]!.modRevision, keys: keys.join(""), keyEnds };
}
