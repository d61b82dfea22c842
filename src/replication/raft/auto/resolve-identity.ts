/** A member without usable data polls its peers until it can bootstrap a cluster with them or join theirs. */

import { isNewer } from "../../../codec/raftpb/entry.ts";
import type { Clock } from "../../../lib/clock.ts";
import { jumpRevisions, type MemberId, noMember } from "../../../lib/ids.ts";
import type { LogFields, Logger } from "../../../lib/logger.ts";
import { quorumOf } from "../../../lib/quorum.ts";
import { computeMemberId, formatId } from "../../../state/membership/member.ts";
import { sha1 } from "../../initial-members.ts";
import type { Identity } from "../identity.ts";
import { checkingText } from "../peer-check.ts";
import type { IncomingSnapshot } from "../snapshot/receive-snapshot.ts";
import type { BootstrapRecord, RecordStore } from "./bootstrap-record.ts";
import {
  type AutoClient,
  type AutoFlags,
  type BootstrapDecision,
  clusterOf,
  formatCluster,
  hasOtherToken,
  type InitialMember,
  isSilent,
  type JoinedPeer,
  joinedPeers,
  missingFields,
  type PolledPeer,
  PollPacer,
  pollPeers,
  type RemainingLog,
  remainingLogs,
  statusHeader,
  statusTimeoutMs,
  tokenDigest,
  type Unjoined,
} from "./protocol.ts";
import type { PeerData } from "./supervise.ts";

/**
 * Minimum time to listen for running members before bootstrapping a cluster. They redial an absent member at
 * least once a second (`redialMaxMs`).
 */
const listenMs = 1_200;
/** Allows for the two election timeouts that the leader waits before it replaces a member. */
const joinTimeoutMs = 30_000;

/** The peer port of a member that is not running Raft yet. */
export interface BootstrapListener {
  /** Sets the response to status requests. */
  publish(status: Unjoined): void;
  /** The peer URLs of running members that have dialed this one. */
  callers(): readonly string[];
  /**
   * Passes the upload with `nonce` to `receive`. The returned function ends that, and aborts an upload in
   * progress.
   */
  expectBase(nonce: string, receive: (base: IncomingSnapshot) => Promise<void>): () => void;
  /** Sets whether the running peers are told to wait for this member, as for one that checks its database. */
  announceRepair(isAnnounced: boolean): void;
  /** Resolves when the port is free. */
  close(): Promise<void>;
}

export interface OwnLog extends RemainingLog {
  readonly memberId: MemberId;
  /** The last entry that may have changed a key or a lease; 0 if there is none. */
  readonly lastWriteIndex: number;
}

/** What decides between a base and a rejoin. */
export interface PeerView {
  /** Whether a leader could admit this member. */
  readonly hasLeader: boolean;
  readonly hasSilentVoter: boolean;
}

export interface ResolveOptions {
  readonly flags: AutoFlags;
  readonly record: RecordStore;
  /** Whether the data directory holds unusable data. */
  readonly hasData: boolean;
  /** With unusable data: reads its WAL, once. Resolves with undefined if that is unreadable. */
  readonly ownLog?: (() => Promise<OwnLog | undefined>) | undefined;
  /** Called after each poll, and before the member acts on it. */
  readonly onPoll?: ((view: PeerView) => void) | undefined;
  readonly client: AutoClient;
  readonly listener: Pick<BootstrapListener, "publish" | "callers">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly isStopped: () => boolean;
  /**
   * Finds this member in the cluster of the servers at `peerUrls`, as `--initial-cluster-state existing`
   * does.
   * @throws unless that cluster has exactly the peer URLs of `--initial-cluster`.
   */
  readonly joinExisting: (peerUrls: readonly string[]) => Promise<Identity>;
  /** See `AutoHost.isTargetEmpty`. */
  readonly isTargetEmpty?: (() => Promise<boolean>) | undefined;
}

