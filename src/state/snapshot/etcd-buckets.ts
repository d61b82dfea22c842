/** The buckets of etcd's database file, and the keys in "meta" that record the file's position. */

import { leaseBucket } from "../lease/lessor.ts";
import { membershipBuckets } from "../membership/cluster.ts";
import { metaBucket } from "../membership/conf-state-row.ts";
import { alarmBucket } from "../requests/alarm/alarms.ts";

/** The history of all keys. */
export const keyBucket = "key";

/** All other buckets. The store keeps their rows unchanged. */
export const plainBuckets: readonly string[] = [
  alarmBucket,
  "auth",
  "authRoles",
  "authUsers",
  membershipBuckets.cluster,
  leaseBucket,
  membershipBuckets.members,
  membershipBuckets.removed,
  metaBucket,
];

/** The buckets that record cluster membership. */
export const memberBuckets: ReadonlySet<string> = new Set([
  membershipBuckets.members,
  membershipBuckets.removed,
]);

/** etcd creates all of these on first start. Sorted by name, as the file format requires. */
export const allBuckets: readonly string[] = [...plainBuckets, keyBucket].sort();

/** Keys in "meta" that the store keeps in its position instead of as rows. */
export const positionKeys = {
  index: "consistent_index",
  term: "term",
  scheduledCompaction: "scheduledCompactRev",
  finishedCompaction: "finishedCompactRev",
  storageVersion: "storageVersion",
} as const;
