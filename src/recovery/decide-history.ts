/**
 * Decides what a member with usable data does about its backup. Pure. No result replaces or deletes the data.
 *
 * ## The problem
 *
 * A disk is rolled back to revision 100, while the backup reaches revision 200. That data is *stale*: serving
 * it would issue revisions 101 to 200 a second time. So the member waits for an operator, or it *bumps* its
 * revision by a billion. Only a *sole voter*, the one voting member of its cluster, can bump, and only while
 * it starts. `isFarAbove(a, b)` is true if a bump separates `a` from `b`.
 *
 * After a bump, the backup holds two histories. If the first upload starts a new *generation*, it names the
 * histories that it replaces, and restores ignore those. Otherwise both stay, and the operator of a restore
 * must choose.
 *
 * ## Inputs
 *
 * `backup.state` is "disabled" without `--backup-to`, "unasked" at first, and then "silent" (no usable
 * response) or "compared". The comparison itself is made by backup/compare.ts. It yields `staleness`, which
 * is undefined if the data lacks nothing, and whose `reason` is the text for the operator. `ofCluster` has
 * the ends of the histories in the target that this cluster has written.
 *
 * `history` is what the member has recorded on its disk since its last upload:
 *
 * - "in sync": As far as the member knows, the backup continues its data.
 * - "uncompared": It has served or bumped while the backup was silent. `since` is where its data ended then.
 * - "behind": A comparison has found the data stale. That holds until the next comparison. It has `since`
 *   too.
 * - "forked": A late comparison has found that the member and the backup each have writes of their own.
 * - "new generation": Its next upload starts `generation`. The two kinds with `since` can have a `generation`
 *   as well.
 *
 * `since.idleRevision` is the highest revision that the member can reach without a write from a client. A
 * generation `isChosen` if an operator, a setting or a comparison has decided that this data replaces
 * whatever the backup has.
 *
 * ## Results
 *
 * loop.ts performs the returned step, updates the facts, and asks again:
 *
 * - "ask backup": Compares, which changes `backup`.
 * - "record": Writes `history` to the disk.
 * - "keep": Records a chosen generation, after which the data is no longer stale.
 * - "serve": Starts Raft. With `mustBump`, it first bumps above `backupRevision`, and records
 *   `historyAfterBump`.
 * - "require": Changes `requiredIndex`, the shortest log that may win an election. 0 allows all.
 * - "watch": Keeps running. With `stale`, it reports that the cluster waits for an operator.
 * - "upload": Lets the backup writer start. The member is then in sync.
 * - "close": Records `history` and stops Raft. If `next` is "stale", it waits for an operator. If it is
 *   "failed", it takes a base from the backup. Else it restarts.
 *
 * Record, keep, upload and close can carry a `warning`, which is logged. The three sections below are
 * independent decisions.
 */
import type { Generation } from "../backup/timeline-file.ts";
import type { HistoryState, Staleness, UncomparedEnd } from "../datadir/history-state.ts";
import { isFarAbove } from "../replication/raft/revision-bump.ts";
import type { VoterData } from "../replication/raft/start/bootstrap.ts";
import type { Comparison, Facts, Failed, PendingUpload, Serving } from "./facts.ts";
import { hasPeers } from "./failure.ts";
import type { CloseStep, ServeStep, Step, Warning } from "./steps.ts";

/** An offline device serves its own data after this long. */
const offlineAfterMs = 3_000;
/** A start that is rare, and likely to lack writes, waits longer for a slow link. */
export const recoveryOfflineAfterMs = 15_000;
/**
 * A member that lacks writes usually gets them from a peer. It calls for an operator only if it has no leader
 * this long after its start.
 */
const peerWaitMs = 5_000;
const leaderPollMs = 1_000;

/** No log is this long, so the member takes part in no election. */
const noElections = Number.MAX_SAFE_INTEGER;

/** Starts Raft with the data as it is. `--force-new-cluster` bumps the revision even then. */
const serve: ServeStep = {
  action: "serve",
  requiredIndex: 0,
  mustBump: false,
  backupRevision: 0,
  historyAfterBump: "uncompared",
};

// ---- before Raft starts ----

