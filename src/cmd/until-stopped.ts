/** Turns signals and fatal errors into a shutdown request. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Logger } from "../lib/logger.ts";
import { exitProcess } from "../runtime/process/stdio.ts";
import { stopSignals } from "../runtime/process/stop-signals.ts";

export interface Stop {
  /** Resolves to the exit status when shutdown is requested. */
  readonly requested: Promise<number>;
  /** Aborted when shutdown is requested. */
  readonly signal: AbortSignal;
  /** Logs the error and requests shutdown with exit status 1. */
  readonly fatal: (error: Error) => void;
  /**
   * Ends the process with the signal that requested the shutdown, as etcd does. A supervisor can then
   * distinguish a member that was killed from one that was removed, which exits with status 0. Resolves if
   * there was no signal, or if it has no effect, as for PID 1.
   */
  readonly raiseAgain: () => Promise<void>;
}

/** Go's signal descriptions, as they appear in etcd's log. */
const signalDescriptions: Readonly<Record<string, string>> = {
  SIGTERM: "terminated",
  SIGINT: "interrupt",
  SIGBREAK: "interrupt",
  SIGHUP: "terminated",
};

/**
 * npx forwards the SIGINT that the terminal has already sent to the process group, so one Ctrl+C arrives
 * twice. A second signal within this window is ignored.
 */
const duplicateSignalWindowMs = 250;

/** Another thread may receive the signal, so it need not act before `kill` returns. */
const signalDeliveryMs = 100;

export function untilStopped(logger: Logger): Stop {
  const { promise: requested, resolve } = Promise.withResolvers<number>();
  const stopping = new AbortController();
  const end = (status: number) => {
    resolve(status);
    stopping.abort();
  };
  let first: { readonly signal: NodeJS.Signals; readonly atMs: number } | undefined;
  const onSignal = (signal: NodeJS.Signals) => {
    if (first !== undefined) {
      // A second signal forces an immediate exit.
      if (performance.now() - first.atMs > duplicateSignalWindowMs) exitProcess(1);
      return;
    }
    first = { signal, atMs: performance.now() };
    logger.warn("received signal; shutting down", { signal: signalDescriptions[signal] ?? signal });
    end(0);
  };
  for (const signal of stopSignals) process.on(signal, onSignal);
  return {
    requested,
    signal: stopping.signal,
    fatal: (error) => {
      logger.fatal("fatal error; stopping the server", { error: error.message });
      end(1);
    },
    raiseAgain: async () => {
      if (first === undefined) return;
      process.removeAllListeners(first.signal);
      process.kill(process.pid, first.signal);
      await sleep(signalDeliveryMs);
    },
  };
}
