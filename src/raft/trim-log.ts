/** Retention of log entries in memory. */

import { currentBytes } from "../lib/byte-limit.ts";
import { catchUpFloor } from "./leader/catch-up.ts";
import type { Raft } from "./raft.ts";
import type { Progress } from "./tracker/progress.ts";

/**
 * Evicts entries that are applied, durable and covered by the latest snapshot. Retains the last `keepEntries`
 * of them, up to `keepBytes`, if there are other members, and those that an active follower needs. Above
 * `maxLogBytes`, these are evicted too, and a lagging follower is served from the durable log or a snapshot.
 * Entries appended while a follower receives a snapshot are retained, up to `maxCatchUpBytes`, until it
 * catches up.
 */
export function trimLog(raft: Raft, keepBytes: number): void {
  const { log, config } = raft;
  const limit = Math.min(log.applied, log.stable, log.snapshotMeta?.index ?? 0);
  const kept = raft.tracker.size > 1 ? config.keepEntries : 0;
  let needed = limit;
  let caughtUp = limit;
  if (raft.role === "leader") {
    for (const progress of raft.tracker.progress.values()) {
      if (!isActive(progress)) continue;
      const replicatedIndex = Math.max(progress.match, progress.pendingSnapshot);
      needed = Math.min(needed, replicatedIndex);
      if (updateCatchingUp(raft, progress)) caughtUp = Math.min(caughtUp, replicatedIndex);
    }
  }
  log.compact(Math.min(needed, log.applied - kept));
  evictAbove(raft, keepBytes, needed);
  evictAbove(raft, currentBytes(config.maxLogBytes), caughtUp);
  evictAbove(raft, currentBytes(config.maxCatchUpBytes), limit);
}

/**
 * The index of the oldest entry that the durable log should keep for followers; undefined without other
 * members. Followers keep these entries too, because any of them may be the next leader.
 */
export function oldestNeededIndex(raft: Raft): number | undefined {
  if (raft.tracker.size <= 1) return undefined;
  let index = catchUpFloor(raft);
  if (raft.role !== "leader") return index;
  for (const progress of raft.tracker.progress.values()) {
    if (progress.state === "replicate" && isActive(progress)) index = Math.min(index, progress.match);
  }
  return index;
}

/**
 * Whether a follower counts as active for log retention. `recentActive` alone is not enough: it is cleared by
 * each quorum check, and a member that is receiving a snapshot may be too busy to respond.
 */
function isActive({ recentActive, wasActive, state }: Progress): boolean {
  return recentActive || wasActive || state === "snapshot";
}

/**
 * Whether the member is still catching up after a snapshot. Clears the flag once the entries that it lacks
 * take less than half of `maxLogBytes`.
 */
function updateCatchingUp({ log, config }: Raft, progress: Progress): boolean {
  const missingFraction = (log.last - progress.match) / (log.last - log.first + 1);
  if (progress.state === "replicate" && missingFraction * log.bytes < currentBytes(config.maxLogBytes) / 2) {
    progress.isCatchingUp = false;
  }
  return progress.isCatchingUp;
}

function evictAbove({ log }: Raft, bytesMax: number, limit: number): void {
  const excess = log.bytes - bytesMax;
  if (excess > 0 && limit >= log.first) log.compact(log.indexAtBytes(excess, limit));
}
