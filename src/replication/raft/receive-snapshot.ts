/**
 * Receives a leader's snapshot. The next store is filled from the database file and synced before Raft sees
 * the message. Nothing can therefore fail between writing the snapshot record to the WAL and switching
 * stores, and a crash in between is recovered at the next start (see bootstrap.ts).
 */

import type { DatabaseFile } from "../../bbolt/database-file.ts";
import { assert } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import { formatGoDuration } from "../../lib/go-duration.ts";
import { type ClusterId, noMember } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { SnapshotMetadata } from "../../lib/raft-entry.ts";
import type { Message, Snapshot } from "../../lib/raft-message.ts";
import { Cluster } from "../../membership/cluster.ts";
import { confStateRow } from "../../membership/conf-state-row.ts";
import { formatId } from "../../membership/member.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { memberBuckets } from "../../state/snapshot/etcd-buckets.ts";
import { type ImportOptions, importDatabase } from "../../state/snapshot/import-database.ts";
import { loadRaftData } from "../../state/snapshot/raft-data.ts";
import type { StoreSlots } from "../../state/snapshot/store-slots.ts";
import { copyTimes } from "../../state/store/revision-times.ts";

export interface IncomingSnapshot {
  /** Raft's MsgSnap. */
  readonly message: Message;
  /** Opens the database file. It is complete, and its checksum, if any, has been verified. */
  open(): Promise<DatabaseFile>;
}

export interface SnapshotReceiverOptions {
  readonly stores: StoreSlots;
  readonly node: RawNode;
  readonly logger: Logger;
  readonly clock: Pick<Clock, "monotonicMs" | "wallMs">;
  /**
   * Waits until no local snapshot record is being written, and blocks new ones until the returned function is
   * called.
   */
  readonly holdTrimmer: () => Promise<() => void>;
  /** Steps the message into Raft and processes the result synchronously. */
  readonly step: (message: Message) => void;
}

export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  /** Set until the current snapshot is installed or dropped. Only one is handled at a time. */
  #busy = false;
  /** Metadata of the snapshot in the next store, while Raft decides whether to accept it. */
  #offered: SnapshotMetadata | undefined;
  #accepted = false;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
  }

  /**
   * Resolves once the snapshot has been offered to Raft, whether or not Raft accepts it. Rejects if the file
   * is unusable or another snapshot is in progress.
   */
  async receive({ message, open }: IncomingSnapshot): Promise<void> {
    const { node, logger, stores, step } = this.#options;
    const metadata = message.snapshot?.metadata;
    if (metadata === undefined) throw new Error("snapshot has no metadata");
    if (this.#busy) throw new Error("another snapshot is being installed");
    const fields = { from: formatId(message.from), "snapshot-index": metadata.index };
    if (metadata.index <= node.commitIndex) {
      logger.info("ignored stale snapshot", fields);
      step(message);
      return;
    }
    this.#busy = true;
    this.#accepted = false;
    try {
      logger.info("receiving database snapshot", fields);
      await this.#fill(message.snapshot!, open);
      await this.#offer(message, metadata);
    } finally {
      if (!this.#accepted) {
        // If the removal fails, it is repeated before another next store is created.
        await stores.dropNext().finally(() => {
          this.#busy = false;
        });
      }
    }
  }

  /** Call when Raft has accepted the snapshot, before its snapshot record is written and it is installed. */
  accept(metadata: SnapshotMetadata): void {
    const offered = this.#offered;
    const isOffered = offered?.index === metadata.index && offered.term === metadata.term;
    assert(isOffered, `server: raft accepted snapshot ${metadata.index}, which was not received`);
    this.#accepted = true;
  }

  /** Call when the accepted snapshot has become the current store. */
  installed(): void {
    this.#busy = false;
  }

  async #fill({ metadata, data }: Snapshot, open: () => Promise<DatabaseFile>): Promise<void> {
    const { stores, logger, clock } = this.#options;
    const startMs = clock.monotonicMs();
    const file = await open();
    try {
      const next = await stores.createNext();
      await copyTimes(stores.current, next, clock);
      const rows = [confStateRow(metadata.confState)];
      const options = { index: metadata.index, term: metadata.term, rows, keepsLeaseTimes: true };
      const { versions } = await importDatabase(
        file,
        next,
        data.length === 0 ? options : withMembers(options, data),
      );
      await next.sync();
      await stores.completeNext();
      const took = formatGoDuration(clock.monotonicMs() - startMs);
      logger.info("received database snapshot", { "snapshot-index": metadata.index, versions, took });
    } finally {
      await file.close();
    }
  }

  async #offer(message: Message, metadata: SnapshotMetadata): Promise<void> {
    const { holdTrimmer, step } = this.#options;
    // An older local snapshot record must not follow this one in the WAL.
    const release = await holdTrimmer();
    this.#offered = metadata;
    try {
      step(message);
    } finally {
      this.#offered = undefined;
      if (!this.#accepted) release();
    }
  }
}

/** Takes the membership from the Raft snapshot data, the only place where etcd 3.5 keeps it up to date. */
function withMembers(options: ImportOptions, data: Uint8Array): ImportOptions {
  const cluster = new Cluster(0n as ClusterId, noMember, 0);
  return {
    ...options,
    rows: [...(options.rows ?? []), ...loadRaftData(cluster, data)],
    skipBuckets: memberBuckets,
  };
}
