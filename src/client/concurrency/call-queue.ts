/**
 * Makes the calls of one client that compete for a key wait in memory, where waiting costs the server
 * nothing.
 */

/** A call's position in the queues of its keys. */
export interface Ticket {
  /** Resolves when the call may run. Undefined if it need not wait. */
  readonly admitted: Promise<void> | undefined;
  /** Whether another call waits for one of the keys. */
  hasWaiters(): boolean;
  /** Leaves all queues, whether or not the call was admitted. Idempotent. */
  leave(): void;
}

/** The calls of one key. Waiters form a linked list, so that any of them can leave in constant time. */
interface Line {
  readonly id: string;
  admittedCount: number;
  first: Waiter | undefined;
  last: Waiter | undefined;
}

interface Waiter {
  readonly line: Line;
  /** Undefined once the waiter has been admitted. */
  onAdmitted: (() => void) | undefined;
  previous: Waiter | undefined;
  next: Waiter | undefined;
}

/**
 * A first-in, first-out queue per key. A call enters the queues of all its keys at once, so it waits only for
 * earlier calls, and calls with overlapping keys cannot deadlock. A key without calls uses no memory.
 */
export class CallQueue {
  readonly #concurrency: number;
  readonly #lines = new Map<string, Line>();

  /** @param concurrency The number of calls per key that are admitted at the same time. */
  constructor(concurrency: number) {
    this.#concurrency = concurrency;
  }

  /** The caller must eventually call `leave` on the result. */
  enter(ids: readonly string[]): Ticket {
    const admission = Promise.withResolvers<void>();
    const distinctIds = new Set(ids);
    let blockedCount = distinctIds.size;
    const onAdmitted = (): void => {
      blockedCount--;
      if (blockedCount === 0) admission.resolve();
    };

    const waiters = Array.from(distinctIds, (id) => this.#append(id, onAdmitted));
    return {
      admitted: blockedCount === 0 ? undefined : admission.promise,
      hasWaiters: () => waiters.some(({ line }) => line.first !== undefined),
      leave: () => {
        for (const waiter of waiters.splice(0)) this.#remove(waiter);
      },
    };
  }

  #append(id: string, onAdmitted: () => void): Waiter {
    const line = this.#lines.get(id) ?? { id, admittedCount: 0, first: undefined, last: undefined };
    this.#lines.set(id, line);

    const waiter: Waiter = { line, onAdmitted, previous: line.last, next: undefined };
    if (line.last === undefined) line.first = waiter;
    else line.last.next = waiter;
    line.last = waiter;

    this.#admitNext(line);
    return waiter;
  }

  #remove(waiter: Waiter): void {
    const { line } = waiter;
    if (waiter.onAdmitted === undefined) line.admittedCount--;
    else unlink(waiter);

    this.#admitNext(line);
    if (line.admittedCount === 0) this.#lines.delete(line.id);
  }

  #admitNext(line: Line): void {
    const waiter = line.first;
    if (waiter === undefined || line.admittedCount === this.#concurrency) return;

    unlink(waiter);
    line.admittedCount++;
    waiter.onAdmitted!();
    waiter.onAdmitted = undefined;
  }
}

function unlink(waiter: Waiter): void {
  const { line, previous, next } = waiter;
  if (previous === undefined) line.first = next;
  else previous.next = next;

  if (next === undefined) line.last = previous;
  else next.previous = previous;

  waiter.previous = undefined;
  waiter.next = undefined;
}
