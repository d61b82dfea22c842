/** Compares a member's data with what its peers report, before it starts Raft. */

import { confChangeOf } from "../../../codec/conf-change-wire.ts";
import { isNewer } from "../../../codec/raftpb/entry.ts";
import { BootstrapError } from "../../../lib/bootstrap-error.ts";
import type { Clock } from "../../../lib/clock.ts";
import {
  type ClusterId,
  isWitnessId,
  jumpRevisions,
  type MemberId,
  type RaftIndex,
} from "../../../lib/ids.ts";
import type { LogFields, Logger } from "../../../lib/logger.ts";
import { LostDataError } from "../../../lib/lost-data-error.ts";
import { type Cluster, ConfChangeType } from "../../../state/membership/cluster.ts";
import { formatId, type Member } from "../../../state/membership/member.ts";
import type { WalContents } from "../../../storage/wal/wal.ts";
import { ownMemberSteps } from "../duplicate-member.ts";
import { checkingText } from "../peer-check.ts";
import { revisionBound } from "../revision-bump.ts";
import type { RecordStore } from "./bootstrap-record.ts";
import {
  type AutoClient,
  type AutoFlags,
  afterCheckMs,
  type Claim,
  type Joined,
  type JoinedPeer,
  joinedPeers,
  type LogEnd,
  missingFields,
  type PolledPeer,
  PollPacer,
  pollPeers,
  remainingLogs,
} from "./protocol.ts";

/** Values of `Claim.priority`. */
const priorities = { copy: 0, yielded: 1, singleMember: 2, multiMember: 3 } as const;

export interface LocalCluster {
  readonly localId: MemberId;
  readonly clusterId: ClusterId;
  /** The membership as of the applied index. */
  readonly cluster: Pick<Cluster, "members" | "isRemoved">;
  /** Whether this member is the only one, and so a quorum by itself. */
  readonly isSingleMember: boolean;
}

/** What a member finds in its data directory. */
export interface LocalState extends LocalCluster {
  readonly last: LogEnd;
  /** An upper bound of the revision after `last`. */
  readonly revisionMax: number;
  /** Whether a member was ever removed: `--initial-cluster` may then list hosts that are gone. */
  readonly hasRemovedMembers: boolean;
  /**
   * Whether the data was restored and no server has run on it since, so that it holds no writes of its own.
   */
  readonly isUnusedRestore: boolean;
  /** Durably records that the log lacks acknowledged entries (raft/lost-tail.ts). */
  readonly markRecovering: () => Promise<void>;
  /** Rejects if another process runs as this member (../duplicate-member.ts). It can take 0.5 s. */
  readonly requireNoOriginal: () => Promise<void>;
}

/**
 * `cluster` is as of `appliedIndex`. After a crash the WAL may hold later membership changes and writes, so
 * it is consulted too.
 */
export function localStateOf(
  cluster: Cluster,
  wal: Pick<WalContents, "entries" | "hardState" | "lastTerm" | "lastIndex">,
  { appliedIndex, revision }: { readonly appliedIndex: RaftIndex; readonly revision: number },
): Omit<LocalState, "markRecovering" | "requireNoOriginal"> {
  const { localId } = cluster;
  const ids = new Set(cluster.members().map(({ id }) => id));
  let { hasRemovedMembers } = cluster;

  const unapplied = wal.entries.filter(({ index }) => index > appliedIndex);
  const changes = unapplied.flatMap((entry) => confChangeOf(entry)?.changes ?? []);
  for (const { type, nodeId } of changes) {
    if (type === ConfChangeType.removeNode) {
      hasRemovedMembers ||= ids.has(nodeId);
      ids.delete(nodeId);
    } else if (type !== ConfChangeType.updateNode && !isWitnessId(nodeId)) {
      ids.add(nodeId);
    }
  }

  // Without a hard state, the first WAL write was interrupted and the entries list only some of the initial
  // members.
  const isMembershipComplete = wal.hardState !== undefined;
  // A server publishes its client URLs before it accepts a write.
  const hasNeverServed = cluster.member(localId)?.clientUrls.length === 0;

  return {
    localId,
    clusterId: cluster.id,
    cluster,
    last: { term: wal.lastTerm, index: wal.lastIndex },
    revisionMax: revisionBound(revision, unapplied),
    isSingleMember: isMembershipComplete && ids.size === 1 && ids.has(localId),
    hasRemovedMembers,
    isUnusedRestore: hasNeverServed && ids.size === 1 && wal.lastIndex <= appliedIndex,
  };
}

