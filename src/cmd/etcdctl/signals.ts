/** SIGINT and SIGTERM handling for commands that clean up before exiting. */

/** Returns a signal that aborts on the first SIGINT or SIGTERM. Once `done` aborts, they are fatal again. */
export function untilSignal(done?: AbortSignal): AbortSignal {
  const stop = new AbortController();
  const abort = (): void => stop.abort();
  for (const name of ["SIGINT", "SIGTERM"] as const) {
    process.once(name, abort);
    done?.addEventListener("abort", () => process.off(name, abort));
  }
  return stop.signal;
}
