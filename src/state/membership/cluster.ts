/**
 * Cluster membership. Only applied entries change it, so it is identical on all members. Each change returns
 * the rows to store; the caller persists them.
 */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { ConfState } from "../../codec/raftpb/entry.ts";
import { type ClusterId, isWitnessId, type MemberId } from "../../lib/ids.ts";
import { decodeUtf8, encodeUtf8 } from "../../lib/utf8.ts";
import type { MetaChange } from "../../storage/backend/backend.ts";
import {
  compareIds,
  formatId,
  type Member,
  memberFromJson,
  memberFromRow,
  memberToJson,
  parseMemberId,
} from "./member.ts";
import { findRowMismatches, memberInRaft, type RowMismatch, roleInRaft } from "./raft-members.ts";

/** raftpb.ConfChangeType. */
export const ConfChangeType = { addNode: 0, removeNode: 1, updateNode: 2, addLearnerNode: 3 } as const;

/** A membership change from a log entry: raftpb.ConfChange with its context decoded. */
export interface MemberChange {
  readonly type: number;
  readonly nodeId: MemberId;
  /** The member as JSON: complete for an addition, only the peer URLs for an update. */
  readonly context: string;
}

/**
 * The context of a removal from a shared log's member list that no operator requested. That list may become
 * empty.
 */
export const departureContext = "silent";

/** As the ID in such a removal: empties the list. */
export const everyMember = 0xffff_ffff_ffff_ffffn as MemberId;

/** etcd's bucket and key names for membership. */
export const membershipBuckets = {
  members: "members",
  removed: "members_removed",
  cluster: "cluster",
  clusterVersionKey: "clusterVersion",
  downgradeKey: "downgrade",
} as const;

export interface DowngradeInfo {
  readonly enabled: boolean;
  readonly targetVersion: string;
}

const removesAll = ({ nodeId, context }: MemberChange): boolean =>
  nodeId === everyMember && context === departureContext;

/** The row that records a removal. */
export const removedRow = (id: MemberId): MetaChange => ({
  bucket: membershipBuckets.removed,
  key: formatId(id),
  value: encodeUtf8("removed"),
});

/** The error of a request that the witness, or its absence, rules out. */
export const witnessError = (message: string): EtcdError =>
  new EtcdError(GrpcCode.failedPrecondition, `etclite: ${message}`);

export class Cluster {
  readonly id: ClusterId;
  readonly localId: MemberId;
  readonly #maxLearners: number;
  readonly #members = new Map<MemberId, Member>();
  readonly #removed = new Set<MemberId>();
  #rowMismatches: readonly RowMismatch[] = [];
  /** Members whose stored rows are wrong. The next change rewrites them. */
  readonly #staleRows = new Set<MemberId>();
  #witnessId: MemberId | undefined;
  #lastBump: HistoryEnd | undefined;
  #version: string | undefined;
  #downgrade: DowngradeInfo = { enabled: false, targetVersion: "" };

  constructor(id: ClusterId, localId: MemberId, maxLearners: number) {
    this.id = id;
    this.localId = localId;
    this.#maxLearners = maxLearners;
  }