export interface ValidateOptions {
  readonly flags: AutoFlags;
  readonly client: Pick<AutoClient, "status">;
  readonly record: RecordStore;
  /** Resolves once peers receive `claim` in response to status requests. */
  readonly publish: (claim: Claim) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly isStopped: () => boolean;
  /** `--force-new-cluster`. */
  readonly forceNewCluster: boolean;
}

/** Shutdown was requested before the member started Raft. */
export class ShutdownRequestedError extends Error {
  constructor() {
    super("shutdown was requested before the member started");
    this.name = "ShutdownRequestedError";
  }
}

type Verdict = { readonly kind: "start" } | Wait | Reject;

interface Wait {
  readonly kind: "wait";
  readonly reason: string;
  readonly fields?: LogFields;
  /** Set if a peer is serving other data. */
  readonly yields?: boolean;
  /** The peer whose claim wins. */
  readonly outrankedBy?: string;
}

interface Reject {
  readonly kind: "reject";
  readonly reason: string;
  /** Set if the verdict must be persisted, because the evidence may be gone at the next start. */
  readonly isPermanent?: boolean;
}

/**
 * Resolves when the member may start Raft with its data.
 * @throws LostDataError if the data is unusable, so that the member must rejoin.
 * @throws BootstrapError if `--force-new-cluster` would discard a running cluster or later entries.
 * @throws DuplicateMemberError if the data is a copy of a running member's.
 * @throws ShutdownRequestedError if the member is stopped first. Even a short run would vote and accept
 * entries.
 */
export async function validateLocalState(local: LocalState, options: ValidateOptions): Promise<void> {
  const stored = await options.record.read();
  if (stored?.rejection !== undefined && !options.forceNewCluster) throw new LostDataError(stored.rejection);

  const hasYielded = stored?.hasYielded === true;
  await new Validation(local, options, hasYielded).run();
}

/** Polls the peers until they allow a start or rule it out. */
class Validation {
  readonly #local: LocalState;
  readonly #options: ValidateOptions;
  readonly #pacer: PollPacer;
  /** See `Candidacy.required`. */
  readonly #required: Set<string>;
  /** Whether a peer was seen serving other data. That lowers the priority of this member's claim. */
  #hasYielded: boolean;
  #hasProbedOriginal = false;
  /** When each peer was last seen checking its database, by name. */
  readonly #checkingSeenMs = new Map<string, number>();

  constructor(local: LocalState, options: ValidateOptions, hasYielded: boolean) {
    this.#local = local;
    this.#options = options;
    this.#pacer = new PollPacer(options.clock, options.logger);
    this.#hasYielded = hasYielded;

    // A member that has never had peers cannot rely on an election to exclude any of them.
    const hasNeverHadPeers = local.isSingleMember && !local.hasRemovedMembers;
    this.#required = new Set(hasNeverHadPeers ? options.flags.urlsByName.keys() : []);
  }

  async run(): Promise<void> {
    const { flags, publish, isStopped } = this.#options;

    // Publish before polling: of two members that start together, at least one then sees the other's claim.
    if (this.#local.isSingleMember && flags.urlsByName.size > 1) await publish(this.#claim);

    while (!isStopped()) {
      const verdict = await this.#poll();
      if (verdict.kind === "start") return this.#accept();
      if (verdict.kind === "reject") return this.#reject(verdict);
      await this.#wait(verdict);
    }
    throw new ShutdownRequestedError();
  }

  get #claim(): Claim {
    return claimOf(this.#local, this.#options.flags, this.#hasYielded);
  }

  async #poll(): Promise<Verdict> {
    const local = this.#local;
    const { flags, client, forceNewCluster } = this.#options;

    const peers = await pollPeers(flags, client, local);
    if (forceNewCluster) checkForcedStart(local, flags, peers);

    // Behind NAT, the probe may get no response, and would delay every restart.
    if (!this.#hasProbedOriginal && !isIdUnused(local, peers)) {
      this.#hasProbedOriginal = true;
      await local.requireNoOriginal();
    }

    const hasLostEntries = acknowledgedIndex(local, peers) > local.last.index;
    if (hasLostEntries && !local.isSingleMember) await local.markRecovering();

    if (forceNewCluster) return this.#awaitChecks(peers) ?? checkHistory(local, peers);
    return decide(local, flags, peers, { claim: this.#claim, required: this.#required });
  }

  /** A forced start must not discard the data of a peer that is about to report how far it reaches. */
  #awaitChecks(peers: readonly PolledPeer[]): Wait | undefined {
    const nowMs = this.#options.clock.monotonicMs();
    for (const { name, isChecking } of peers) {
      if (isChecking) this.#checkingSeenMs.set(name, nowMs);
    }

    const awaited = peers.find(({ name, status }) => {
      const seenMs = this.#checkingSeenMs.get(name) ?? Number.NEGATIVE_INFINITY;
      return status === undefined && nowMs - seenMs < afterCheckMs;
    });
    if (awaited === undefined) return undefined;

    const reason = `${awaited.name} ${checkingText}, and may have newer data. To force the cluster without it, stop it`;
    return { kind: "wait", reason };
  }

  async #accept(): Promise<void> {
    const { record, forceNewCluster } = this.#options;
    const mayHaveStoredVerdict = forceNewCluster || this.#hasYielded;
    if (mayHaveStoredVerdict) await record.update({ rejection: undefined, hasYielded: undefined });
  }