/** Decides whether a voter with usable data may start Raft. */
export function decideLoaded(facts: Facts, data: VoterData): Step {
  // The election holds only for the log that has won it.
  const { bump } = facts.attempts;
  const isElected = bump?.isDue === true && bump.lastIndex === data.index;

  if (data.isSoleVoter) {
    // The comparison uses the recorded end, which would hide that the data has lost entries before it.
    const { history } = facts;
    const hasLostRecordedEnd = history.since !== undefined && data.index < history.since.index;
    if (hasLostRecordedEnd) return { action: "record", history: { ...history, since: currentEnd(data) } };

    // One that has a learner keeps its WAL in a repair, and so notices a known loss only in its election.
    const step = decideSoleVoter(facts, data);
    return isElected && step.action === "serve" ? { ...step, mustBump: true } : step;
  }

  // Its peers may have the writes that it lacks, so it starts at once, and `decideElections` continues.
  const compares = facts.backup.state !== "disabled" && facts.policy.onStale === "wait";
  const requiredIndex = compares ? noElections : 0;

  // To the backup, the bump is like a leader's snapshot.
  return isElected
    ? { ...serve, requiredIndex, mustBump: true, historyAfterBump: "unchanged" }
    : { ...serve, requiredIndex };
}

function decideSoleVoter(facts: Facts, data: VoterData): Step {
  const { history, backup } = facts;

  if (history.kind === "forked") {
    // `decideUpload` has restarted the member for this bump. The backup's writes may be the ones that the
    // operator wants, so the state stays "forked": a new generation would make restores ignore them.
    // The data may also be an old image of this state, whose later revisions are only in the backup.
    if (backup.state === "unasked") return askBackup(history, data);

    const latest = backup.state === "compared" ? highestRevisionOf(backup) : 0;
    const backupRevision = Math.max(history.backupRevision, latest);
    const mustBump = !isFarAbove(data.revision, backupRevision);
    return { ...serve, mustBump, backupRevision, historyAfterBump: "unchanged" };
  }

  const hasRecordedEnd = history.since !== undefined;
  if (backup.state === "disabled") {
    // If `--backup-to` returns, the member must know that its next writes are not part of the history in that
    // target.
    return backup.wasUsed && !hasRecordedEnd ? recordUncompared(history, data) : serve;
  }
  if (backup.state === "unasked") return askBackup(history, data);

  const staleness = stalenessOf(facts, data);
  if (staleness !== undefined) return decideStale(facts, data, staleness);

  // The backup no longer has the writes that made the data stale.
  if (history.kind === "behind") return recordUncompared(history, data);

  // An offline device must boot. It compares before its first upload instead.
  if (backup.state === "silent" && !hasRecordedEnd) {
    return recordUncompared(history, data, { kind: "uncompared", reason: backup.reason });
  }

  return serveCurrent(facts, data);
}

function askBackup(history: HistoryState, data: VoterData): Step {
  // `--force-new-cluster` is used after the loss of other members, which may have had later writes.
  const mayLackWrites = data.isForced || history.kind === "behind";
  return { action: "ask backup", timeoutMs: mayLackWrites ? recoveryOfflineAfterMs : offlineAfterMs };
}

/**
 * Returns why the data is stale, or undefined if it may be served. Without a response from the backup, the
 * last verdict holds.
 */
function stalenessOf({ history, backup }: Facts, data: VoterData): Staleness | undefined {
  // Stryker disable next-line ConditionalExpression: no other history has a staleness
  if (backup.state !== "compared") return history.kind === "behind" ? history.staleness : undefined;

  // Only a bump without a comparison records a generation that is not chosen. Writes after that bump repeat
  // no revision, and clients rely on them as much as on those in the backup.
  const hasBumpedUncompared = history.generation?.isChosen === false;
  const hasWritten = history.since !== undefined && data.revision > history.since.idleRevision;
  return hasBumpedUncompared && hasWritten ? undefined : backup.staleness;
}

/**
 * The data may be an old disk image. Or it is the original, and a test copy of it has written to the same
 * backup. No comparison can tell which, so only an operator chooses, or `--recovery off`. But neither has a
 * record of having uploaded the later writes.
 */
