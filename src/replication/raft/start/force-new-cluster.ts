/**
 * `--force-new-cluster`: turns a member into a single-member cluster, keeping all its data. Entries that
 * remove all other members are appended to its log as if a leader had written them. So are entries that reset
 * leases to their full TTL, because clients could not renew them while the cluster was down.
 *
 * The commit index is persisted a few seconds late, so the last acknowledged writes may be beyond it. All
 * entries are therefore treated as committed. An entry that was not committed belongs to a write that got no
 * response, which is allowed to take effect.
 */

import type { ConfChange } from "../../../codec/conf-change.ts";
import { decodeConfChange, encodeConfChange } from "../../../codec/conf-change-wire.ts";
import { encodeLeaseCheckpointRequest } from "../../../codec/lease.ts";
import { decodeRaftRequest, encodeRaftRequest } from "../../../codec/raft-internal.ts";
import { type ConfState, type Entry, EntryType, type HardState } from "../../../codec/raftpb/entry.ts";
import type { LeaseId, MemberId, RaftIndex } from "../../../lib/ids.ts";
import { noMember } from "../../../lib/ids.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import { ConfChangeType } from "../../../state/membership/cluster.ts";
import { memberFromJson, memberToJson } from "../../../state/membership/member.ts";
import { leaseCheckpoint } from "../../../state/requests/lease/lease-checkpoint.ts";
import { firstTerm } from "../../initial-members.ts";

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
  const term = hardState?.term ?? firstTerm;

  const changes = changesToSingleVoter(localId, membersAfter(start.confState, entries));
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

interface Membership {
  readonly voters: Set<MemberId>;
  readonly learners: Set<MemberId>;
}

/** The changes that make `localId` a voter, and remove all other members. */
function changesToSingleVoter(localId: MemberId, { voters, learners }: Membership): ConfChange[] {
  const changes: ConfChange[] = [];
  const addLocal = (json: string) =>
    changes.push({ id: 0n, type: ConfChangeType.addNode, nodeId: localId, context: encodeUtf8(json) });

  const local = { id: localId, peerUrls: [], isLearner: false, name: "", clientUrls: [] };
  if (learners.has(localId)) addLocal(memberToJson(local, true));
  else if (!voters.has(localId)) addLocal(memberToJson({ ...local, peerUrls: ["http://localhost:2380"] }));

  for (const nodeId of [...voters, ...learners]) {
    if (nodeId === localId) continue;
    changes.push({ id: 0n, type: ConfChangeType.removeNode, nodeId, context: new Uint8Array(0) });
  }
  return changes;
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
export function membersAfter(confState: ConfState, entries: readonly Entry[]): Membership {
  const membership = {
    voters: new Set([...confState.voters, ...confState.votersOutgoing]),
    learners: new Set([...confState.learners, ...confState.learnersNext]),
  };

  for (const { type, data } of entries) {
    if (type === EntryType.confChange) applyChange(membership, decodeConfChange(data));
  }
  return membership;
}

/**
 * Whether there is another member after `entries`, or after those up to `commit`. A removal that is not
 * committed may never take effect. If `localId` is 0, a single member is taken to be the local one.
 */
export function hasOtherMembers(
  localId: MemberId,
  confState: ConfState,
  entries: readonly Entry[],
  commit: number,
): boolean {
  const committed = entries.filter(({ index }) => index <= commit);
  return [committed, entries].some((applied) => {
    const { voters, learners } = membersAfter(confState, applied);
    const ids = [...voters, ...learners];
    return localId === noMember ? ids.length > 1 : ids.some((id) => id !== localId);
  });
}

function applyChange({ voters, learners }: Membership, { type, nodeId, context }: ConfChange): void {
  if (type === ConfChangeType.removeNode) {
    voters.delete(nodeId);
    learners.delete(nodeId);
  } else if (type === ConfChangeType.addLearnerNode) {
    if (!voters.has(nodeId)) learners.add(nodeId);
  } else if (type === ConfChangeType.addNode) {
    // The cluster rejects the addition of an existing learner, unless it is marked as a promotion.
    const json = new TextDecoder().decode(context);
    if (learners.has(nodeId) && !memberFromJson(nodeId, json).isPromote) return;

    learners.delete(nodeId);
    voters.add(nodeId);
  }
}