  async #reject({ reason, isPermanent }: Reject): Promise<never> {
    if (isPermanent) await this.#options.record.update({ rejection: reason });
    throw new LostDataError(reason);
  }

  async #wait({ reason, fields, yields, outrankedBy }: Wait): Promise<void> {
    const { flags, record, publish } = this.#options;

    // The winner is briefly unreachable while it starts its server.
    if (outrankedBy !== undefined) this.#required.add(outrankedBy);

    if (yields && !this.#hasYielded) {
      this.#hasYielded = true;
      await record.update({ hasYielded: true });
    }
    await publish(this.#claim);

    await this.#pacer.wait("waiting to rejoin the cluster", {
      "member-id": formatId(this.#local.localId),
      "data-dir": flags.dataDir,
      reason,
      ...fields,
    });
  }
}

interface Candidacy {
  readonly claim: Claim;
  /**
   * Names of the peers that must respond, and must not run a separate cluster, before a single member may
   * start.
   */
  readonly required: ReadonlySet<string>;
}

function decide(
  local: LocalState,
  flags: AutoFlags,
  peers: readonly PolledPeer[],
  candidacy: Candidacy,
): Verdict {
  const reason = detectRestoredPeers(local, flags, peers);
  if (reason !== undefined) return { kind: "reject", reason };

  const copy = checkCopy(local, flags, peers);
  if (copy?.kind === "reject") return copy;

  const history = checkHistory(local, peers);
  if (history.kind === "reject") return history;

  // The first check with an objection decides.
  return copy ?? checkExclusive(local, flags, peers, candidacy) ?? checkOutgrown(local, peers) ?? history;
}

/** The other member of `--initial-cluster` whose data directory this is a copy of, if any. */
export function originOf({ cluster, localId }: LocalCluster, flags: AutoFlags): string | undefined {
  const name = cluster.members().find(({ id }) => id === localId)?.name;
  if (name === undefined || name === flags.name) return undefined;
  return flags.urlsByName.has(name) ? name : undefined;
}

function priorityOf(local: LocalState, flags: AutoFlags, hasYielded: boolean): Claim["priority"] {
  if (originOf(local, flags) !== undefined) return priorities.copy;
  if (!local.isSingleMember) return priorities.multiMember;
  return hasYielded ? priorities.yielded : priorities.singleMember;
}

function claimOf(local: LocalState, flags: AutoFlags, hasYielded: boolean): Claim {
  const priority = priorityOf(local, flags, hasYielded);
  return { clusterId: local.clusterId, memberId: local.localId, priority, lastIndex: local.last.index };
}

/**
 * Handles data that a peer has too: a cloned host, or one backup restored on several hosts under the same
 * identity.
 */
function checkCopy(local: LocalState, flags: AutoFlags, peers: readonly PolledPeer[]): Verdict | undefined {
  const origin = originOf(local, flags);
  for (const { name, status } of joinedPeers(peers)) {
    if (status.clusterId !== local.clusterId) continue;

    const hasSameRestore = local.isUnusedRestore && status.memberId === local.localId;
    if (name === origin || hasSameRestore) {
      return {
        kind: "reject",
        reason: `the data directory is a copy from member ${name}, which is running`,
      };
    }
  }
  if (origin === undefined) return undefined;

  const status = peers.find(({ name }) => name === origin)?.status;
  if (status === undefined) {
    const reason = `the data directory belongs to member ${origin}, which does not respond; remove ${origin} from --initial-cluster if it is gone`;
    return { kind: "wait", reason };
  }

  const isStarting = status.kind === "unjoined" && status.claim?.clusterId === local.clusterId;
  if (!isStarting) return undefined;
  return { kind: "wait", reason: `the data directory belongs to member ${origin}, which is starting` };
}

