/** The signals on which a command shuts down gracefully. */

/**
 * Besides Ctrl+C, Windows has two console events: Ctrl+Break, and the closing of the console, after which a
 * process has a few seconds left. They reach every process of that console, and `process.kill` cannot send
 * them. Go reports them as SIGINT and SIGTERM. Empty on other systems.
 */
export const consoleSignals: readonly NodeJS.Signals[] =
  process.platform === "win32" ? ["SIGBREAK", "SIGHUP"] : [];

export const stopSignals: readonly NodeJS.Signals[] = ["SIGINT", "SIGTERM", ...consoleSignals];

/** Resolves on the first of `stopSignals`. The same signal then has its default action again. */
export function stopRequested(): Promise<void> {
  return new Promise((resolve) => {
    for (const signal of stopSignals) process.once(signal, () => resolve());
  });
}
