/** SIGINT and SIGTERM handling for commands that clean up before exiting. */

/** Returns a signal that aborts on the first SIGINT or SIGTERM. */
export function untilSignal(): AbortSignal {
  const stop = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"] as const) process.once(name, () => stop.abort());
  return stop.signal;
}
