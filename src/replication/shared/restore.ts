/** Keeps a log that was restored from a backup of its store from issuing revisions a second time. See DESIGN.md. */

import { encodeRaftRequest } from "../../codec/raft-internal.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { everyMember } from "../../membership/cluster.ts";
import { restoreJump } from "../../requests/kv/revision-jump.ts";
import { proposalOf } from "../../requests/message-kind.ts";
import { termStepMax } from "./log-node.ts";
import type { LogRecord, LogStore, LogTail, Move } from "./log-store.ts";
import { departure } from "./members.ts";
import { emptyEntry, encodeRecord } from "./record.ts";

export interface SettleOptions {
  readonly store: LogStore;
  readonly logger: Logger;
  readonly random64: () => bigint;
}

/**
 * Accepts the log at its current location, and first appends a restore mark if `isRestore` holds for its move. Of several
 * processes that react to the same move, only the first sees it.
 * @throws LogStoreError
 */
export async function settleMove(
  { store, logger, random64 }: SettleOptions,
  isRestore: (move: Move | undefined) => boolean,
): Promise<void> {
  let mark: LogRecord | undefined;
  await store.settle((tail) => {
    mark = isRestore(tail.move) ? restoreMark(tail, Number(random64() % BigInt(termStepMax))) : undefined;
    return mark;
  });
  if (mark === undefined) return;
  logger.warn("marked the shared log as restored; its revision is raised and compacted", {
    "shared-log": store.displayName,
    index: mark.firstIndex,
  });
}

/**
 * A claim without a leader, which raises the revision and empties the member list. A fixed step would repeat itself when the
 * same backup is restored twice, so the revision and the term come from the clock. The revision does not outrun it; the term
 * does only for some seconds after each election.
 */
function restoreMark({ end, nowMs }: LogTail, termStep: number): LogRecord {
  const nowUs = Math.floor(nowMs * 1000);
  const term = (Math.max(end.term, nowUs) + 1 + termStep) as Term;
  const { bytes } = proposalOf(restoreJump, { revision: BigInt(nowUs) });
  const data = encodeRaftRequest({ id: 0n, username: "", authRevision: 0 }, restoreJump.field, bytes);
  const entries = [emptyEntry(), { ...emptyEntry(), data }, departure(everyMember)];
  return encodeRecord(
    entries.map((entry, n) => ({ ...entry, term, index: (end.index + 1 + n) as RaftIndex })),
  );
}