/** Whether a peer responds, and none is connected to a process with this member's ID, or has that ID. */
function isIdUnused({ localId, clusterId }: LocalState, peers: readonly PolledPeer[]): boolean {
  const members = sameCluster(clusterId, peers);
  const knowsId = ({ status }: JoinedPeer) => status.caller.isConnected || status.memberId === localId;
  return members.length > 0 && !members.some(knowsId);
}

/** How far a leader among the peers knows this member's log to have reached. */
function acknowledgedIndex({ localId, clusterId }: LocalState, peers: readonly PolledPeer[]): number {
  // A leader's progress for its own ID says nothing about another host that has the same ID.
  const followerViews = sameCluster(clusterId, peers).filter(({ status }) => status.memberId !== localId);
  return Math.max(0, ...followerViews.map(({ status }) => status.caller.matchIndex));
}

/**
 * Checks that the cluster has not removed this member, that it was not rolled back to a time without peers,
 * and that no other process uses its ID.
 */
function checkHistory(local: LocalState, peers: readonly PolledPeer[]): Verdict {
  const { localId, clusterId, last } = local;
  const members = sameCluster(clusterId, peers);

  const remover = members.find(({ status }) => status.caller.isRemoved);
  if (remover !== undefined) {
    const reason = `the cluster has removed member ${formatId(localId)}`;
    return checkLaterWrites(local, remover) ?? { kind: "reject", reason, isPermanent: true };
  }

  const match = acknowledgedIndex(local, peers);
  if (local.isSingleMember && match > last.index) {
    const reason = `the log ends at entry ${last.index}, but this member has acknowledged entries up to ${match}: its disk was rolled back`;
    return { kind: "reject", reason, isPermanent: true };
  }

  const isIdInUse = members.some(({ status }) => status.caller.isConnected);
  if (!isIdInUse) return { kind: "start" };

  const fields = { remedy: `wait; only if this host is a copy of a running member, ${ownMemberSteps}` };
  return { kind: "wait", reason: "the peers are still connected to a member with this ID", fields };
}

/**
 * A member that a forced start has removed keeps its data if that may have writes which the forced cluster
 * lacks.
 */
function checkLaterWrites({ revisionMax, last }: LocalState, remover: JoinedPeer): Wait | undefined {
  const end = remover.status.lastBump;
  if (!end || revisionMax <= end.revision) return undefined;

  // Data from after the bump has a far higher index.
  const isFromAfterBump = last.index >= end.index + jumpRevisions;
  if (isFromAfterBump) return undefined;

  const reason =
    `${remover.name} continues a cluster that was forced at revision ${end.revision}, and this member has later writes. To join ` +
    "that cluster without them, move this member's data directory aside. To keep them, stop that cluster, move its data " +
    "directories aside, and start this member once with --force-new-cluster";
  return { kind: "wait", reason };
}

/**
 * Prevents split brain. Returns undefined if no peer can serve different data at the same time as this
 * member.
 */
function checkExclusive(
  local: LocalState,
  flags: AutoFlags,
  peers: readonly PolledPeer[],
  { claim, required }: Candidacy,
): Verdict | undefined {
  const rival = joinedPeers(peers).find(
    ({ name, status }) => (status.hasLeader || required.has(name)) && isSeparate(local, flags, status),
  );
  if (rival !== undefined) {
    const reason =
      `${describeRival(rival)}, and starting would cause split brain. To join that cluster, remove this member's data directory; ` +
      `to keep this data, stop ${rival.name}, remove its data directory and start it again`;
    return { kind: "wait", reason, yields: true };
  }
  if (!local.isSingleMember) return undefined;

  for (const { name, status } of peers) {
    const other = status?.kind === "unjoined" ? status.claim : undefined;
    if (other === undefined || !conflicts(local, other)) continue;

    // The higher priority wins, then the longer log, then the name that sorts first.
    const order = other.priority - claim.priority || other.lastIndex - claim.lastIndex;
    const peerWins = order === 0 ? name < flags.name : order > 0;
    if (peerWins)
      return { kind: "wait", reason: `${name} also has data, and starts first`, outrankedBy: name };
  }

  const isRequiredPeerSilent = peers.some(({ name, status }) => status === undefined && required.has(name));
  if (!isRequiredPeerSilent) return undefined;

  const reason =
    "this data belongs to a single-member cluster, and a peer that does not respond may be serving other data. Start all members " +
    "of --initial-cluster, remove those that do not exist from it, or start this member once with --force-new-cluster";
  return { kind: "wait", reason, fields: missingFields(peers) };
}

/**
 * A single member writes the entry that adds a peer before that peer can start. Data without the entry is
 * therefore rolled back.
 */
