/** The signals that request the termination of a process. */

/** Their numbers are the same on all POSIX systems. */
const numbers = { SIGHUP: 1, SIGINT: 2, SIGTERM: 15 } as const;

export const fatalSignals = Object.keys(numbers) as (keyof typeof numbers)[];

/**
 * Linux discards a signal to process 1, such as a container's command, unless it has a handler. This makes such a process exit instead,
 * as a Go binary does, with the status that a shell reports for the signal. A command that listens for the signal itself is unaffected.
 *
 * Call it before any other listener is added: a listener of `once` that ran earlier would no longer be counted.
 */
export function exitOnSignalsAsProcessOne(): void {
  if (process.pid !== 1) return;

  for (const signal of fatalSignals) {
    process.on(signal, () => {
      const hasOtherListener = process.listenerCount(signal) > 1;
      if (!hasOtherListener) process.exit(128 + numbers[signal]);
    });
  }
}