  /** Loads the rows of the three buckets. Where they disagree with `confState`, Raft's configuration wins. */
  load(
    members: Map<string, Uint8Array>,
    removed: Map<string, Uint8Array>,
    cluster: Map<string, Uint8Array>,
    confState: ConfState | undefined,
  ): void {
    this.#removed.clear();
    for (const key of removed.keys()) {
      const id = parseMemberId(key);
      // etcd 3.7 turns stale rows of removed members back into voters. An ID that Raft still knows is
      // therefore not treated as removed, so that it can be removed again.
      if (confState === undefined || roleInRaft(id, confState) === undefined) this.#removed.add(id);
    }
    this.#loadMembers(members, confState);
    this.#witnessId = confState?.voters.find(isWitnessId);
    const lastBump = cluster.get(lastBumpKey);
    this.#lastBump = lastBump && JSON.parse(decodeUtf8(lastBump));
    const version = cluster.get(membershipBuckets.clusterVersionKey);
    this.#version = version && decodeUtf8(version);
    const downgrade = cluster.get(membershipBuckets.downgradeKey);
    this.#downgrade = { enabled: false, targetVersion: "" };
    if (downgrade) {
      const fields = JSON.parse(decodeUtf8(downgrade)) as Record<string, unknown>;
      this.#downgrade = {
        enabled: fields["enabled"] === true,
        targetVersion: String(fields["target-version"] ?? ""),
      };
    }
  }

  /** Undefined if no member has ever bumped the revision. */
  get lastBump(): HistoryEnd | undefined {
    return this.#lastBump;
  }

  #loadMembers(rows: Map<string, Uint8Array>, confState: ConfState | undefined): void {
    const recorded = [...rows].map(([key, value]) => memberFromRow(key, value));
    this.#rowMismatches = findRowMismatches(recorded, confState);
    this.#members.clear();
    this.#staleRows.clear();
    for (const row of recorded) {
      const member = memberInRaft(row, confState);
      if (member) this.#members.set(row.id, member);
      // The row of a member that Raft does not know is kept until the member is removed, because it could not
      // be recovered.
      if (member ? member !== row : this.#removed.has(row.id)) this.#staleRows.add(row.id);
    }
  }

  /** The inconsistencies between the rows and Raft's configuration that `load` found. */
  get rowMismatches(): readonly RowMismatch[] {
    return this.#rowMismatches;
  }

  /** All members, sorted by ID. */
  members(): Member[] {
    return [...this.#members.values()].sort((a, b) => compareIds(a.id, b.id));
  }

  /** The members that vote, sorted by ID. */
  voters(): Member[] {
    return this.members().filter(({ isLearner }) => !isLearner);
  }

  /** The voter that is a witness, if any. It has no row, and is not a member. */
  get witnessId(): MemberId | undefined {
    return this.#witnessId;
  }

  /** @throws EtcdError if there is no room for another voter. */
  checkNewVoter(): void {
    if (this.#witnessId === undefined || this.voters().length < 2) return;
    throw witnessError(
      "a cluster with a witness has at most two voting members; run `etclite ctl witness remove` first, or add a learner",
    );
  }

  member(id: MemberId): Member | undefined {
    return this.#members.get(id);
  }

  get hasRemovedMembers(): boolean {
    return [...this.#removed].some((id) => !isWitnessId(id));
  }

  isRemoved(id: MemberId): boolean {
    return this.#removed.has(id);
  }

  /** Whether the local member is a learner. */
  get isLearner(): boolean {
    return this.#members.get(this.localId)?.isLearner ?? false;
  }

  /** The cluster version ("3.7.0"); undefined until the first leader has set it. */
  get version(): string | undefined {
    return this.#version;
  }

  get downgrade(): DowngradeInfo {
    return this.#downgrade;
  }

  /**
   * Checks a change against the current membership.
   * @throws EtcdError if `change` is invalid.
   */
  validate(change: MemberChange): void {
    const { nodeId } = change;
    if (this.#removed.has(nodeId)) throw errors.memberNotFound();
    if (removesAll(change)) return;
    if (isWitnessId(nodeId)) {
      this.#validateWitness(change);
      return;
    }
    switch (change.type) {
      case ConfChangeType.addNode:
      case ConfChangeType.addLearnerNode:
        this.#validateAdd(change);
        return;
      case ConfChangeType.removeNode:
        // A member that exists only in Raft, or only as a row, can also be removed.
        if (!this.#members.has(nodeId) && !this.#rowMismatches.some(({ id }) => id === nodeId))
          throw errors.memberNotFound();
        // Without voters nothing can be committed again. (etcd exits here when run without
        // --strict-reconfig-check.)
        if (this.#isLastVoter(nodeId) && change.context !== departureContext)
          throw errors.memberNotEnoughStarted();
        return;
      case ConfChangeType.updateNode: {
        if (!this.#members.has(nodeId)) throw errors.memberNotFound();
        this.#checkUrlsUnused(memberFromJson(nodeId, change.context).peerUrls, nodeId);
        return;
      }
      default:
        throw new Error(`unknown configuration change type ${change.type}`);
    }
  }

  #validateWitness({ type, nodeId }: MemberChange): void {
    if (type !== ConfChangeType.addNode) {
      if (type !== ConfChangeType.removeNode || nodeId !== this.#witnessId) throw errors.memberNotFound();
    } else if (this.#witnessId !== undefined || this.voters().length !== 2)
      throw witnessError("a witness needs two voting members and no other witness");
  }

  #isLastVoter(id: MemberId): boolean {
    const voters = this.voters();
    return voters.length === 1 && voters[0]?.id === id;
  }

  #validateAdd(change: MemberChange): void {
    const known = this.#members.get(change.nodeId);
    const requested = memberFromJson(change.nodeId, change.context);
    if (requested.isPromote) {
      if (!known) throw errors.memberNotFound();
      if (!known.isLearner) throw errors.memberNotLearner();
      this.checkNewVoter();
      return;
    }
    if (known) throw errors.memberExist();
    if (change.type === ConfChangeType.addNode) this.checkNewVoter();
    this.#checkUrlsUnused(requested.peerUrls, change.nodeId);
    if (change.type === ConfChangeType.addLearnerNode && requested.isLearner) {
      const learners = [...this.#members.values()].filter((member) => member.isLearner).length;
      if (learners + 1 > this.#maxLearners) throw errors.tooManyLearners();
    }
  }

  #checkUrlsUnused(urls: readonly string[], exceptId: MemberId): void {
    for (const member of this.#members.values()) {
      if (member.id !== exceptId && member.peerUrls.some((url) => urls.includes(url)))
        throw errors.peerUrlExist();
    }
  }

  /** Applies a change that passed `validate` and returns the rows to store. */
  apply(change: MemberChange): MetaChange[] {
    const { nodeId } = change;
    if (removesAll(change)) return this.members().flatMap(({ id }) => this.apply({ ...change, nodeId: id }));
    if (isWitnessId(nodeId)) {
      this.#witnessId = change.type === ConfChangeType.addNode ? nodeId : undefined;
      if (this.#witnessId !== undefined) return [];
    }
    switch (change.type) {
      case ConfChangeType.addNode:
      case ConfChangeType.addLearnerNode: {
        const { isPromote, ...requested } = memberFromJson(nodeId, change.context);
        return this.#save(isPromote ? { ...this.#mustMember(nodeId), isLearner: false } : requested);
      }
      case ConfChangeType.removeNode: {
        this.#members.delete(nodeId);
        this.#removed.add(nodeId);
        return [...this.#rowsWith(nodeId), removedRow(nodeId)];
      }
      case ConfChangeType.updateNode: {
        const { peerUrls } = memberFromJson(nodeId, change.context);
        return this.#save({ ...this.#mustMember(nodeId), peerUrls });
      }
      default:
        throw new Error(`unknown configuration change type ${change.type}`);
    }
  }

  /** Sets a member's name and client URLs. A removed or unknown member is ignored, as in etcd. */
  applyAttributes(id: MemberId, name: string, clientUrls: readonly string[]): MetaChange[] {
    const member = this.#members.get(id);
    return member ? this.#save({ ...member, name, clientUrls }) : [];
  }

  applyVersion(version: string): MetaChange[] {
    this.#version = version;
    const { cluster, clusterVersionKey } = membershipBuckets;
    return [{ bucket: cluster, key: clusterVersionKey, value: encodeUtf8(version) }];
  }

  applyDowngrade(downgrade: DowngradeInfo): MetaChange[] {
    this.#downgrade = downgrade;
    const { cluster, downgradeKey } = membershipBuckets;
    const json = JSON.stringify({ "target-version": downgrade.targetVersion, enabled: downgrade.enabled });
    return [{ bucket: cluster, key: downgradeKey, value: encodeUtf8(json) }];
  }

  #save(member: Member): MetaChange[] {
    this.#members.set(member.id, member);
    return this.#rowsWith(member.id);
  }

  /** Returns the current row of `changed`, plus corrections for all stale rows. */
  #rowsWith(changed: MemberId): MetaChange[] {
    const ids = new Set([changed, ...this.#staleRows]);
    this.#staleRows.clear();
    return [...ids].map((id) => {
      const member = this.#members.get(id);
      const value = member && encodeUtf8(memberToJson(member));
      return { bucket: membershipBuckets.members, key: formatId(id), value };
    });
  }

  #mustMember(id: MemberId): Member {
    const member = this.#members.get(id);
    if (!member)
      throw new Error(`member ${formatId(id)} is not in the cluster: apply was called without validate`);
    return member;
  }
}

/** Where a history ended when a member bumped the revision. Former members compare their data with it. */
export interface HistoryEnd {
  readonly index: number;
  readonly revision: number;
}

/** An etclite extension. etcd ignores the row, and keeps it in snapshots. */
const lastBumpKey = "etcliteLastBump";

export const lastBumpRow = (end: HistoryEnd) => ({
  bucket: membershipBuckets.cluster,
  key: lastBumpKey,
  value: encodeUtf8(JSON.stringify(end)),
});
