/**
 * Lease TTLs in a snapshot. Remaining TTLs are meaningful only in a running cluster, where clients can renew,
 * so they are kept when a leader sends a snapshot to a member. Any other snapshot is restored at an unknown
 * time, before which no client can renew, so each lease in it gets its full granted TTL.
 */
import { withFullTtl } from "../../codec/lease-row.ts";
import { decodeRaftRequest, encodeRaftRequest } from "../../codec/raft-internal.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import { leaseBucket } from "../lease/lessor.ts";
import { checkpointRequest, leaseCheckpoint } from "../requests/lease/lease-checkpoint.ts";

export interface LeaseTimesOption {
  /** Keep remaining TTLs, because the snapshot is for a member of a running cluster. */
  readonly keepsLeaseTimes?: boolean;
}

/** Returns the value that a row has in a snapshot. */
export function valueInCopy(
  bucket: string,
  value: Uint8Array,
  { keepsLeaseTimes }: LeaseTimesOption,
): Uint8Array {
  return bucket === leaseBucket && !keepsLeaseTimes ? withFullTtl(value) : value;
}

/**
 * Rewrites a log entry that accompanies a copy, so that replaying it leaves every lease with its full TTL.
 */
export function entryInCopy(entry: Entry): Entry {
  if (entry.type !== EntryType.normal) return entry;
  const { header, body } = decodeRaftRequest(entry.data);
  if (body.kind !== "request" || body.field !== leaseCheckpoint.field) return entry;

  const resets = leaseCheckpoint.decode(body.bytes).map(({ id }) => ({ id, remainingTtlSeconds: 0 }));
  return { ...entry, data: encodeRaftRequest(header, body.field, checkpointRequest(resets).bytes) };
}
