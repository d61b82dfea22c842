import {
  decodeLeaseCheckpointRequest,
  encodeLeaseCheckpointRequest,
  type LeaseCheckpoint,
} from "../../../codec/lease.ts";
import { preauthorized } from "../authorize.ts";
import { describesNothing } from "../describe.ts";
import { addsNothing, type ProposedRequest, type RequestKind, untraced } from "../request-kind.ts";

/** Replicates the remaining TTLs of leases, so that the next leader does not reset them to the full TTL. */
export const leaseCheckpoint: RequestKind<readonly LeaseCheckpoint[], void> = {
  field: 11,
  name: "leaseCheckpoint",
  decode: decodeLeaseCheckpointRequest,
  touchesData: false,
  audit: undefined,
  addedBytes: addsNothing,
  authorize: preauthorized,
  apply({ store, lessor }, checkpoints, { index, term }) {
    store.applyMeta(lessor.checkpoint(checkpoints), index, term);
    return { result: undefined };
  },
  describe: describesNothing,
  ...untraced,
};

export const checkpointRequest = (checkpoints: readonly LeaseCheckpoint[]): ProposedRequest => ({
  kind: leaseCheckpoint,
  request: checkpoints,
  bytes: encodeLeaseCheckpointRequest(checkpoints),
});
