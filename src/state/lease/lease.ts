/** The lessor's record of one lease. */
import type { LeaseId } from "../../lib/ids.ts";
import type { HeapEntry } from "./deadline-heap.ts";

export interface Lease {
  readonly id: LeaseId;
  /** The granted TTL. */
  readonly ttlSeconds: number;
  /** The remaining TTL from the last applied checkpoint; 0 means the full TTL. */
  remainingTtlSeconds: number;
  /** The lease has had a key that its ID does not name. Not stored. See `Lessor.testOwnKey`. */
  isOrdinary: boolean;
  /** The lease was loaded from the store, and may have keys that `testOwnKey` has not seen. Not stored. */
  hasUntestedKeys: boolean;

  // The `Primary` epoch that wrote the fields below. They are leader-only state and are valid only in that
  // epoch. After a re-election, the next epoch starts from `deadlineMs`.
  epoch: number;
  deadlineMs: number;
  expiry: HeapEntry<Lease> | undefined;
  /** When the next checkpoint is due. `checkpoint` is undefined if too little time remains to need one. */
  nextCheckpointMs: number;
  checkpoint: HeapEntry<Lease> | undefined;
  /** A checkpoint was issued for proposal but has not been applied yet. */
  isCheckpointPending: boolean;
  /** The lease was renewed, and the checkpoint of 0 that records this has not been applied yet. */
  isClearing: boolean;
}

/** The memory of a lease on the leader, with its entries in the map and in the heap of deadlines. */
export const leaseFootprint = 234;

export function createLease(id: LeaseId, ttlSeconds: number, remainingTtlSeconds: number): Lease {
  return {
    id,
    ttlSeconds,
    remainingTtlSeconds,
    isOrdinary: false,
    hasUntestedKeys: false,
    epoch: 0,
    deadlineMs: 0,
    expiry: undefined,
    nextCheckpointMs: 0,
    checkpoint: undefined,
    isCheckpointPending: false,
    isClearing: false,
  };
}