/** The result of one round: an identity, or log fields that explain the wait. */
type Outcome = { readonly identity: Identity } | { readonly wait: LogFields };

/**
 * Resolves with the member's new identity, or with undefined if it is stopped first or must restore the
 * backup instead.
 */
export async function resolveIdentity(options: ResolveOptions): Promise<Identity | undefined> {
  const { flags, client, listener, clock, logger, hasData } = options;
  const pacer = new PollPacer(clock, logger);
  const openedMs = clock.monotonicMs();

  const stored = await options.record.read();
  const record = stored ?? (await options.record.update({}));
  const { nonce, decision } = record;
  const status = {
    kind: "unjoined",
    ...statusHeader(flags),
    nonce,
    hasData,
    decision,
    claim: undefined,
  } as const;
  listener.publish(status);

  while (!options.isStopped()) {
    const peers = await pollPeers(flags, client);
    const callers = await unlistedCallers(options);

    await reportPoll(options, status, peers);
    if (options.isStopped()) break;

    const own = mayDecide(options, record, openedMs, callers) ? decide(flags, nonce, peers) : undefined;

    // An empty cluster must not replace a backup. The caller restores that instead.
    const isTargetEmpty = own && (await options.isTargetEmpty?.());
    if (isTargetEmpty === false) return undefined;

    const identity = await tryBootstrap(options, record, peers, own);
    if (identity !== undefined) return identity;

    const outcome = await joinOrWait(options, peers, callers);
    if ("identity" in outcome) return outcome.identity;
    await pacer.wait("waiting to join a cluster", outcome.wait);
  }
  return undefined;
}

/**
 * Reports to the peers where this member's WAL ends. A member that can rejoin at once need not read it first.
 */
async function reportPoll(
  { listener, ownLog, onPoll }: ResolveOptions,
  own: Unjoined,
  peers: readonly PolledPeer[],
): Promise<void> {
  const view = viewOf(peers, own.name);
  onPoll?.(view);
  if (view.hasLeader || peers.some(({ lacksAuto }) => lacksAuto)) return;

  const log = await ownLog?.();
  if (log !== undefined) listener.publish({ ...own, log });
}

export function viewOf(peers: readonly PolledPeer[], ownName: string): PeerView {
  const hasLeader = ledPeers(joinedPeers(peers), ownName).length > 0;
  return { hasLeader, hasSilentVoter: hasSilentVoter(peers) };
}

/**
 * Returns the peers whose leader may be able to admit this member. A follower that awaits all voters responds
 * to heartbeats, so its leader stays, but it acknowledges no new entry. If the quorum depends on it, the
 * leader and this member would wait for each other.
 */
function ledPeers(running: readonly JoinedPeer[], ownName: string): JoinedPeer[] {
  const waitingIds = running.filter(({ status }) => status.awaitsVoters).map(({ status }) => status.memberId);

  return running.filter(({ status }) => {
    const voters = status.members.filter(({ isLearner }) => !isLearner);
    const others = voters.filter(({ name }) => name !== ownName);
    const waiting = others.filter(({ id }) => waitingIds.includes(id));
    const isBlocked = waiting.length > 0 && others.length - waiting.length < quorumOf(voters.length);
    return status.hasLeader && !isBlocked;
  });
}

/** A listed peer is taken for a voter, unless a running member knows better. */
function hasSilentVoter(peers: readonly PolledPeer[]): boolean {
  const isVoter = ({ name, urls }: PolledPeer) =>
    joinedPeers(peers).every(({ status }) =>
      status.members.some((member) => {
        const isSame = member.name === name || member.peerUrls.some((url) => urls.includes(url));
        return isSame && !member.isLearner;
      }),
    );
  return peers.some((peer) => isSilent(peer) && isVoter(peer));
}

/**
 * Whether this member has nothing of an earlier cluster, and no member of one has dialed it since `openedMs`.
 */
