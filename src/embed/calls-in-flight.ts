/** The calls of one in-process client that its `close` lets complete. */
import type { CallTracker } from "../client/api/keyspace.ts";
import { shutdownGraceMs } from "../member/shutdown.ts";
import { systemClock } from "../runtime/system-clock.ts";

export class CallsInFlight implements CallTracker {
  #count = 0;
  #drained: PromiseWithResolvers<void> | undefined;

  track<T>(call: Promise<T>): Promise<T> {
    this.#count++;
    return call.finally(this.#onSettled);
  }

  readonly #onSettled = (): void => {
    this.#count--;
    if (this.#count === 0 && this.#drained !== undefined) this.#resolveIfIdle();
  };

  drain(): Promise<void> {
    if (this.#drained !== undefined) return this.#drained.promise;

    this.#drained = Promise.withResolvers();
    const { promise, resolve } = this.#drained;
    const timer = systemClock.after(shutdownGraceMs, resolve);
    void promise.then(() => timer.cancel());
    this.#resolveIfIdle();
    return promise;
  }

  /** An operation of several calls, such as an update, starts the next one in the same iteration. */
  #resolveIfIdle(): void {
    systemClock.nextIteration(() => {
      if (this.#count === 0) this.#drained!.resolve();
    });
  }
}
