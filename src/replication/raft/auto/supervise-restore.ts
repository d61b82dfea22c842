/** Runs the restore of a backup for as long as no member has data. DESIGN.md has the rule. */
import type { Clock } from "../../../lib/clock.ts";
import type { LogFields, Logger } from "../../../lib/logger.ts";
import { PollPacer } from "./protocol.ts";

/** `--backup-on-empty restore` or `wait`, for a member whose data directory is empty. */
export interface Restorer {
  /** False if the target has a history or does not respond. Rejects only if its settings are invalid. */
  isTargetEmpty(): Promise<boolean>;
  /** Resolves when it has created the data directory, or has found the target empty. The directory must be closed. */
  restore(control: RestoreControl): Promise<void>;
  /** Whether a data directory has been created since `restore` was called, also by an operator. */
  hasData(): Promise<boolean>;
}

export interface RestoreControl {
  readonly signal: AbortSignal;
  readonly logger: Logger;
  /** Sets the message that is logged until the next call. */
  readonly report: (message: string, fields: LogFields) => void;
  /** Resolves when all members have reported an empty data directory again. Rejects if `signal` is aborted first. */
  readonly whenAllEmpty: () => Promise<void>;
}

/** The result of one poll: all peers are empty, one has data, or log fields that explain why neither is known. */
export type PeerData = "none" | "some" | LogFields;

/**
 * Resolves when the data directory must be opened again: the restore has ended, or data has appeared here or on a peer. After a
 * shutdown request it does not wait for the target, which may hang.
 */
export async function superviseRestore(
  restorer: Pick<Restorer, "restore" | "hasData">,
  { clock, logger, isStopped }: { clock: Clock; logger: Logger; isStopped: () => boolean },
  poll: () => Promise<PeerData> = async () => "none",
): Promise<void> {
  const [pacer, abort] = [new PollPacer(clock, logger), new AbortController()];
  let status: [string, LogFields] = ["restoring the backup", { step: "listing the target" }];
  let allEmpty: PromiseWithResolvers<void> | undefined;
  let isRunning = true;
  const running = restorer
    .restore({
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
    })
    .catch((error: unknown) => {
      if (!abort.signal.aborted) throw error;
    })
    .finally(() => {
      isRunning = false;
    });
  running.catch(() => {});
  while (isRunning && !isStopped()) {
    // Only a poll that starts after the request may grant it.
    const request = allEmpty;
    const peers = await poll();
    if (peers === "some" || (await restorer.hasData())) break;
    if (peers === "none") request?.resolve();
    await (peers === "none" ? pacer.wait(...status) : pacer.wait("waiting to restore the backup", peers));
  }
  if (isRunning) abort.abort();
  allEmpty?.reject(abort.signal.reason);
  if (!isStopped()) await running;
}
