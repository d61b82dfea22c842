/**
 * Sends a snapshot to a member that needs compacted log entries. Raft chooses the recipient and is notified
 * of the result of every attempt.
 */

import type { Message } from "../../../codec/raftpb/message.ts";
import type { Clock } from "../../../lib/clock.ts";
import { formatGoDuration } from "../../../lib/go-duration.ts";
import type { MemberId } from "../../../lib/ids.ts";
import type { Logger } from "../../../lib/logger.ts";
import { formatId } from "../../../state/membership/member.ts";
import type { DatabaseSnapshot, SnapshotReader } from "../../../state/snapshot/database-snapshot.ts";
import type { OutgoingSnapshot, RaftPeers } from "../options.ts";

export interface SnapshotSenderOptions {
  readonly open: (reader: SnapshotReader) => Promise<DatabaseSnapshot>;
  /** The disk space in use by the current store. */
  readonly storeBytes: () => number;
  readonly peers: Pick<RaftPeers, "sendSnapshot">;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly report: (to: MemberId, ok: boolean) => void;
}

/**
 * Exponential backoff: from the second consecutive failure on, the report to Raft is delayed. Otherwise a
 * member without disk space for a snapshot would be sent one after another.
 */
const reportDelayMs = 1_000;
const reportDelayMaxMs = 30_000;
/** Preparing a snapshot scans the store. The delay is at least this many times as long as that took. */
const idleFactor = 10;

export const peerReader: SnapshotReader = { isCancelled: () => false, onAborted() {}, keepsLeaseTimes: true };

/** Adds the position and the membership of `snapshot` to a MsgSnap. */
export function outgoingSnapshot(snapshot: DatabaseSnapshot, message: Message): OutgoingSnapshot {
  const { position, confState, raftData, totalBytes, chunks } = snapshot;
  const metadata = { index: position.appliedIndex, term: position.appliedTerm, confState };
  return { message: { ...message, snapshot: { metadata, data: raftData } }, totalBytes, chunks };
}

export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  /** Consecutive failures per member. */
  readonly #failures = new Map<MemberId, number>();

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
  }

  /**
   * `message` is Raft's MsgSnap. The current store is sent, which may be newer than the message's snapshot
   * metadata.
   */
  send(message: Message): void {
    void this.#send(message);
  }

  async #send(message: Message): Promise<void> {
    const { open, storeBytes, peers, logger, clock } = this.#options;
    const startMs = clock.monotonicMs();
    let snapshot: DatabaseSnapshot;
    try {
      snapshot = await open(peerReader);
    } catch (error) {
      logger.warn("failed to take a snapshot for a member", {
        to: formatId(message.to),
        error: (error as Error).message,
      });
      this.#report(message.to, false);
      return;
    }
    const { position, totalBytes, close } = snapshot;
    const fields = { to: formatId(message.to), bytes: totalBytes, "snapshot-index": position.appliedIndex };
    logger.info("sending merged snapshot", fields);
    const prepareMs = clock.monotonicMs() - startMs;
    // An aborted snapshot throws on its next chunk, which ends the transfer.
    peers.sendSnapshot({ ...outgoingSnapshot(snapshot, message), storeBytes: storeBytes() }, (ok) => {
      close();
      const took = formatGoDuration(clock.monotonicMs() - startMs);
      if (ok) logger.info("sent merged snapshot", { ...fields, took });
      else logger.warn("failed to send snapshot", { ...fields, took });
      this.#report(message.to, ok, prepareMs);
    });
  }

  #report(to: MemberId, ok: boolean, prepareMs = 0): void {
    const { clock, report } = this.#options;
    const failures = ok ? 0 : (this.#failures.get(to) ?? 0) + 1;
    this.#failures.set(to, failures);
    const delayMs = Math.min(reportDelayMs * 2 ** (failures - 2), reportDelayMaxMs);
    if (failures < 2) report(to, ok);
    else clock.after(Math.max(delayMs, idleFactor * prepareMs), () => report(to, false));
  }
}
