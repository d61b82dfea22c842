/** Replays the events of one key up to a revision, and finds their end on servers of any version. */
import { setTimeout as delay } from "node:timers/promises";
import type { Client } from "../../client/client.ts";
import { status } from "../../client/methods/maintenance.ts";
import type { WatchEvent } from "../../client/watch-multiplexer.ts";
import { hasReason } from "../../codec/errors/etcd-error.ts";
import type { Event } from "../../codec/gen/plain.ts";
import { formatGoDuration } from "../../lib/go-duration.ts";
import { limitDelay } from "../../lib/sleep.ts";
import type { CtlCall } from "./call.ts";

/**
 * The interval between progress requests, which an unsynced watch ignores. It grows, because etcd's proxy
 * ignores them all, and logs an error for each.
 */
const progressIntervalMs = { first: 50, max: 800 };

export interface HistoryEnd {
  /** No event is later. */
  readonly revision: bigint;
  /** Whether the key has an event at that revision. If not, only a progress notification shows the end. */
  readonly hasEvent: boolean;
}

/** The watch has delivered no event for the command's timeout, and its end is not known to be reached. */
export class UnconfirmedHistoryError extends Error {}

export const revisionOf = ({ kv }: Event): bigint => kv?.mod_revision ?? 0n;

/**
 * Yields the events up to `end`, or ends with the revision of a compaction that removed some.
 * @throws UnconfirmedHistoryError
 */
export async function* watchUntil(
  call: CtlCall,
  client: Client,
  key: Uint8Array,
  startRevision: bigint,
  end: HistoryEnd,
): AsyncGenerator<readonly Event[] | bigint> {
  // A watch that starts after the latest revision would block until the next write.
  if (startRevision > end.revision) return;

  const usesProgress = !end.hasEvent && (await ordersProgress(call, client));
  const { WatchMultiplexer } = await import("../../client/watch-multiplexer.ts");
  const watcher = new WatchMultiplexer(client);
  // kine tracks the progress only of the watches that request it.
  const watch = watcher.watch({ key, startRevision, progressNotify: usesProgress });
  if (usesProgress) void repeatUntil(watch.ended, () => watcher.requestProgress());

  const timeoutMs = call.flags.durationMs("command-timeout");
  try {
    for (;;) {
      const timer = setTimeout(() => watch.cancel(), limitDelay(timeoutMs));
      const response = await watch.next().finally(() => clearTimeout(timer));
      if (response === undefined) throw unconfirmed(end, timeoutMs);
      if (response.compactRevision !== 0n) return yield response.compactRevision;
      if (response.error !== undefined) throw new Error(response.error);
      yield response.events.filter((event) => event.kv !== undefined && revisionOf(event) <= end.revision);

      if (reachedBy(response, usesProgress) >= end.revision) return;
    }
  } finally {
    watcher.close();
  }
}

/** Returns the revision up to which all events have arrived, or 0. */
function reachedBy({ events, header }: WatchEvent, usesProgress: boolean): bigint {
  const last = events.at(-1);
  if (last !== undefined) return revisionOf(last);

  return usesProgress ? (header?.revision ?? 0n) : 0n;
}

/** Before 3.4.25 and 3.5.8, etcd responds to a progress request before it has sent the earlier events. */
async function ordersProgress(call: CtlCall, client: Client): Promise<boolean> {
  try {
    const { version } = await client.unary(status, {}, call.timeout);
    const [, minor = 0, patch = 0] = version.split(".").map((part) => Number.parseInt(part, 10));
    return minor > 5 || (minor === 5 && patch >= 8) || (minor === 4 && patch >= 25);
  } catch (error) {
    // Only later versions restrict this call to root.
    if (hasReason(error, "permissionDenied")) return true;
    throw error;
  }
}

async function repeatUntil(signal: AbortSignal, request: () => void): Promise<void> {
  const { first, max } = progressIntervalMs;
  for (let waitMs = first; !signal.aborted; waitMs = Math.min(2 * waitMs, max)) {
    request();
    await delay(waitMs, undefined, { signal }).catch(() => {});
  }
}

function unconfirmed({ hasEvent }: HistoryEnd, timeoutMs: number): UnconfirmedHistoryError {
  const silence = `the server has sent nothing for ${formatGoDuration(timeoutMs)}`;
  const remedy = "A large store needs a longer --command-timeout.";
  if (hasEvent) return new UnconfirmedHistoryError(`the history is incomplete: ${silence}. ${remedy}`);

  return new UnconfirmedHistoryError(
    `the history may be incomplete: ${silence}. ${remedy} ` +
      "For a key that does not exist, etcd's proxy and etcd before 3.4.31 and 3.5.13 may never confirm its end.",
  );
}
