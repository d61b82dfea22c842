/**
 * Reconstructs an etcd cluster's members and voters at the database's applied index. Like etcd up to 3.6 at
 * startup, it replays the WAL from the latest Raft snapshot before that index.
 *
 * The database alone is not sufficient. Up to 3.5, etcd does not update a member's row when its URLs or role
 * change, and the voters are stored only after a membership change under 3.5 or later.
 */

import type { ClusterMemberAttrSetRequest } from "../../codec/gen/membershippb/membership_pb.ts";
import type { LogMetadata } from "../../codec/log-metadata.ts";
import { decodeRaftRequest } from "../../codec/raft-internal.ts";
import { type ConfState, type Entry, EntryType, emptyConfState } from "../../codec/raftpb/entry.ts";
import type { Snapshot } from "../../codec/raftpb/message.ts";
import { noMember } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { applyChange } from "../../raft/confchange/changer.ts";
import { applyConfChange } from "../../state/apply/apply-conf-change.ts";
import type { MembershipContext } from "../../state/apply/apply-context.ts";
import { Cluster } from "../../state/membership/cluster.ts";
import { confStateRow } from "../../state/membership/conf-state-row.ts";
import { clusterMemberAttrSet } from "../../state/requests/cluster/member-attr-set.ts";
import { fromV2 } from "../../state/requests/from-v2.ts";
import { loadRaftData } from "../../state/snapshot/raft-data.ts";
import type { MetaChange } from "../../storage/backend/backend.ts";

export interface ReplayedMembers {
  readonly confState: ConfState;
  /** The last entry that was an accepted membership change; 0 if there was none. */
  readonly changedIndex: number;
  /** All rows of the members and removed-members buckets, and the Raft configuration row. */
  readonly rows: readonly MetaChange[];
}

/** Returns true if the entry may change the membership or a member's attributes. */
export function concernsMembers(entry: Entry): boolean {
  return entry.type !== EntryType.normal || attributesIn(entry) !== undefined;
}

/** The learner limit of etcd 3.5. */
const defaultMaxLearners = 1;

/**
 * `past` holds the membership entries after `snapshot`, or from the start of the log if there is no snapshot.
 */
export function replayMembers(
  { nodeId, clusterId }: LogMetadata,
  snapshot: Snapshot | undefined,
  past: readonly Entry[],
  logger: Logger,
  maxLearners = defaultMaxLearners,
): ReplayedMembers {
  const cluster = new Cluster(clusterId, nodeId, maxLearners);
  let confState = snapshot?.metadata.confState ?? emptyConfState;
  let changedIndex = 0;
  let index = 0;
  const rows = new Map<string, MetaChange>();
  const keep = (changes: readonly MetaChange[]): void => {
    for (const change of changes) rows.set(`${change.bucket}/${change.key}`, change);
  };
  if (snapshot) keep(loadRaftData(cluster, snapshot.data));
  const context: MembershipContext = {
    cluster,
    logger,
    store: { applyMeta: keep, applyNothing: () => {} },
    proposals: { find: () => undefined, finish: () => {} },
    applyConfChange: (change) => {
      confState = applyChange(confState, change);
      // A rejected change is also passed to Raft, but with node ID 0.
      const isAccepted = !("nodeId" in change) || change.nodeId !== noMember;
      if (isAccepted) changedIndex = index;
      return confState;
    },
    onMembershipChange: () => {},
  };
  for (const entry of past) {
    index = entry.index;
    const attributes = attributesIn(entry);
    if (attributes) clusterMemberAttrSet.apply(context, attributes, entry, false);
    else applyConfChange(context, entry);
  }
  // There are no voters before the first entry is applied.
  if (confState.voters.length > 0) keep([confStateRow(confState)]);
  return { confState, changedIndex, rows: [...rows.values()].filter(({ value }) => value !== undefined) };
}

/** Returns the member attributes (name and client URLs) that the entry publishes, if any. */
function attributesIn({ type, data }: Entry): ClusterMemberAttrSetRequest | undefined {
  if (type !== EntryType.normal || data.length === 0) return undefined;
  const { body } = decodeRaftRequest(data);
  const request = body.kind === "v2" ? fromV2(body.v2) : undefined;
  const { field, bytes } =
    body.kind === "request" ? body : { field: request?.kind.field, bytes: request?.bytes };
  return bytes && field === clusterMemberAttrSet.field ? clusterMemberAttrSet.decode(bytes) : undefined;
}
