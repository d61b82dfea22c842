/**
 * `--force-new-cluster`: turns a member into a single-member cluster, keeping all its data. Entries that
 * remove all other members are appended to its log as if a leader had written them. So are entries that reset
 * leases to their full TTL, because clients could not renew them while the cluster was down.
 *
 * The commit index is persisted a few seconds late, so the last acknowledged writes may be beyond it. All
 * entries are therefore treated as committed. An entry that was not committed belongs to a write that got no
 * response, which is allowed to take effect.
 */

import { decodeConfChange, encodeConfChange } from "../../codec/conf-change-wire.ts";
import { encodeLeaseCheckpointRequest } from "../../codec/lease.ts";
import { decodeRaftRequest, encodeRaftRequest } from "../../codec/raft-internal.ts";
import { type ConfState, type Entry, EntryType, type HardState } from "../../codec/raftpb/entry.ts";
import type { LeaseId, MemberId, RaftIndex } from "../../lib/ids.ts";
import { noMember } from "../../lib/ids.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { ConfChangeType } from "../../state/membership/cluster.ts";
import { memberFromJson, memberToJson } from "../../state/membership/member.ts";
import { leaseCheckpoint } from "../../state/requests/lease/lease-checkpoint.ts";
import { firstTerm } from "../initial-members.ts";

export interface ForcedStart {
  readonly localId: MemberId;
  readonly applied: RaftIndex;
  /** As of `applied`. */
  readonly confState: ConfState;
  readonly hardState: HardState | undefined;
  /** The entries after `applied`. */
  readonly entries: readonly Entry[];
  /** Leases whose remaining TTL, as of `applied`, is less than their granted TTL. */
  readonly agedLeases: readonly LeaseId[];
}

/** Returns the entries after `applied` and the new hard state. The caller must write `added` to the WAL. */
export function forceNewCluster(start: ForcedStart): {
  readonly entries: Entry[];
  readonly added: Entry[];
  readonly hardState: HardState;
} {
  const { localId, applied, hardState, entries } = start;
  const commit = Math.max(hardState?.commit ?? 0, entries.at(-1)?.index ?? applied);
  const { voters, learners } = membersAfter(start.confState, entries);
  const term = hardState?.term ?? firstTerm;
  const changes = [];
  const promotion = { id: localId, peerUrls: [], isLearner: false, name: "", clientUrls: [] };
  if (learners.has(localId)) {
    const context = encodeUtf8(memberToJson(promotion, true));
    changes.push({ id: 0n, type: ConfChangeType.addNode, nodeId: localId, context });
  } else if (!voters.has(localId)) {
    const context = encodeUtf8(memberToJson({ ...promotion, peerUrls: ["http://localhost:2380"] }));
    changes.push({ id: 0n, type: ConfChangeType.addNode, nodeId: localId, context });
  }
  for (const nodeId of [...voters, ...learners]) {
    if (nodeId === localId) continue;
    changes.push({ id: 0n, type: ConfChangeType.removeNode, nodeId, context: new Uint8Array(0) });
  }
  const data = [
    ...changes.map((change) => ({ type: EntryType.confChange, data: encodeConfChange(change) })),
    ...renewals([...start.agedLeases, ...leasesAgedBy(entries)]),
  ];
  const added = data.map((entry, i): Entry => ({ ...entry, term, index: (commit + 1 + i) as RaftIndex }));
  return {
    entries: [...entries, ...added],
    added,
    hardState: { term, vote: hardState?.vote ?? noMember, commit: (commit + added.length) as RaftIndex },
  };
}

/** etcd's limit of lease checkpoints per entry. */
const leasesPerEntry = 1000;

function renewals(leases: readonly LeaseId[]): Pick<Entry, "type" | "data">[] {
  const checkpoints = [...new Set(leases)].map((id) => ({ id, remainingTtlSeconds: 0 }));
  const header = { id: 0n, username: "", authRevision: 0 };
  return Array.from({ length: Math.ceil(checkpoints.length / leasesPerEntry) }, (_, i) => {
    const batch = checkpoints.slice(i * leasesPerEntry, (i + 1) * leasesPerEntry);
    const bytes = encodeLeaseCheckpointRequest(batch);
    return { type: EntryType.normal, data: encodeRaftRequest(header, leaseCheckpoint.field, bytes) };
  });
}

function leasesAgedBy(entries: readonly Entry[]): LeaseId[] {
  return entries.flatMap(({ type, data }) => {
    if (type !== EntryType.normal || data.length === 0) return [];
    const { body } = decodeRaftRequest(data);
    if (body.kind !== "request" || body.field !== leaseCheckpoint.field) return [];
    return leaseCheckpoint.decode(body.bytes).map(({ id }) => id);
  });
}

/** The membership after `entries`, as far as it can be determined without applying them. */
export function membersAfter(confState: ConfState, entries: readonly Entry[]) {
  const voters = new Set([...confState.voters, ...confState.votersOutgoing]);
  const learners = new Set([...confState.learners, ...confState.learnersNext]);
  for (const entry of entries) {
    if (entry.type !== EntryType.confChange) continue;
    const { type, nodeId, context } = decodeConfChange(entry.data);
    if (type === ConfChangeType.removeNode) {
      voters.delete(nodeId);
      learners.delete(nodeId);
    } else if (type === ConfChangeType.addLearnerNode) {
      if (!voters.has(nodeId)) learners.add(nodeId);
    } else if (type === ConfChangeType.addNode) {
      const json = new TextDecoder().decode(context);
      if (learners.has(nodeId) && !memberFromJson(nodeId, json).isPromote) continue;
      learners.delete(nodeId);
      voters.add(nodeId);
    }
  }
  return { voters, learners };
}