function mayDecide(
  { clock, hasData }: ResolveOptions,
  record: BootstrapRecord,
  openedMs: number,
  callers: readonly string[],
): boolean {
  if (hasData || record.decision) return false;

  const hasListened = clock.monotonicMs() - openedMs >= listenMs;
  return hasListened && callers.length === 0;
}

/** Joins a running cluster if that is possible now. */
async function joinOrWait(
  options: ResolveOptions,
  peers: readonly PolledPeer[],
  callers: readonly string[],
): Promise<Outcome> {
  const unlistedPeers = await pollCallers(options, callers);

  const withoutAuto = await tryJoinExisting(options, peers);
  if (withoutAuto !== undefined) return withoutAuto;

  const withAuto = await tryJoin(options, [...peers, ...unlistedPeers]);
  return withAuto ?? { wait: checkWaitFields(peers) ?? bootstrapWaitFields(options, peers, callers) };
}

/** Replaces the advice to force a cluster or to give up a member, while a peer is about to start. */
function checkWaitFields(peers: readonly PolledPeer[]): LogFields | undefined {
  const checking = peers.find(({ isChecking }) => isChecking);
  return checking && { why: `${checking.name} ${checkingText}`, ...missingFields(peers) };
}

/**
 * Returns the peer URLs of members that dialed this one and are not in `--initial-cluster`, except those with
 * a different token. They may have joined later and hold all the data.
 */
async function unlistedCallers({ flags, client, listener }: ResolveOptions): Promise<string[]> {
  const listed = new Set([...flags.urlsByName.values()].flat());
  const callers = listener.callers().filter((url) => !listed.has(url));
  const isForeign = await Promise.all(
    callers.map((url) =>
      client
        .status([url], noMember, statusTimeoutMs)
        .then((status) => hasOtherToken(flags, status))
        .catch(() => false),
    ),
  );
  return callers.filter((_, at) => !isForeign[at]);
}

/** Returns the callers that this member may join, although it does not list them. */
async function pollCallers(
  { flags, client }: ResolveOptions,
  callers: readonly string[],
): Promise<PolledPeer[]> {
  if (!flags.hasClusterSecret) return [];

  const poll = async (url: string): Promise<PolledPeer[]> => {
    const status = await client.status([url], noMember, statusTimeoutMs).catch(() => undefined);
    if (status === undefined || hasOtherToken(flags, status)) return [];
    return [{ name: status.name, urls: [url], status }];
  };
  return (await Promise.all(callers.map(poll))).flat();
}

/**
 * Returns this member's identity in a new cluster, if its own decision, a stored one or a peer's includes it.
 */
async function tryBootstrap(
  options: ResolveOptions,
  record: BootstrapRecord,
  peers: readonly PolledPeer[],
  own: BootstrapDecision | undefined,
): Promise<Identity | undefined> {
  const { flags, hasData } = options;
  if (hasData) return undefined;

  const isOwn = ({ name, nonce }: InitialMember) => name === flags.name && nonce === record.nonce;
  const fromPeer = peers.map(({ status }) => status?.decision).find((found) => found?.some(isOwn));
  const decision = record.decision ?? fromPeer ?? own;
  if (decision === undefined) return undefined;

  const { members, clusterId } = clusterOf(decision, flags.token);
  const local = members.find(({ name }) => name === flags.name);
  if (local === undefined)
    throw new Error(`${flags.name} is not an initial member of this data directory's cluster`);

  const identity = { localId: local.id, clusterId, initialMembers: members, remotes: [] };
  const hasRunBefore = await hasParticipated(options, identity);
  if (hasRunBefore) return undefined;

  if (record.decision === undefined) await options.record.update({ decision });
  return identity;
}

/**
 * Only the member whose name sorts first decides, and only when every peer reports an empty data directory.
 */
