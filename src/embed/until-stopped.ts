/** Turns signals and fatal errors into a shutdown request. */
import type { Logger } from "../lib/logger.ts";

export interface Stop {
  /** Resolves to the exit status when shutdown is requested. */
  readonly requested: Promise<number>;
  /** Requests a clean shutdown with exit status 0. */
  readonly end: () => void;
  /** Logs the error and requests shutdown with exit status 1. */
  readonly fatal: (error: Error) => void;
}

/** Go's signal descriptions, as they appear in etcd's log. */
const signalDescriptions: Readonly<Record<string, string>> = { SIGTERM: "terminated", SIGINT: "interrupt" };

/**
 * npx forwards the SIGINT that the terminal has already sent to the process group, so one Ctrl+C arrives
 * twice. A second signal within this window is ignored.
 */
const duplicateSignalWindowMs = 250;

export function untilStopped(logger: Logger): Stop {
  let end!: (status: number) => void;
  const requested = new Promise<number>((resolve) => {
    end = resolve;
  });
  let firstMs: number | undefined;
  const onSignal = (signal: NodeJS.Signals) => {
    if (firstMs !== undefined) {
      // A second signal forces an immediate exit.
      if (performance.now() - firstMs > duplicateSignalWindowMs) process.exit(1);
      return;
    }
    firstMs = performance.now();
    logger
      .at("cmd/serve.ts")
      .warn("received signal; shutting down", { signal: signalDescriptions[signal] ?? signal });
    end(0);
  };
  process.on("SIGTERM", onSignal);
  process.on("SIGINT", onSignal);
  return {
    requested,
    end: () => end(0),
    fatal: (error) => {
      logger.at("cmd/serve.ts").fatal("fatal error; stopping the server", { error: error.message });
      end(1);
    },
  };
}
