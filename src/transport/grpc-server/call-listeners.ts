/**
 * The cancel and drain callbacks of a call. An exception from one callback goes to `onError` and does not
 * affect the others.
 */
export class CallListeners {
  readonly onCancel: (() => void)[] = [];
  readonly onDrain: (() => void)[] = [];
  /** Set when `write` has returned false and the drain callbacks have not yet run. */
  wantsDrain = false;

  cancelled(onError: (cause: unknown) => void): void {
    runAll(this.onCancel, onError);
  }

  drained(onError: (cause: unknown) => void): void {
    runAll(this.onDrain, onError);
  }
}

function runAll(callbacks: readonly (() => void)[], onError: (cause: unknown) => void): void {
  for (const callback of callbacks) {
    try {
      callback();
    } catch (cause) {
      onError(cause);
    }
  }
}