function decide(
  flags: AutoFlags,
  nonce: string,
  peers: readonly PolledPeer[],
): BootstrapDecision | undefined {
  if (flags.isUnlisted) return undefined;

  const decision: InitialMember[] = [
    { name: flags.name, nonce, peerUrls: flags.urlsByName.get(flags.name)! },
  ];
  for (const { name, urls, status } of peers) {
    if (name < flags.name || status?.kind !== "unjoined") return undefined;
    if (status.hasData || status.decision !== undefined) return undefined;
    if (status.initialCluster !== formatCluster(flags.urlsByName)) return undefined;
    decision.push({ name, nonce: status.nonce, peerUrls: urls });
  }
  return decision;
}

/** Checks again what allowed this member to decide, while it restores a backup. */
export async function pollPeerData(options: ResolveOptions): Promise<PeerData> {
  const peers = await pollPeers(options.flags, options.client);
  const callers = await unlistedCallers(options);

  const hasPeerWithData = peers.some(({ status }) => status?.kind === "joined" || status?.hasData);
  if (callers.length > 0 || hasPeerWithData) return "some";

  return decide(options.flags, "", peers) ? "none" : bootstrapWaitFields(options, peers, callers);
}

/** Whether this identity has run before. If so, its disk was lost and it must not vote again. */
async function hasParticipated({ flags, client }: ResolveOptions, identity: Identity): Promise<boolean> {
  const peers = await pollPeers(flags, client, identity);

  return joinedPeers(peers).some(({ status }) => {
    if (status.clusterId !== identity.clusterId) return true;

    const { isRemoved, isConnected, matchIndex } = status.caller;
    if (isRemoved || isConnected || matchIndex > 0) return true;

    // A member publishes its client URLs when it first runs.
    const row = status.members.find(({ id }) => id === identity.localId);
    return row === undefined || row.clientUrls.length > 0;
  });
}

/**
 * Joins through peers that run without `auto`. Returns undefined if there are none, or if their cluster is
 * unrelated or does not list this member.
 */
async function tryJoinExisting(
  options: ResolveOptions,
  peers: readonly PolledPeer[],
): Promise<Outcome | undefined> {
  const urls = peers.filter(({ lacksAuto }) => lacksAuto).flatMap((peer) => peer.urls);
  if (urls.length === 0) return undefined;

  const identity = await options.joinExisting(urls).catch((error: Error) => {
    options.logger.debug("cannot join as an existing member", { error: error.message });
    return undefined;
  });
  if (identity === undefined || !isExpectedCluster(options.flags, identity)) return undefined;

  const local = identity.remotes.find(({ id }) => id === identity.localId);
  if (local === undefined || local.clientUrls.length === 0) return { identity };

  // This ID has run before, and its votes are lost.
  const id = formatId(identity.localId);
  const why =
    `member ${id} has lost its data, and the cluster has members that run without --initial-cluster-state auto: ` +
    `replace it by hand: etclite ctl member remove ${id}, then ${addCommand(options.flags)}`;
  return { wait: { why } };
}

/**
 * Servers without `auto` do not report their token, so their member list is checked: every name must be in
 * `--initial-cluster`, and the ID of an initial member that has never started must derive from the token.
 * `member add` creates neither a name nor such an ID.
 */
function isExpectedCluster(flags: AutoFlags, { localId, remotes }: Identity): boolean {
  return remotes.every(({ id, name, peerUrls, clientUrls }) => {
    if (name === "") return true;
    if (id !== localId) return flags.urlsByName.has(name);
    if (name !== flags.name) return false;

    const hasStarted = clientUrls.length > 0;
    return hasStarted || id === computeMemberId(sha1, peerUrls, flags.token);
  });
}

