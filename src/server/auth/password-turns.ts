/**
 * Schedules password jobs round-robin by host, then by user. After a wrong password, further attempts from
 * that host for that user get low priority, so that password guessing does not delay legitimate users. They
 * are not starved, because the failure may have been a typo.
 */
import { FairQueue } from "../../lib/fair-queue.ts";

/** Under contention, one in this many jobs is taken from the low-priority queue. */
const doubtedTurn = 8;
/** Maximum number of tracked (host, user) failures. The least recently tried are evicted first. */
const doubtedMax = 10_000;

/**
 * The client host and the user, represented by the stored hash. The hash is empty for jobs that create one.
 */
export type PasswordPath = readonly [source: string, hash: string];

export class PasswordTurns<Item> {
  readonly #trusted = new FairQueue<Item>();
  readonly #doubted = new FairQueue<Item>();
  readonly #wrong = new Set<string>();
  #turns = 0;

  get size(): number {
    return this.#trusted.size + this.#doubted.size;
  }

  /** Number of queued items for a host, or for one user of a host. */
  sizeUnder(path: readonly string[]): number {
    return this.#trusted.sizeUnder(path) + this.#doubted.sizeUnder(path);
  }

  put(path: PasswordPath, item: Item): void {
    const queue = this.#wrong.has(nameOf(path)) ? this.#doubted : this.#trusted;
    queue.put(path, item);
  }

  /** Dequeues the next item, or returns undefined if there is none. */
  take(): Item | undefined {
    const isDoubtedTurn = ++this.#turns % doubtedTurn === 0;
    const [first, second] = isDoubtedTurn ? [this.#doubted, this.#trusted] : [this.#trusted, this.#doubted];
    return first.take() ?? second.take();
  }

  /** Returns false if the item is no longer queued. */
  remove(path: PasswordPath, item: Item): boolean {
    return this.#trusted.remove(path, item) || this.#doubted.remove(path, item);
  }

  /** Records whether a password was correct, and reprioritizes the queued items of that host and user. */
  found(path: PasswordPath, isRight: boolean): void {
    const name = nameOf(path);
    this.#wrong.delete(name);
    if (!isRight) this.#wrong.add(name);
    if (this.#wrong.size > doubtedMax) this.#wrong.delete(this.#wrong.values().next().value!);
    const from = isRight ? this.#doubted : this.#trusted;
    for (const item of from.removeAll(path)) this.put(path, item);
  }
}

const nameOf = ([source, hash]: PasswordPath): string => `${source}\n${hash}`;
