/**
 * Interrupts a command that runs in the test's own process, without a signal that the test runner would also
 * receive.
 */

const signals = ["SIGINT", "SIGTERM"] as const;

/** Call this before the command starts. Disposal removes the signal handlers that the command has added. */
export function trackSignalHandlers(): Disposable & { isHandled(): boolean; interrupt(): void } {
  const earlier = new Set(signals.flatMap((name) => process.listeners(name)));
  const added = (name: NodeJS.Signals) => process.listeners(name).filter((handler) => !earlier.has(handler));

  return {
    isHandled: () => added("SIGINT").length > 0,
    interrupt() {
      for (const handler of added("SIGINT")) handler("SIGINT");
    },
    [Symbol.dispose]() {
      for (const name of signals) {
        for (const handler of added(name)) process.off(name, handler);
      }
    },
  };
}
