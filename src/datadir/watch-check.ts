/** Reports a check of the database to the server log and the service manager. */
import type { Clock } from "../lib/clock.ts";
import type { Logger } from "../lib/logger.ts";
import { whileWorking } from "../lib/service-status.ts";
import type { CheckResult } from "../storage/backend/backend.ts";
import type { PendingCheck } from "../storage/backend/sqlite/check/check-control.ts";

/** A check of the database that is about to start. */
export interface StartingCheck {
  /** Returns a counter that rises for as long as the check advances. */
  readonly progress: () => number;
  /** Checks and opens the database. Rejects if that is inconsistent, or with the signal's reason. */
  run(): Promise<void>;
}

/** Must call `check.run` once and pass on its error, or reject without calling it. */
export type WhileChecking = (check: StartingCheck) => Promise<void>;

export interface WatchCheckOptions {
  readonly logger: Logger;
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  readonly signal?: AbortSignal | undefined;
  readonly whileChecking?: WhileChecking | undefined;
}

const progressIntervalMs = 5000;

/** @see WatchCheck */
export function watchCheck(check: PendingCheck, options: WatchCheckOptions): Promise<void> {
  const run = () => runReported(check, options);
  return options.whileChecking?.({ progress: () => check.control.reads, run }) ?? run();
}

async function runReported(check: PendingCheck, { logger, clock, signal }: WatchCheckOptions): Promise<void> {
  const { file: path, reason, control } = check;
  const startMs = clock.monotonicMs();
  logger.info("checking the database", { path, reason });

  const reportProgress = () => {
    logger.info("still checking the database", { path, percent: control.percent });
    timer = clock.after(progressIntervalMs, reportProgress);
  };
  let timer = clock.after(progressIntervalMs, reportProgress);

  try {
    const status = () => `checking the database (${control.percent}%)`;
    const result = await whileWorking(logger, status, () => check.run(signal));
    if (result !== undefined) logResult(logger, path, result, clock.monotonicMs() - startMs);
  } finally {
    timer.cancel();
  }
}

/** An inconsistent database is not logged here: it fails the start with its own error. */
function logResult(logger: Logger, path: string, result: CheckResult, elapsedMs: number): void {
  const fields = { path, took: `${Math.round(elapsedMs)}ms` };
  if (result.kind === "intact") {
    logger.info("checked the database; it is intact", fields);
    return;
  }

  const message =
    result.kind === "not run"
      ? "failed to check the database; starting without the check"
      : "checked the database; a part of it is unreadable, and requests for that part will fail";
  logger.warn(message, { ...fields, problem: result.problem });
}