/** Undefined if no peer is a running member. */
async function tryJoin(
  { flags, client, ownLog }: ResolveOptions,
  peers: readonly PolledPeer[],
): Promise<Outcome | undefined> {
  const running = joinedPeers(peers);
  if (running.length === 0) return undefined;

  const expected = running.filter((peer) => hasExpectedMembers(flags, peer));
  if (expected.length === 0) {
    const { name, status } = running[0]!;
    const why = `the cluster of ${name} has members that are not in --initial-cluster: list them there to join it`;
    return { wait: { why, members: status.members.map((member) => member.name) } };
  }

  const led = ledPeers(expected, flags.name);
  if (led.length === 0) {
    const own = { ...flags, log: await ownLog?.() };
    return { wait: checkWaitFields(peers) ?? withoutLeader(expected, peers, own) };
  }

  const { urls, status } = led[0]!;
  const { clusterId } = status;
  if (led.some((peer) => peer.status.clusterId !== clusterId)) {
    const clusters = led.map((peer) => `${peer.name}=${formatId(peer.status.clusterId)}`);
    return { wait: { why: "split brain: the peers serve different clusters", clusters } };
  }

  const laterWrites = status.lastBump && describeLaterWrites(led[0]!, await ownLog?.());
  if (laterWrites) return { wait: { why: laterWrites, command: flags.repairCommand } };

  const peerUrls = flags.urlsByName.get(flags.name)!;
  const request = { name: flags.name, peerUrls, clusterId, tokenDigest: tokenDigest("join", flags.token) };
  const response = await client
    .join(urls, request, joinTimeoutMs)
    .catch((error: Error) => ({ kind: "rejected", reason: error.message }) as const);
  if (response.kind === "added" && response.clusterId === clusterId) {
    return { identity: { localId: response.id, clusterId, initialMembers: [], remotes: response.members } };
  }
  const why =
    response.kind === "rejected" ? response.reason : "a different cluster responded to the join request";
  return { wait: { why, "cluster-id": formatId(clusterId) } };
}

/**
 * Whether the peer's cluster lists this member, or `--initial-cluster` names most of its members. The flag
 * may be out of date.
 */
function hasExpectedMembers(flags: AutoFlags, { status }: JoinedPeer): boolean {
  if (flags.hasClusterSecret) return true;

  const names = status.members.map(({ name }) => name).filter((name) => name !== "");
  const listed = names.filter((name) => flags.urlsByName.has(name));
  if (names.length === 0 || names.includes(flags.name)) return true;
  return listed.length > names.length / 2;
}

const addCommand = ({ name, peerUrls }: AutoFlags): string =>
  `etclite ctl member add ${name} --peer-urls=${peerUrls.join()}`;

/** Rule 12, for a member whose WAL is all that it has left. */
function describeLaterWrites({ name, status }: JoinedPeer, log: OwnLog | undefined): string | undefined {
  const forced = status.lastBump!;
  if (log?.clusterId !== status.clusterId || log.lastWriteIndex <= forced.index) return undefined;

  const isFromAfterBump = log.end.index >= forced.index + jumpRevisions;
  const isStillMember = status.members.some(({ id }) => id === log.memberId);
  if (isFromAfterBump || isStillMember) return undefined;

  return (
    `${name} continues a cluster that was forced at revision ${forced.revision}, and this member's WAL has later writes. To join ` +
    "that cluster without them, move this member's data directory aside. To keep them, stop all members, run " +
    "`etclite utl repair` here as `command` shows, move the other data directories aside, and start this member once with --force-new-cluster"
  );
}

