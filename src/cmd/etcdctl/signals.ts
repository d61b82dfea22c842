/** SIGINT and SIGTERM handling for commands that clean up before exiting. */
import { stopSignals } from "../../runtime/process/stop-signals.ts";

/** Returns a signal that aborts on the first of `stopSignals`. Once `done` aborts, they are fatal again. */
export function untilSignal(done?: AbortSignal): AbortSignal {
  const stop = new AbortController();
  const abort = (): void => stop.abort();
  for (const name of stopSignals) {
    process.once(name, abort);
    done?.addEventListener("abort", () => process.off(name, abort));
  }
  return stop.signal;
}
