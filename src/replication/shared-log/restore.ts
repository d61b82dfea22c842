/**
 * Keeps a log that was restored from a backup of its store from issuing revisions a second time. See
 * DESIGN.md.
 */

import { encodeRaftRequest } from "../../codec/raft-internal.ts";
import type { Clock } from "../../lib/clock.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { everyMember } from "../../state/membership/cluster.ts";
import { restoreJump } from "../../state/requests/kv/revision-jump.ts";
import { proposalOf } from "../../state/requests/message-kind.ts";
import { termStepMax } from "./log-node.ts";
import type { LogRecord, LogStore, LogTail } from "./log-store.ts";
import { departure } from "./members.ts";
import { emptyEntry, encodeRecord } from "./record.ts";

/**
 * A mark counts 100 revisions per millisecond from this time. Lua's JSON encoder rounds numbers of more than
 * 14 digits.
 */
const epochMs = Date.UTC(2020, 0);
const isPlausible = (timeMs: number): boolean => timeMs > Date.UTC(2025, 0) && timeMs < Date.UTC(2100, 0);

/** Whether the log is known to be restored, for a member that has its entries up to `lastIndex`. */
export const showsRestore = ({ move, end }: LogTail, lastIndex: RaftIndex): boolean =>
  move === "restore" || (move === "rewrite" && end.index < lastIndex);

export interface SettleOptions {
  readonly clock: Pick<Clock, "wallMs">;
  readonly store: LogStore;
  readonly logger: Logger;
  readonly random64: () => bigint;
}

/**
 * Accepts the log at its current location, and first appends a restore mark if `isRestore` holds. Of several
 * processes that react to the same move, only the first sees it.
 * @throws LogStoreError
 */
export async function settleMove(
  { store, clock, logger, random64 }: SettleOptions,
  isRestore: (tail: LogTail) => boolean,
): Promise<void> {
  let mark: LogRecord | undefined;
  await store.settle((tail) => {
    const nowMs = [tail.nowMs, clock.wallMs()].find(isPlausible) ?? epochMs;
    const termStep = Number(random64() % BigInt(termStepMax));
    mark = isRestore(tail) ? restoreMark({ ...tail, nowMs }, termStep) : undefined;
    return mark;
  });
  if (mark === undefined) return;
  logger.warn("marked the shared log as restored; its revision is raised and compacted", {
    "shared-log": store.displayName,
    index: mark.firstIndex,
  });
}

/**
 * A claim without a leader, which raises the revision and empties the member list. A fixed step would repeat
 * itself when the same backup is restored twice, so the revision and the term come from the clock. The
 * revision does not outrun it; the term does only for some seconds after each election.
 */
function restoreMark({ end, nowMs }: LogTail, termStep: number): LogRecord {
  const term = (Math.max(end.term, Math.floor(nowMs * 1000)) + 1 + termStep) as Term;
  const { bytes } = proposalOf(restoreJump, { revision: BigInt(Math.floor((nowMs - epochMs) * 100)) });
  const data = encodeRaftRequest({ id: 0n, username: "", authRevision: 0 }, restoreJump.field, bytes);
  const entries = [emptyEntry(), { ...emptyEntry(), data }, departure(everyMember)];
  return encodeRecord(
    entries.map((entry, n) => ({ ...entry, term, index: (end.index + 1 + n) as RaftIndex })),
  );
}
