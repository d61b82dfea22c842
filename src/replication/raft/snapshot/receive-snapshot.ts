/**
 * Receives a leader's snapshot. The next store is filled from the database file and synced before Raft sees
 * the message. Nothing can therefore fail between writing the snapshot record to the WAL and switching
 * stores, and a crash in between is recovered at the next start (see bootstrap.ts).
 */

import type { SnapshotMetadata } from "../../../codec/raftpb/entry.ts";
import type { Message } from "../../../codec/raftpb/message.ts";
import { assert } from "../../../lib/assert.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { RawNode } from "../../../raft/raw-node.ts";
import { formatId } from "../../../state/membership/member.ts";
import type { StateMachine } from "../../../state/state-machine.ts";
import type { DatabaseFile } from "../../../storage/bbolt/database-file.ts";
import type { RaftLoop } from "../raft-loop.ts";

export interface IncomingSnapshot {
  /** Raft's MsgSnap. */
  readonly message: Message;
  /** Opens the database file, which may still be arriving (see `DatabaseFile.finish`). */
  open(): Promise<DatabaseFile>;
}

export interface SnapshotReceiverOptions {
  readonly machine: Pick<StateMachine, "prepareRestore" | "abortRestore">;
  readonly node: Pick<RawNode, "commitIndex">;
  readonly loop: Pick<RaftLoop, "receive" | "process">;
  readonly logger: Logger;

  /**
   * Waits until no local snapshot record is being written, and blocks new ones until the returned function is
   * called.
   */
  readonly holdTrimmer: () => Promise<() => void>;
}

export class SnapshotReceiver {
  /** Set until the current snapshot is installed or dropped. Only one is handled at a time. */
  incoming: SnapshotMetadata | undefined;
  readonly #options: SnapshotReceiverOptions;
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
    const { node, logger, machine } = this.#options;
    const metadata = message.snapshot?.metadata;
    if (metadata === undefined) throw new Error("snapshot has no metadata");
    if (this.incoming !== undefined) throw new Error("another snapshot is being installed");
    const fields = { from: formatId(message.from), "snapshot-index": metadata.index };
    if (metadata.index <= node.commitIndex) {
      logger.info("ignored stale snapshot", fields);
      this.#step(message);
      return;
    }
    this.incoming = metadata;
    this.#accepted = false;
    try {
      logger.info("receiving database snapshot", fields);
      await machine.prepareRestore({ ...message.snapshot!, open });
      await this.#offer(message, metadata);
    } finally {
      if (!this.#accepted) {
        await machine.abortRestore().finally(() => {
          this.incoming = undefined;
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
    this.incoming = undefined;
  }

  /** Steps the message into Raft and processes the result synchronously. */
  #step(message: Message): void {
    const { loop } = this.#options;
    loop.receive(message);
    loop.process();
  }

  async #offer(message: Message, metadata: SnapshotMetadata): Promise<void> {
    const { holdTrimmer } = this.#options;
    // An older local snapshot record must not follow this one in the WAL.
    const release = await holdTrimmer();
    this.#offered = metadata;
    try {
      this.#step(message);
    } finally {
      this.#offered = undefined;
      if (!this.#accepted) release();
    }
  }
}