function decideStale(facts: Facts, data: VoterData, staleness: Staleness): Step {
  const { policy, history } = facts;
  const { reason, backupRevision } = staleness;
  if (policy.onStale === "keep") return { action: "keep", backupRevision, warning: { kind: "kept", reason } };

  if (mayTakeBack(facts, data))
    return { action: "close", next: { ...lacking(staleness), wasServing: false } };

  return { action: "close", next: { state: "stale", reason }, history: behind(history, data, staleness) };
}

/** Whether the member has itself uploaded the writes that it lacks, and would lose none by taking them. */
function mayTakeBack({ policy, history, backup, attempts, nowMs }: Facts, data: VoterData): boolean {
  const isOwnUpload = backup.state === "compared" && backup.isOwnUpload === true;
  const hasWritten = history.since !== undefined && data.revision > history.since.idleRevision;

  // An operator has decided on forced or chosen data.
  const isChosen = data.isForced || history.generation?.isChosen === true;
  return isOwnUpload && !hasWritten && !isChosen && policy.mayRepair && nowMs >= attempts.healDueMs;
}

/** Serves data that is not known to be stale. */
function serveCurrent({ history, backup }: Facts, data: VoterData): Step {
  const { generation } = history;
  const isCompared = backup.state === "compared";
  const backupRevision = Math.max(
    generation?.backupRevision ?? 0,
    isCompared ? highestRevisionOf(backup) : 0,
  );

  // Clients may have seen every revision in the backup, so a generation that replaces it must start above
  // them.
  const replacesBackup = generation !== undefined && backupRevision > 0;
  const mustBump = replacesBackup && !isFarAbove(data.revision, backupRevision);

  // After a comparison, a bump may replace the backup, which has nothing that the data lacks. Chosen data
  // already has its generation.
  const startsGeneration = isCompared && generation?.isChosen !== true;
  return {
    ...serve,
    mustBump,
    backupRevision,
    historyAfterBump: startsGeneration ? "new generation" : "uncompared",
  };
}

// ---- until a member with peers has joined its cluster ----

/**
 * Keeps a cluster whose members are all stale from electing a leader: a member neither campaigns with, nor
 * votes for, a log that ends before its `requiredIndex`. The backup has only committed entries, and a log
 * without them could not win an election anyway, so a cluster with an intact majority loses nothing.
 * Returns undefined if the member is free to vote and to lead.
 */
export function decideElections(facts: Facts, member: Serving): Step | undefined {
  const { history, backup } = facts;
  const { data } = member;
  if (data === undefined || member.requiredIndex === 0) return undefined;

  // A member that has joined has all committed entries, whatever the backup holds.
  if (member.isReady) return allowElections(history, data);
  if (backup.state === "unasked") return askBackup(history, data);

  const staleness = stalenessOf(facts, data);
  if (staleness === undefined || mayLead(data, staleness)) return allowElections(history, data);

  const index = staleness.requiredIndex;
  if (member.requiredIndex !== index) return { action: "require", index };

  const awaitsPeers = member.hasCheckingVoter || facts.nowMs - member.sinceMs < peerWaitMs;
  const needsOperator = !member.hasLeader && !awaitsPeers;
  if (!needsOperator) return { action: "watch", forMs: leaderPollMs };

  // A disk that has lost entries is no old image, and the member's own records may show that they were its.
  const mayTakeBase = facts.policy.mayRepair && facts.nowMs >= facts.attempts.healDueMs;
  const mayFetchEntries = data.isRecovering ? mayTakeBase : mayTakeBack(facts, data);
  if (mayFetchEntries) return { action: "close", next: { ...lacking(staleness), repair: hasPeers } };

  // The verdict is recorded before it is reported, so that it survives a restart without the backup.
  if (history.kind !== "behind") return { action: "record", history: behind(history, data, staleness) };
  return { action: "watch", forMs: leaderPollMs, stale: staleness.reason };
}

const lacking = ({ reason, requiredIndex }: Staleness): Failed => ({
  state: "failed",
  error: new Error(reason),
  kind: "lost data",
  hasUnusableFiles: true,
  wasServing: true,
  indexInBackup: requiredIndex,
});

