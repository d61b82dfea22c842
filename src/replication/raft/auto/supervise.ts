/**
 * Runs a restore, or a wait for one, for as long as no data appears on this member or on a peer. DESIGN.md
 * has the rule.
 */
import type { Clock } from "../../../lib/clock.ts";
import type { LogFields, Logger } from "../../../lib/logger.ts";
import { waitAtMost } from "../../../lib/wait-at-most.ts";
import { PollPacer } from "./protocol.ts";

/** Time for a canceled task to remove its files, which would get in the way of the next start. */
const cleanUpMsMax = 1_000;

export interface TaskControl {
  readonly signal: AbortSignal;
  readonly logger: Logger;
  /** Sets the message that is logged until the next call. */
  readonly report: (message: string, fields: LogFields) => void;
  /**
   * Resolves when all members have reported an empty data directory again. Rejects if `signal` is aborted
   * first.
   */
  readonly whenAllEmpty: () => Promise<void>;
}

export interface SupervisedTask<Result> {
  /** Must call `report` before its first pause. The data directory must be closed. */
  run(control: TaskControl): Promise<Result>;
  /** Whether an operator has supplied or chosen the member's data since the task began. */
  hasData(): Promise<boolean>;
}

/**
 * The result of one poll: all peers are empty, one has data, or log fields that explain why neither is known.
 */
export type PeerData = "none" | "some" | LogFields;

/**
 * Resolves with the task's result, or with undefined if it was cancelled: by data that has appeared, or by a
 * shutdown request. After that request it waits only briefly for the task, because the target may hang.
 */
export async function supervise<Result>(
  task: SupervisedTask<Result>,
  { clock, logger, isStopped }: { clock: Clock; logger: Logger; isStopped: () => boolean },
  poll: () => Promise<PeerData> = async () => "none",
): Promise<Result | undefined> {
  const pacer = new PollPacer(clock, logger);
  const abort = new AbortController();
  let status: [string, LogFields] = ["restoring the backup", {}];
  let allEmpty: PromiseWithResolvers<void> | undefined;
  let isRunning = true;

  const control: TaskControl = {
    signal: abort.signal,
    logger,
    report: (...reported) => {
      status = reported;
    },
    whenAllEmpty: async () => {
      abort.signal.throwIfAborted();
      allEmpty = Promise.withResolvers();
      return allEmpty.promise;
    },
  };
  const running = task.run(control).finally(() => {
    isRunning = false;
  });
  const settled = running.catch(() => {});

  while (isRunning && !isStopped()) {
    // Only a poll that starts after the request may grant it.
    const request = allEmpty;
    const peers = await poll();
    if (peers === "some") break;

    const hasData = await task.hasData();
    if (hasData) break;

    if (peers === "none") request?.resolve();
    await (peers === "none" ? pacer.wait(...status) : pacer.wait("waiting to restore the backup", peers));
  }
  if (!isRunning) return running;

  abort.abort();
  allEmpty?.reject(abort.signal.reason);
  await (isStopped() ? waitAtMost(clock, cleanUpMsMax, settled) : settled);
  return undefined;
}
