/**
 * Checks that a served state is one that the history had. A member may lack the last writes, but nothing
 * excuses a value that was not written, a gap, or a change that is undone while later ones are kept.
 *
 * A loss forks the history, so the state must show which branch it is on. The client therefore creates
 * *markers*, which are keys that it never changes, and changes *items* between them: other keys, leases and
 * users. The markers in a state decide which of those changes it must have, and which it cannot have.
 */

import { Violation } from "./violation.ts";

export interface Marker {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
}

export interface ServedState {
  readonly markers: readonly Marker[];
  /** The values by name. */
  readonly items: ReadonlyMap<string, string>;
}

/** One request. It stays without an outcome if the call fails, and may then take effect at any time. */
export interface Change {
  /** The new values by name. Undefined deletes the item. */
  readonly values: ReadonlyMap<string, string | undefined>;
  /** The epoch of `LossCheck` in which it was sent. */
  readonly epoch: number;
  isAcknowledged?: true;
  /** Every state with this change has that marker. */
  follows?: string | undefined;
  /** Every state with that marker has this change. */
  precedes?: string;
}

/** What is known of a marker, from its acknowledgment and from the first state that had it. */
interface Origin {
  createRevision?: number;
  /** Every state with this marker has that one. */
  follows?: string | undefined;
  /** The markers before it, and no others. */
  earlier?: { readonly keys: readonly string[]; readonly count: number };
}

export const isMarker = (key: string): boolean => key.startsWith("k");
export const valueOfMarker = (key: string): string => key.padEnd(1_000, ".");

/** What the faults have excused. */
export interface Excuses {
  /** The keys that a repair may have deleted or returned to an earlier value, with its epoch. */
  readonly lostRows: ReadonlyMap<string, number>;
  /** Whether a repair may have skipped a write or applied a rejected one, which shifts later revisions. */
  readonly mayShiftRevisions: boolean;
}

export class StateCheck {
  readonly #origins = new Map<string, Origin>();
  /** The changes of each item, in the order in which they were sent. */
  readonly #changes = new Map<string, Change[]>();
  /** The last marker that the cluster has shown since writes could last be lost. */
  #lastMarker: string | undefined;
  /** The changes that it has acknowledged since then, and after that marker. */
  #unmarked: Change[] = [];

  /** Call it when writes may have been lost. The next ones may continue an earlier state. */
  onFork(): void {
    this.#lastMarker = undefined;
    this.#unmarked = [];
  }

  /** Returns the key of a marker that the client is about to send. */
  newMarker(): string {
    const key = `k${this.#origins.size + 1}`;
    this.#origins.set(key, {});
    return key;
  }

  /** Call it only if there has been no fork since the marker was sent. */
  onMarked(key: string, createRevision: number): void {
    Object.assign(this.#origins.get(key)!, { createRevision, follows: this.#lastMarker });
    for (const change of this.#unmarked) change.precedes = key;

    this.#lastMarker = key;
    this.#unmarked = [];
  }

  /** Call it before the request is sent. */
  newChange(values: Change["values"], epoch: number): Change {
    const change = { values, epoch };
    for (const name of values.keys()) this.#changes.set(name, [...(this.#changes.get(name) ?? []), change]);
    return change;
  }

  /** Call it only if there has been no fork since the change was sent. */
  onChanged(change: Change): void {
    change.isAcknowledged = true;
    change.follows = this.#lastMarker;
    this.#unmarked.push(change);
  }

  /** Call it for a request that has certainly had no effect. */
  onRefused(change: Change): void {
    for (const name of change.values.keys()) this.#changes.get(name)!.pop();
  }

  /**
   * Call it only if there has been no fork since the read was sent.
   * @throws Violation
   */
  onServed({ markers, items }: ServedState, excuses: Excuses): void {
    const inOrder = markers.toSorted((a, b) => a.createRevision - b.createRevision);
    for (const marker of inOrder) this.#checkMarker(marker, excuses);

    const keys = inOrder.map(({ key }) => key);
    const present = new Set(keys);
    const mayHave = (key: string | undefined) =>
      key === undefined || present.has(key) || excuses.lostRows.has(key);
    this.#checkOrder(keys, mayHave, excuses.lostRows);

    const unmarked = new Set(this.#unmarked);
    const mustHave = (change: Change) => unmarked.has(change) || present.has(change.precedes ?? "");
    for (const name of new Set([...items.keys(), ...this.#changes.keys()])) {
      const changes = this.#changes.get(name) ?? [];
      const lostEpoch = excuses.lostRows.get(name) ?? -1;
      const latest = changes.findLastIndex((change) => change.epoch > lostEpoch && mustHave(change));
      const isCurrent = (change: Change, at: number) => at >= latest || !change.isAcknowledged;
      const candidates = changes.filter(isCurrent).filter(({ follows }) => mayHave(follows));

      const values = candidates.map((change) => change.values.get(name));
      const possible = latest < 0 ? [undefined, ...values] : values;
      if (!possible.includes(items.get(name)))
        throw new Violation("state", describeImpossible(name, items.get(name), changes, possible));
    }

    this.#lastMarker = keys.at(-1);
  }

  #checkMarker({ key, value, createRevision }: Marker, { mayShiftRevisions }: Excuses): void {
    const origin = this.#origins.get(key);
    if (origin === undefined || value !== valueOfMarker(key))
      throw new Violation("state", `${key} has a value that was never written`);

    origin.createRevision ??= createRevision;
    if (createRevision !== origin.createRevision && !mayShiftRevisions)
      throw new Violation("state", `${key} has revision ${createRevision}, and had ${origin.createRevision}`);
  }

  /** A marker belongs to one branch, so it always follows the same others. */
  #checkOrder(keys: readonly string[], mayHave: (key?: string) => boolean, lostRows: Excuses["lostRows"]) {
    const isKept = (key: string) => !lostRows.has(key);

    for (const [count, key] of keys.entries()) {
      const origin = this.#origins.get(key)!;
      if (!mayHave(origin.follows))
        throw new Violation("state", `${key} is served without the earlier ${origin.follows}`);

      origin.earlier ??= { keys, count };
      const before = origin.earlier.keys.slice(0, origin.earlier.count).findLast(isKept);
      const now = keys.slice(0, count).findLast(isKept);
      if (now !== before) throw new Violation("state", `${key} follows ${now}, and has followed ${before}`);
    }
  }
}

function describeImpossible(
  name: string,
  value: string | undefined,
  changes: readonly Change[],
  possible: readonly (string | undefined)[],
): string {
  const wasWritten = value === undefined || changes.some(({ values }) => values.get(name) === value);
  if (!wasWritten) return `${name} has a value that was never written`;

  const textOf = (one: string | undefined) => one ?? "absent";
  return `${name} is ${textOf(value)}, but beside these markers it is ${possible.map(textOf).join(" or ")}`;
}
