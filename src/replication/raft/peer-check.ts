/**
 * A member that checks its database after a reboot has no Raft for up to minutes. It tells its peers so, and
 * they do not take it for absent. See "A checking member" in peer/DESIGN.md.
 */

import type { Clock } from "../../lib/clock.ts";
import type { MemberId } from "../../lib/ids.ts";
import { electionTimeoutMs, requestTimeoutMs, type Timing } from "../log.ts";

/** How long a member that has just started waits for its peer. */
export const startWaitMs = (settings: Timing): number => 10 * electionTimeoutMs(settings);

/** Follows a member's name in messages. */
export const checkingText = "is checking or repairing its database";

/** The member has rejected a request, and has announced that its check is advancing. */
export class PeerCheckingError extends Error {
  constructor() {
    super(`it ${checkingText}`);
  }
}

/**
 * Returns a function that reports whether `progress` has risen within a request timeout. A check that hangs
 * on a dead disk must not hold the peers back. The counter is read only in those calls, so a rise counts
 * from the call that finds it.
 */
export function watchProgress(
  progress: () => number,
  clock: Pick<Clock, "monotonicMs">,
  settings: Timing,
): () => boolean {
  let last = { count: progress(), atMs: clock.monotonicMs() };

  return () => {
    const nowMs = clock.monotonicMs();
    const count = progress();
    if (count > last.count) last = { count, atMs: nowMs };

    return nowMs - last.atMs < requestTimeoutMs(settings);
  };
}

export interface CheckObserver {
  readonly peers: { checkingSeenMs(id: MemberId): number | undefined };
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly settings: Timing;
}

/**
 * Whether member `id` is checking its database, or has ended that so recently that it may still be reading
 * its WAL or waiting for its first election.
 */
export function isChecking({ peers, clock, settings }: CheckObserver, id: MemberId): boolean {
  const seenMs = peers.checkingSeenMs(id);
  if (seenMs === undefined) return false;

  // Ten short election timeouts could pass between two dials.
  const graceMs = Math.max(startWaitMs(settings), requestTimeoutMs(settings));
  return clock.monotonicMs() - seenMs < graceMs;
}
