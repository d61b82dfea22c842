/** Waits for an upload without a limit on its duration, but with one on its pauses. */
import type { Clock } from "../../lib/clock.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import type { TargetActivity } from "../observed-target.ts";

const pollIntervalMs = 250;
/** How long a target that has responded before may take for one step. */
const stepMsMax = 10_000;
/** A snapshot reads the entire store before its upload starts. */
const localWorkMsMax = 300_000;
/**
 * A bucket takes up to three parts at once, and nothing shows how far they have been sent. Its transport
 * fails a connection that is idle.
 */
const bucketBufferBytes = 15 * 1024 * 1024;
const slowestBytesPerMs = 32;

export interface ProgressWait {
  readonly clock: Clock;
  readonly activity: TargetActivity;
  readonly isBucket: boolean;
  /** Ends the wait early. */
  readonly isOver: () => boolean;
}

/** Resolves when `work` has, or has stalled. The work continues after that, and must not reject. */
export async function whileProgressing(wait: ProgressWait, work: Promise<void>): Promise<void> {
  const { clock, activity, isOver } = wait;
  let isDone = false;
  const done = work.then(() => {
    isDone = true;
  });

  let seen: string | undefined;
  let seenAtMs = 0;
  while (!isDone && !isOver()) {
    const state = `${activity.steps} ${activity.isBusy}`;
    if (state !== seen) {
      seen = state;
      seenAtMs = clock.monotonicMs();
    }
    if (clock.monotonicMs() - seenAtMs >= pauseMsMax(wait)) return;

    await waitAtMost(clock, pollIntervalMs, done);
  }
}

function pauseMsMax({ activity, isBucket }: ProgressWait): number {
  if (!activity.isBusy) return localWorkMsMax;
  if (!isBucket) return stepMsMax;

  return stepMsMax + Math.min(activity.uploadingBytes, bucketBufferBytes) / slowestBytesPerMs;
}
