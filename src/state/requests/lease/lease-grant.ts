import { errors } from "../../../codec/errors/table.ts";
import { decodeLeaseGrantRequest, type LeaseGrantRequest } from "../../../codec/lease.ts";
import { leaseFootprint } from "../../lease/lease.ts";
import { preauthorized } from "../authorize.ts";
import { hexId } from "../describe.ts";
import type { RequestKind } from "../request-kind.ts";
import { auditsRequest } from "../request-kind.ts";

/** etcd's estimate of the storage size of a lease. */
const leaseBytes = 64;

/** Grants a lease. The result is the ID and TTL of the granted lease. */
export const leaseGrant: RequestKind<LeaseGrantRequest, LeaseGrantRequest> = {
  field: 8,
  name: "leaseGrant",
  decode: decodeLeaseGrantRequest,
  touchesData: true,
  audit: auditsRequest,
  addedBytes: () => leaseBytes,
  addedMemory: () => leaseFootprint,
  authorize: preauthorized,
  apply({ store, lessor, hasSpaceFor, leaseClockMs }, request, { index, term }) {
    const hasSpace = hasSpaceFor(leaseBytes);
    const { row, ...granted } = lessor.grant(request, leaseClockMs());
    store.applyMeta([row], index, term);
    return hasSpace ? { result: granted } : { error: errors.noSpace(), result: granted };
  },
  count({ leasesGranted, leaseTtlSeconds }, { ttlSeconds }) {
    leasesGranted.inc();
    leaseTtlSeconds.observe(ttlSeconds);
  },
  describe: ({ ttlSeconds, id }) => `ttl:${ttlSeconds}-second id:${hexId(id)}`,
  trace: () => undefined,
  span: ({ id, ttlSeconds }) => ({ name: "lease_grant", attributes: { id, ttl: ttlSeconds } }),
};