function checkOutgrown(local: LocalState, peers: readonly PolledPeer[]): Verdict | undefined {
  const [peer] = sameCluster(local.clusterId, peers);
  if (peer === undefined || !local.isSingleMember || local.hasRemovedMembers) return undefined;
  const reason = `the data directory dates from before ${peer.name} joined the cluster: its disk was rolled back`;
  return { kind: "reject", reason, isPermanent: true };
}

/** Whether the member that made the claim would serve a history separate from this member's. */
function conflicts(local: LocalState, { clusterId, memberId, priority }: Claim): boolean {
  if (clusterId !== local.clusterId || memberId === local.localId) return true;

  // A removed member that is a quorum by itself would continue without this one.
  return local.cluster.isRemoved(memberId) && priority !== priorities.multiMember;
}

/** Whether a running peer is in a different Raft group, although it should be in the same one. */
export function isSeparate(local: LocalCluster, flags: AutoFlags, status: Joined): boolean {
  // Equal cluster IDs prove nothing: the same flags give the same IDs, and so does `--force-new-cluster`.
  if (status.clusterId === local.clusterId) {
    return status.memberId === local.localId || local.cluster.isRemoved(status.leaderId);
  }
  if (local.isSingleMember) return true;

  // A host that was reassigned may still be in this member's flags. That alone must not stop a cluster of
  // several members.
  const hasThisUrl = status.members.some((member) => hasUrlOf(flags, member));
  const listsThisName = status.initialCluster.split(",").some((pair) => pair.startsWith(`${flags.name}=`));
  return hasThisUrl || listsThisName;
}

export const describeRival = ({ name, urls, status }: JoinedPeer): string =>
  `${name} (${urls.join()}) has other data, in cluster ${formatId(status.clusterId)}`;

const hasUrlOf = (flags: AutoFlags, { peerUrls }: Member): boolean =>
  peerUrls.some((url) => flags.peerUrls.includes(url));

const sameCluster = (clusterId: ClusterId, peers: readonly PolledPeer[]): JoinedPeer[] =>
  joinedPeers(peers).filter(({ status }) => status.clusterId === clusterId);

/**
 * Detects that the peers were restored from a backup into a new cluster, in which this member has not started
 * yet.
 */
export function detectRestoredPeers(
  local: LocalCluster,
  flags: AutoFlags,
  peers: readonly PolledPeer[],
): string | undefined {
  for (const { status } of joinedPeers(peers)) {
    if (!status.hasLeader || status.clusterId === local.clusterId) continue;

    const unstarted = status.members.filter(({ clientUrls }) => clientUrls.length === 0);
    const expectsThisMember = unstarted.some((member) => hasUrlOf(flags, member));
    if (expectsThisMember)
      return `the peers are now in cluster ${formatId(status.clusterId)}, which expects this member`;
  }
  return undefined;
}

/** A forced start removes all peers, which then rejoin, and get this member's data. */
function checkForcedStart(local: LocalState, flags: AutoFlags, peers: readonly PolledPeer[]): void {
  const { clusterId, last } = local;
  const members = sameCluster(clusterId, peers);
  const remedy = `start this member (${flags.dataDir}) without --force-new-cluster`;
  if (members.some(({ status }) => status.hasLeader))
    throw new BootstrapError(`the other members have a leader: ${remedy}`);

  // A restore gives the data another cluster ID, and a forgotten flag would then act on it. A single member
  // has no peers to remove.
  const rival = joinedPeers(peers).find(({ status }) => status.hasLeader && isSeparate(local, flags, status));
  if (rival !== undefined && !local.isSingleMember) {
    throw new BootstrapError(
      `${describeRival(rival)}, which has a leader: stop that cluster first, or ${remedy}`,
    );
  }

  const remaining = remainingLogs(peers, clusterId).find(({ end }) => isNewer(end, last));
  if (remaining !== undefined) {
    const { name, end } = remaining;
    throw new BootstrapError(
      `${name} has no usable database, but a newer WAL: its last entry is ${end.index} of term ${end.term}, and this member's is ${last.index} of term ${last.term}. ` +
        `To keep those entries, ${remedy}, and follow the log of ${name}. To continue without them, stop ${name} first`,
    );
  }

  const newer = members.find(({ status }) => isNewer(status.last, last));
  if (newer === undefined) return;
  const { name, status } = newer;
  throw new BootstrapError(
    `${name} has newer data: its last entry is ${status.last.index} of term ${status.last.term}, and this member's is ${last.index} of term ${last.term}. ` +
      `To keep that data, ${remedy}, and force ${name} only if there is still no quorum. To continue without it, stop ${name} first`,
  );
}