/** The advice never names a log while a longer one is known, even if that has no database. */
function withoutLeader(
  running: readonly JoinedPeer[],
  peers: readonly PolledPeer[],
  own: Pick<AutoFlags, "name" | "repairCommand"> & { readonly log: RemainingLog | undefined },
): LogFields {
  const latest = running.reduce((a, b) => (isNewer(b.status.last, a.status.last) ? b : a));
  const { clusterId, last } = latest.status;
  const fields = { "cluster-id": formatId(clusterId), "members-with-data": running.map(({ name }) => name) };
  const problem =
    "the cluster has no leader: too many of its members are down or have lost their disks. Start the members that have data, and repair any that has halted.";

  const remaining = remainingLogs(peers, clusterId);
  if (own.log?.clusterId === clusterId) remaining.push({ name: own.name, end: own.log.end });
  const longest = remaining.reduce((a, b) => (isNewer(b.end, a.end) ? b : a), {
    name: latest.name,
    end: last,
  });
  if (longest.name === latest.name) {
    const why =
      `${problem} If their data is lost permanently, start ${latest.name}, which has the latest data, once with --force-new-cluster (force-new-cluster: true in a configuration file). ` +
      "With --backup-to, it then takes the writes that it lacks from the backup, or logs how to";
    return { why, ...fields };
  }

  const why =
    `${problem} The WAL of ${longest.name} reaches entry ${longest.end.index}, further than the running members, but it needs a database ` +
    `that this WAL continues. It requests one from its peers and the backup by itself. If it gets none, stop it and run \`etclite utl repair\` as its log shows. ` +
    `Only if that fails too, keep it stopped and force ${latest.name} with --force-new-cluster, which gives up the entries after ${last.index}`;
  return { why, ...fields, ...(longest.name === own.name && { command: own.repairCommand }) };
}

function bootstrapWaitFields(
  { flags, hasData }: ResolveOptions,
  peers: readonly PolledPeer[],
  callers: readonly string[],
): LogFields {
  if (flags.isUnlisted) {
    return {
      why: "--initial-cluster does not list this member at its address, so it can only join a running cluster",
      action:
        "start the listed members, or run `etclite join` with a current token. If the cluster is lost, run `etclite init --from-token`",
      ...missingFields(peers),
    };
  }
  if (callers.length > 0) {
    const why =
      "members of a running cluster dial this one but are not in its --initial-cluster: list them there to join them. " +
      "If they are unrelated, start this member once with --initial-cluster-state new";
    return { why, callers };
  }
  if (peers.some(({ lacksAuto }) => lacksAuto)) {
    const why =
      "a server in --initial-cluster runs without --initial-cluster-state auto. If its cluster is the right one, " +
      "check that the member names and --initial-cluster-token match, or add this member " +
      `by hand: ${addCommand(flags)}`;
    return { why, ...missingFields(peers) };
  }
  if (peers.some(({ status }) => status === undefined)) {
    return {
      why: "a new cluster is bootstrapped only when all its members respond",
      action:
        "start the missing members, even if their disks are empty, or remove those that are gone for good from --initial-cluster" +
        (flags.membersFile === undefined ? "" : ` and delete ${flags.membersFile}`),
      "data-dir": flags.dataDir,
      ...missingFields(peers),
    };
  }

  const unjoined = peers.flatMap(({ status }) => (status?.kind === "unjoined" ? [status] : []));
  const starting = unjoined.find(({ claim }) => claim !== undefined);
  if (starting) return { why: `${starting.name} has data and has not started yet` };

  const restoring = unjoined.find(({ nonce, hasData }) => nonce === "" && !hasData);
  if (restoring) return { why: `${restoring.name} is restoring the backup; its log shows the progress` };

  const here = formatCluster(flags.urlsByName);
  const other = unjoined.find(({ initialCluster }) => initialCluster !== here);
  if (other)
    return { why: `${other.name} has a different --initial-cluster`, here, there: other.initialCluster };

  const corrupt = unjoined.filter((status) => status.hasData).map(({ name }) => name);
  if (hasData) corrupt.push(flags.name);
  if (corrupt.length === 0) return { why: "the members are agreeing on a new cluster" };
  const why =
    "no member has usable data, and some have corrupt data: stop those, and run `etclite utl repair` on each, as its log shows. " +
    "If that fails, follow the advice in its error, or restore a backup. " +
    "A member that logs that the cluster has removed it has older data, which it serves after one start with --force-new-cluster. " +
    "To bootstrap an empty cluster instead, remove these members' data directories";
  return { why, corrupt, ...(hasData && { command: flags.repairCommand }) };
}