/** Takes two steps if the data was recorded as stale: the first withdraws that record. */
function allowElections(history: HistoryState, data: VoterData): Step {
  if (history.kind !== "behind") return { action: "require", index: 0 };

  // "In sync" would forget a generation that the next upload has to start.
  if (history.generation !== undefined) return recordUncompared(history, data);
  return { action: "record", history: { kind: "in sync" } };
}

function mayLead(data: VoterData, { requiredIndex, backupRevision }: Staleness): boolean {
  // In a pair with a witness, one member can commit entries while its peer is down. If those hold no write,
  // the peer may still win an election with the witness's vote, and only then receives them. So it must be
  // allowed to campaign with the shorter log.
  // A recovering member cannot win that way, and what it has lost may be a lease or a change of users, which
  // take no revision.
  const mayLackOnlyEmptyEntries = data.hasWitness && !data.isRecovering && data.revision >= backupRevision;
  return data.index >= requiredIndex || mayLackOnlyEmptyEntries;
}

// ---- before a leader's first upload ----

/**
 * Decides what a leader that is not in sync does before its first upload. It has been serving, so it may have
 * accepted writes.
 * @param revision The member's revision now, which may be above its revision in the comparison.
 */
export function decideUpload(upload: PendingUpload, revision: number): Step {
  const { history, comparison, isSoleVoter } = upload;
  const { staleness } = comparison;
  const generation = generationToStart(upload);
  if (staleness === undefined) return { action: "upload", generation };

  // A lease that ends deletes its keys, which takes a revision. That is not a write that could be lost: in
  // the backup, it ends too.
  const writtenRevision = revision - upload.leaseRevisions;
  const isIdle = history.since !== undefined && writtenRevision <= history.since.idleRevision;
  if (isSoleVoter && isIdle) {
    // The member restarts, and then waits or keeps the data, as if the backup had responded in time.
    const since = { ...history.since, idleRevision: revision };
    const verdict = {
      kind: "behind",
      since,
      generation: history.generation,
      staleness,
      isSoleVoter,
    } as const;
    return restartWith(verdict);
  }

  // Both sides have acknowledged writes, and the clients depend on this one. It continues, but must not
  // repeat the other's revisions.
  const { reason, backupRevision } = staleness;
  const warning: Warning = { kind: "forked", reason };
  const mustBump = isSoleVoter && !isFarAbove(revision, backupRevision);
  if (mustBump) return { ...restartWith({ kind: "forked", backupRevision }), warning };

  return { action: "upload", generation, warning };
}

/**
 * Returns the member's pending generation, if it has one, with the ends of the histories that it replaces.
 */
function generationToStart({ history, comparison, revision }: PendingUpload): Generation | undefined {
  if (history.generation === undefined) return undefined;

  // Unless the data was chosen over the backup, a history with later revisions stays current beside the
  // member's.
  const { id, isChosen } = history.generation;
  const replacesAll = isChosen && comparison.staleness === undefined;
  const replaced = comparison.ofCluster.filter((other) => replacesAll || other.revision < revision);
  return { id, replaces: replaced.map(({ end }) => end) };
}

// ---- shared by the decisions ----

function restartWith(history: HistoryState): CloseStep {
  return { action: "close", next: { state: "closed" }, history };
}

/** The highest revision in this cluster's histories in the backup; 0 if there is none. */
const highestRevisionOf = ({ ofCluster }: Comparison): number =>
  Math.max(0, ...ofCluster.map(({ revision }) => revision));

const currentEnd = ({ index, revision }: VoterData): UncomparedEnd => ({
  index,
  revision,
  idleRevision: revision,
});

/**
 * Where the data ended when it was last in sync. The first record stays, because later writes would hide that
 * the backup was ahead.
 */
const endOf = (history: HistoryState, data: VoterData): UncomparedEnd => history.since ?? currentEnd(data);

function recordUncompared(history: HistoryState, data: VoterData, warning?: Warning): Step {
  const since = endOf(history, data);
  return {
    action: "record",
    history: { kind: "uncompared", since, generation: history.generation },
    warning,
  };
}

function behind(history: HistoryState, data: VoterData, staleness: Staleness): HistoryState {
  const since = endOf(history, data);
  return { kind: "behind", since, generation: history.generation, staleness, isSoleVoter: data.isSoleVoter };
}
