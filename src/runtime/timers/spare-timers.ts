/** Timers for a process whose test runner leaves no way to its real ones. */
import { scheduler } from "node:timers/promises";

/** Calls its listener once, unless the result is called first. */
type Wait = (onDue: () => void) => (() => void) | undefined;

/** `Atomics.waitAsync` does not keep the process alive, so a port does while any timer is referenced. */
let port: { ref(): void; unref(): void } | undefined;
const referenced = new Set<SpareTimer>();

class SpareTimer {
  readonly #wait: Wait;
  readonly #callback: () => void;
  readonly #repeats: boolean;
  #hasRef = true;
  /** Identifies the wait in progress. */
  #pending: { cancel?: (() => void) | undefined } | undefined;

  constructor(wait: Wait, callback: () => void, repeats = false) {
    this.#wait = wait;
    this.#callback = callback;
    this.#repeats = repeats;
    this.refresh();
  }

  refresh(): this {
    this.close();
    const pending: { cancel?: (() => void) | undefined } = {};
    this.#pending = pending;
    pending.cancel = this.#wait(() => {
      if (this.#pending !== pending) return;

      if (this.#repeats) this.refresh();
      else this.close();
      this.#callback();
    });
    return this.#updatePort();
  }

  close(): this {
    this.#pending?.cancel?.();
    this.#pending = undefined;
    return this.#updatePort();
  }

  ref(): this {
    this.#hasRef = true;
    return this.#updatePort();
  }

  unref(): this {
    this.#hasRef = false;
    return this.#updatePort();
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  #updatePort(): this {
    if (this.#hasRef && this.#pending) referenced.add(this);
    else referenced.delete(this);

    port ??= new MessageChannel().port1 as unknown as NonNullable<typeof port>;
    if (referenced.size > 0) port.ref();
    else port.unref();
    return this;
  }
}

function after(delayMs = 1): Wait {
  return (onDue) => {
    const cell = new Int32Array(new SharedArrayBuffer(4));
    void Promise.resolve(Atomics.waitAsync(cell, 0, 0, Math.max(1, delayMs || 1)).value).then(onDue);
    return () => void Atomics.notify(cell, 0);
  };
}

const nextIteration: Wait = (onDue) => void scheduler.yield().then(onDue);

type Callback = (...args: unknown[]) => void;
const clear = (timer: SpareTimer | undefined): void => void timer?.close();

export const spareTimers = {
  setTimeout: (callback: Callback, delayMs?: number, ...args: unknown[]): SpareTimer =>
    new SpareTimer(after(delayMs), () => callback(...args)),
  setInterval: (callback: Callback, delayMs?: number, ...args: unknown[]): SpareTimer =>
    new SpareTimer(after(delayMs), () => callback(...args), true),
  setImmediate: (callback: Callback, ...args: unknown[]): SpareTimer =>
    new SpareTimer(nextIteration, () => callback(...args)),
  clearTimeout: clear,
  clearInterval: clear,
  clearImmediate: clear,
};
