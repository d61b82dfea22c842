/** A position in the history, and the watchers that read from it. */
import type { Revision } from "../../../lib/ids.ts";
import type { Steps } from "../../../lib/steps.ts";
import { WatcherIndex } from "./watcher-index.ts";

export class Cursor {
  readonly index = new WatcherIndex();
  /** Events up to this revision are delivered or being delivered. A watcher that joins must not need them. */
  position: Revision;
  /** True if one of its watchers fell behind on new events and that watcher's client is reading again. */
  isRecovering = false;
  /** The highest position from which watchers were moved back to this cursor. It bounds their total delay. */
  mergedPosition = 0;
  /** The work in progress, and the position at which it started. */
  #work: { readonly steps: Steps<void>; readonly from: Revision } | undefined;

  constructor(position: Revision) {
    this.position = position;
  }

  get isBusy(): boolean {
    return this.#work !== undefined;
  }

  /** Events up to this revision are delivered. */
  get delivered(): Revision {
    return this.#work?.from ?? this.position;
  }

  /** Runs one step of the work in progress, or of the work that `start` returns if there is none. */
  step(start: () => Steps<void>): void {
    this.#work ??= { from: this.position, steps: start() };
    if (this.#work.steps.next().done) this.#work = undefined;
  }

  /**
   * Abandons the work in progress. No event is repeated, because each watcher records the next revision that
   * it needs.
   */
  rewind(): void {
    this.position = this.delivered;
    this.#work = undefined;
  }
}
