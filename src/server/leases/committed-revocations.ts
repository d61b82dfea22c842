/**
 * Finds the revocations that are committed but not yet applied on the leader. A follower with a faster disk
 * may have acknowledged them already. Only renewals of those leases wait for apply, so that a slow disk or a
 * long entry endangers no other lease.
 */

import { decodeRaftRequest } from "../../codec/raft-internal.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import type { LeaseId, RaftIndex } from "../../lib/ids.ts";
import type { ReplicatedLog } from "../../replication/log.ts";
import { leaseRevoke } from "../../state/requests/lease/lease-revoke.ts";
import type { StateMachine } from "../../state/state-machine.ts";

export interface CommittedRevocationsOptions {
  readonly log: Pick<ReplicatedLog, "commitIndex" | "unappliedAfter">;
  readonly machine: Pick<StateMachine, "appliedIndex">;
}

export class CommittedRevocations {
  readonly #options: CommittedRevocationsOptions;
  /** The index of each lease's latest revocation, in ascending order. */
  readonly #indexes = new Map<LeaseId, RaftIndex>();
  #scannedIndex = 0 as RaftIndex;

  constructor(options: CommittedRevocationsOptions) {
    this.#options = options;
  }

  /** Whether applying the committed entries may revoke the lease. */
  mayRevoke(id: LeaseId): boolean {
    this.scan();
    const hasUnreadEntries = this.#scannedIndex < this.#options.log.commitIndex;
    return hasUnreadEntries || this.#indexes.has(id);
  }

  /** Reads each unapplied entry once. Call on every tick, so that no call has to read a long backlog. */
  scan(): void {
    const { log, machine } = this.#options;
    const { appliedIndex } = machine;
    for (const [id, index] of this.#indexes) {
      if (index > appliedIndex) break;
      this.#indexes.delete(id);
    }

    if (this.#scannedIndex < appliedIndex) this.#scannedIndex = appliedIndex;
    if (this.#scannedIndex >= log.commitIndex) return;

    for (const entry of log.unappliedAfter?.(this.#scannedIndex) ?? []) {
      this.#scannedIndex = entry.index;
      const id = leaseRevokedBy(entry);
      if (id === undefined) continue;
      this.#indexes.delete(id);
      this.#indexes.set(id, entry.index);
    }
  }
}

function leaseRevokedBy({ type, data }: Entry): LeaseId | undefined {
  if (type !== EntryType.normal) return undefined;
  const { body } = decodeRaftRequest(data);
  const isRevocation = body.kind === "request" && body.field === leaseRevoke.field;
  return isRevocation ? leaseRevoke.decode(body.bytes) : undefined;
}
