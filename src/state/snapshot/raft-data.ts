/**
 * The data of the Raft snapshot that accompanies a database file: the membership. etclite can read it from
 * the file itself, but etcd 3.6 and earlier exit without this data, and etcd 3.5 records a member's current
 * URLs and role only here.
 */

import { toBinaryKey } from "../../lib/binary-key.ts";
import { decodeUtf8 } from "../../lib/utf8.ts";
import type { MetaChange } from "../../storage/backend/backend.ts";
import { type Cluster, ConfChangeType, membershipBuckets } from "../membership/cluster.ts";
import { memberFromRow, memberToJson, parseMemberId } from "../membership/member.ts";
import { membersFromV2Store, membersToV2Store } from "../membership/v2-store.ts";
import type { PackedRows } from "./packed-rows.ts";

/** Encodes the membership in v2 store format. `copies` holds the rows of the small buckets. */
export function encodeRaftData(copies: ReadonlyMap<string, PackedRows>): Uint8Array {
  const rowsOf = (bucket: string): [key: string, value: Uint8Array][] =>
    [...copies.get(bucket)!.batches()].flat().map(({ key, value }) => [toBinaryKey(key), value]);
  const { members, removed, cluster, clusterVersionKey } = membershipBuckets;
  const version = rowsOf(cluster).find(([key]) => key === clusterVersionKey)?.[1];
  const json = membersToV2Store({
    members: rowsOf(members).map(([key, value]) => memberFromRow(key, value)),
    removed: rowsOf(removed).map(([key]) => parseMemberId(key)),
    version: version && decodeUtf8(version),
  });
  return new TextEncoder().encode(json);
}

/**
 * Loads the membership in `data` into an empty cluster and returns the rows to store. Throws if `data` is
 * malformed.
 */
export function loadRaftData(cluster: Cluster, data: Uint8Array): MetaChange[] {
  const { members, removed } = membersFromV2Store(new TextDecoder().decode(data));
  const rows = [
    ...members.flatMap((member) =>
      cluster.apply({ type: ConfChangeType.addNode, nodeId: member.id, context: memberToJson(member) }),
    ),
    ...removed.flatMap((nodeId) => cluster.apply({ type: ConfChangeType.removeNode, nodeId, context: "" })),
  ];
  // Drop deletions: the store is still empty.
  return rows.filter(({ value }) => value !== undefined);
}
