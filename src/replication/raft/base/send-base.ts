/** Sends this member's database to a peer that has lost its own, whether or not there is a leader. */

import { decodeEntries } from "../../../codec/entry-record.ts";
import { AlarmType } from "../../../codec/gen/services.ts";
import type { Entry, LogPosition } from "../../../codec/raftpb/entry.ts";
import { createMessage, MessageType } from "../../../codec/raftpb/message.ts";
import { messageOf } from "../../../lib/caught.ts";
import type { MemberId, RaftIndex } from "../../../lib/ids.ts";
import type { Logger } from "../../../lib/logger.ts";
import { formatId } from "../../../state/membership/member.ts";
import type { StateMachine } from "../../../state/state-machine.ts";
import { inconsistencyError } from "../../../storage/backend/errors.ts";
import type { ReplicatedLog } from "../../log.ts";
import type { BaseRefusal, BaseRequest } from "../auto/protocol.ts";
import type { RaftPeers } from "../options.ts";
import { outgoingSnapshot, peerReader } from "../snapshot/send-snapshot.ts";
import { digestOf, encodeDigest } from "./entry-digests.ts";

/** How many of the base's last entries the recipient compares with its own. */
const comparedEntries = 8;

export interface BaseSenderOptions {
  readonly machine: StateMachine;
  readonly log: Pick<ReplicatedLog, "readCommitted">;
  readonly peers: Pick<RaftPeers, "sendSnapshot" | "activeSinceMs">;
  readonly logger: Logger;
  /** Stops the server. */
  readonly onFatal: (error: Error) => void;
}

interface Transfer {
  readonly nonce: string;
  /** Set when the transfer has ended: the response to a repeated request. */
  outcome?: BaseRefusal;
}

const forNow = (reason: string): BaseRefusal => ({ reason, isUnfit: false });

export class BaseSender {
  readonly #options: BaseSenderOptions;
  /** The latest transfer to each member. */
  readonly #transfers = new Map<MemberId, Transfer>();

  constructor(options: BaseSenderOptions) {
    this.#options = options;
  }

  /**
   * Starts a transfer, unless it has been requested before. Returns undefined while it is in progress. Anyone
   * can make this request, so the data goes only to the member's peer URL.
   */
  request(request: BaseRequest): BaseRefusal | undefined {
    const { memberId, nonce } = request;
    const latest = this.#transfers.get(memberId);
    if (latest?.nonce === nonce) return latest.outcome;
    if (latest !== undefined && latest.outcome === undefined)
      return forNow("an earlier transfer is in progress");

    const reason = this.#whyUnfit(request);
    if (reason !== undefined) return { reason, isUnfit: true };

    const isConnected = this.#options.peers.activeSinceMs(memberId) !== undefined;
    if (isConnected) return forNow("it is connected to a member with this ID");

    const transfer: Transfer = { nonce };
    this.#transfers.set(memberId, transfer);
    void this.#send(request)
      .catch(messageOf)
      .then((outcome) => {
        transfer.outcome = forNow(outcome);
      });
    return undefined;
  }

  #whyUnfit({ clusterId, memberId, indexMin }: BaseRequest): string | undefined {
    const { machine } = this.#options;
    const { cluster, appliedIndex } = machine;
    if (clusterId !== cluster.id) return "it belongs to another cluster";

    const isPeer = memberId !== cluster.localId && cluster.member(memberId) !== undefined;
    if (!isPeer) return `${formatId(memberId)} is not one of its peers`;

    // Two restores can yield the same IDs and log position, and no entry would show the difference. A member
    // publishes its client URLs as soon as its cluster has a quorum.
    const hasServed = cluster.members().some(({ clientUrls }) => clientUrls.length > 0);
    if (!hasServed) return "its data is new or restored, and has never been served";

    if (appliedIndex < indexMin)
      return `its database ends at entry ${appliedIndex}, and must reach ${indexMin}`;

    const isBlamed = machine.alarms.list(AlarmType.CORRUPT).some(({ memberID }) => memberID !== memberId);
    return isBlamed ? "a CORRUPT alarm shows that its data may differ from the cluster's" : undefined;
  }

  async #send({ memberId: to, nonce }: BaseRequest): Promise<string> {
    const { machine, peers, logger } = this.#options;
    logger.info("checking the database for a member that has lost its own", { to: formatId(to) });
    await this.#verifyDatabase();

    const snapshot = await machine.snapshot(peerReader);
    try {
      const { appliedIndex: index, appliedTerm: term } = snapshot.position;
      const entries = await this.#digestsUpTo({ index, term });
      const message = createMessage({ type: MessageType.snap, from: machine.cluster.localId, to, entries });
      const base = { ...outgoingSnapshot(snapshot, message), baseNonce: nonce };

      const isSent = await new Promise<boolean>((resolve) => peers.sendSnapshot(base, resolve));
      return isSent ? "the transfer has ended" : "the transfer has failed; its log has the reason";
    } finally {
      snapshot.close();
    }
  }

  /** @throws BackendCorruptError. If the database is inconsistent, this member also stops serving. */
  async #verifyDatabase(): Promise<void> {
    const { machine, logger, onFatal } = this.#options;
    const { backend } = machine.storage;
    const result = await backend.check?.();
    if (result?.kind === "intact") return;

    if (result?.kind !== "inconsistent") {
      // A transfer reads less than the check, so it may avoid the unreadable rows.
      await machine.scheduler.toPromise(machine.storage.store.hashByRevision(0));
      return;
    }

    // The alarm makes the next start check the database, also within this boot.
    const error = inconsistencyError(backend.file ?? backend.name, result.problem);
    await backend.corruptionJournal?.append({ event: "detected", error: error.message }).catch((cause) => {
      logger.warn("failed to record the corruption alarm", { error: messageOf(cause) });
    });

    // A leader's snapshot may have replaced that database meanwhile.
    if (machine.storage.backend === backend) onFatal(error);
    throw error;
  }

  /** Empty if the log does not reach back to `end`. */
  async #digestsUpTo(end: LogPosition): Promise<Entry[]> {
    for (const count of [comparedEntries, 1]) {
      const digests: Entry[] = [];
      try {
        const reader = await this.#options.log.readCommitted(Math.max(0, end.index - count) as RaftIndex);
        await reader.read(end, ({ records }) => {
          for (const entry of decodeEntries(records)) digests.push(encodeDigest(digestOf(entry)));
        });
        return digests;
      } catch {
        // The entries were trimmed, or are unreadable.
      }
    }
    return [];
  }
}
