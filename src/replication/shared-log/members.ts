/**
 * Membership on a shared log. The member list only holds the addresses of peers, so no change needs a quorum.
 */

import type { ConfChange } from "../../codec/conf-change.ts";
import { decodeConfChange, encodeConfChange } from "../../codec/conf-change-wire.ts";
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import type { Clock } from "../../lib/clock.ts";
import { type ClusterId, type MemberId, noMember } from "../../lib/ids.ts";
import { decodeUtf8, encodeUtf8 } from "../../lib/utf8.ts";
import type { Proposals } from "../../state/apply/proposal.ts";
import {
  Cluster,
  ConfChangeType,
  departureContext,
  everyMember,
  membershipBuckets,
} from "../../state/membership/cluster.ts";
import { compareIds, type Member, memberToJson } from "../../state/membership/member.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { Reconfiguration } from "../log.ts";
import { emptyEntry } from "./record.ts";

/** How a process enters the member list. */
export interface JoinPlan {
  readonly id: MemberId;
  readonly peerUrls: readonly string[];
  /**
   * The ID of the change that lists this process. It distinguishes the process from others with the same
   * member ID.
   */
  readonly changeId: bigint;
  readonly entries: readonly Entry[];
}

const entryOf = (change: ConfChange): Entry => ({
  ...emptyEntry(),
  type: EntryType.confChange,
  data: encodeConfChange(change),
});

const removal = (nodeId: MemberId, context: string, id = 0n): Entry =>
  entryOf({ id, type: ConfChangeType.removeNode, nodeId, context: encodeUtf8(context) });

/** Removes a member that has stopped or is silent. A process that still runs with that ID joins again. */
export const departure = (id: MemberId): Entry => removal(id, departureContext);

export const isDeparture = ({ context }: ConfChange): boolean => decodeUtf8(context) === departureContext;

export const sharesUrl = (member: Pick<Member, "peerUrls">, peerUrls: readonly string[]): boolean =>
  member.peerUrls.some((url) => peerUrls.includes(url));

/**
 * Keeps `previousId`, with which this data directory was last used, if it is still listed at one of
 * `peerUrls`. Otherwise draws an ID. Other members at those URLs are removed. They may be running on other
 * hosts, so the join waits until they are silent.
 */
export function planJoin(
  listed: readonly Member[],
  { name, peerUrls }: Pick<Member, "name" | "peerUrls">,
  previousId: MemberId | undefined,
  random64: () => bigint,
): JoinPlan {
  const sameUrl = listed.filter((member) => sharesUrl(member, peerUrls));
  const previous = sameUrl.find(({ id }) => id === previousId);
  const id = previous?.id ?? ((random64() || 1n) as MemberId);
  const changeId = random64() || 1n;
  const type = previous ? ConfChangeType.updateNode : ConfChangeType.addNode;
  const context = encodeUtf8(memberToJson({ id, name, peerUrls, isLearner: false, clientUrls: [] }));
  const join = entryOf({ id: changeId, type, nodeId: id, context });
  const removals = sameUrl.flatMap((member) => (member === previous ? [] : departure(member.id)));
  return { id, peerUrls, changeId, entries: [...removals, join] };
}

/** Returns the members that valid `entries` remove. */
export const removedBy = (entries: readonly Entry[]): MemberId[] =>
  entries
    .flatMap(({ type, data }) => (type === EntryType.confChange ? decodeConfChange(data) : []))
    .flatMap(({ type, nodeId }) => (type === ConfChangeType.removeNode ? nodeId : []));

/** Returns the member list that `backend` holds. */
export function storedMembers(backend: Backend): Cluster {
  const rows = (bucket: string) =>
    new Map(backend.meta(bucket, undefined, Number.MAX_SAFE_INTEGER).map(({ key, value }) => [key, value]));
  const cluster = new Cluster(0n as ClusterId, noMember, 0);
  cluster.load(rows(membershipBuckets.members), rows(membershipBuckets.removed), new Map(), undefined);
  return cluster;
}

/** Applies an entry to `cluster` if it is a valid membership change. Other entries are ignored. */
export function foldMembers(cluster: Cluster, entry: Entry): void {
  if (entry.type !== EntryType.confChange) return;
  const { type, nodeId, context } = decodeConfChange(entry.data);
  const change = { type, nodeId, context: decodeUtf8(context) };
  try {
    cluster.validate(change);
  } catch (error) {
    if (error instanceof EtcdError) return;
    throw error;
  }
  cluster.apply(change);
}

/** Returns the members' IDs after a validated change, sorted. */
export function idsAfter(cluster: Cluster, { type, nodeId }: ConfChange): MemberId[] {
  if (nodeId === everyMember) return [];
  const others = cluster.members().flatMap(({ id }) => (id === nodeId ? [] : id));
  const isListed = nodeId !== noMember && type !== ConfChangeType.removeNode;
  return (isListed ? [...others, nodeId] : others).sort(compareIds);
}

/** The error of an RPC that has no meaning on a shared log. */
export const notOnSharedLog = (what: string, hint: string): EtcdError =>
  new EtcdError(GrpcCode.failedPrecondition, `etclite: ${what} is not supported with --shared-log; ${hint}`);

export interface SharedMembersOptions {
  readonly proposals: Proposals;
  readonly clock: Clock;
  readonly propose: (entry: Entry) => void;
}

export class SharedMembers implements Reconfiguration {
  readonly #options: SharedMembersOptions;

  constructor(options: SharedMembersOptions) {
    this.#options = options;
  }

  remove(id: MemberId, context = ""): Promise<Member[]> {
    const { proposals, clock, propose } = this.#options;
    return new Promise((resolve, reject) => {
      const done = (error: EtcdError | undefined, members: unknown) =>
        error ? reject(error) : resolve(members as Member[]);
      const registered = proposals.register(clock.monotonicMs(), done);
      propose({ ...removal(id, context, registered.id), decoded: registered.proposal });
    });
  }

  async add(): Promise<never> {
    throw notOnSharedLog(
      "adding a member",
      "start the new member with the same --shared-log, and it joins by itself",
    );
  }

  async update(): Promise<never> {
    throw notOnSharedLog(
      "updating a member",
      "restart the member with its new --initial-advertise-peer-urls",
    );
  }

  async promote(): Promise<never> {
    throw notOnSharedLog(
      "promoting a member",
      "there are no learners, and every member can become the leader",
    );
  }

  promoteHere(): Promise<never> {
    return this.promote();
  }
}
