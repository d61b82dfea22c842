/**
 * Schedules password jobs round-robin by host, then by user. After a wrong password, further attempts from
 * that host for that user get low priority, so that password guessing does not delay legitimate users. They
 * are not starved, because the failure may have been a typo.
 */
import { FairQueue } from "../../lib/fair-queue.ts";

/** Under contention, one in this many jobs is taken from the low-priority queue. */
const lowPriorityInterval = 8;
/** Maximum number of tracked (host, user) failures. The least recently tried are evicted first. */
const failuresMax = 10_000;

/**
 * The client host and the user, represented by the stored hash. The hash is empty for jobs that create one.
 */
export type PasswordPath = readonly [source: string, hash: string];

export class PasswordScheduler<Item> {
  readonly #normal = new FairQueue<Item>();
  readonly #lowPriority = new FairQueue<Item>();
  readonly #failures = new Set<string>();
  #dequeues = 0;

  get size(): number {
    return this.#normal.size + this.#lowPriority.size;
  }

  /** Number of queued items for a host, or for one user of a host. */
  sizeUnder(path: readonly string[]): number {
    return this.#normal.sizeUnder(path) + this.#lowPriority.sizeUnder(path);
  }

  put(path: PasswordPath, item: Item): void {
    const queue = this.#failures.has(nameOf(path)) ? this.#lowPriority : this.#normal;
    queue.put(path, item);
  }

  /** Dequeues the next item, or returns undefined if there is none. */
  take(): Item | undefined {
    const prefersLowPriority = ++this.#dequeues % lowPriorityInterval === 0;
    const [first, second] = prefersLowPriority
      ? [this.#lowPriority, this.#normal]
      : [this.#normal, this.#lowPriority];
    return first.take() ?? second.take();
  }

  /** Returns false if the item is no longer queued. */
  remove(path: PasswordPath, item: Item): boolean {
    return this.#normal.remove(path, item) || this.#lowPriority.remove(path, item);
  }

  /** Records whether a password was correct, and reprioritizes the queued items of that host and user. */
  recordResult(path: PasswordPath, isCorrect: boolean): void {
    const name = nameOf(path);
    this.#failures.delete(name);
    if (!isCorrect) this.#failures.add(name);
    if (this.#failures.size > failuresMax) this.#failures.delete(this.#failures.values().next().value!);
    const from = isCorrect ? this.#lowPriority : this.#normal;
    for (const item of from.removeAll(path)) this.put(path, item);
  }
}

const nameOf = ([source, hash]: PasswordPath): string => `${source}\n${hash}`;
