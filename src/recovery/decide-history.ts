/** The part of `decide` that compares usable data with the backup. No result replaces the data. Pure. */
import type { VoterData } from "../replication/raft/bootstrap.ts";
import { isFarAbove } from "../replication/raft/revision-bump.ts";
import type { HistoryState, Staleness, UncomparedEnd } from "../server/datadir/history-state.ts";
import type { Comparison, Facts, PendingUpload, Serving } from "./facts.ts";
import type { ServeStep, Step, Warning } from "./steps.ts";

/** An offline device serves its own data after this long. */
const offlineAfterMs = 3_000;
/** A start that is rare, and likely to lack writes, waits longer for a slow link. */
const recoveryOfflineAfterMs = 15_000;
/** A member that lacks writes usually gets them from a peer. It calls for an operator only after this long without a leader. */
const peerWaitMs = 5_000;
const leaderPollMs = 1_000;

/** No log is this long, so the member takes part in no election. */
const noElections = Number.MAX_SAFE_INTEGER;

const serve: ServeStep = {
  action: "serve",
  requiredIndex: 0,
  mustBump: false,
  backupRevision: 0,
  bumpState: "uncompared",
};

/** Decides whether a voter with usable data may start Raft. */
export function decideLoaded(facts: Facts, data: VoterData): Step {
  const { policy, history, backup } = facts;

  if (!data.isSoleVoter) {
    // Its peers may have the writes that it lacks, so it starts at once, and `decideElections` continues.
    const compares = backup.state !== "disabled" && policy.onStale === "wait";
    return { ...serve, requiredIndex: compares ? noElections : 0 };
  }

  if (history.kind === "forked") {
    // This bump starts no generation, because the history that it would replace may be the better one.
    const { backupRevision } = history;
    const mustBump = !isFarAbove(data.revision, backupRevision);
    return { ...serve, mustBump, backupRevision, bumpState: "forked" };
  }

  if (backup.state === "disabled") {
    // The next writes are not part of the history in the former target.
    return backup.wasUsed && history.since === undefined ? recordUncompared(history, data) : serve;
  }
  if (backup.state === "unasked") return askBackup(history, data);

  const staleness = stalenessOf(facts, data);
  if (staleness !== undefined) return decideStale(facts, data, staleness);

  // The backup no longer has what it had at the last comparison.
  if (history.kind === "behind") return recordUncompared(history, data);

  if (backup.state === "silent" && history.since === undefined) {
    return recordUncompared(history, data, { kind: "uncompared", reason: backup.reason });
  }

  return serveCurrent(facts, data);
}

function askBackup(history: HistoryState, data: VoterData): Step {
  const mayLackWrites = data.isForced || history.kind === "behind";
  return { action: "ask backup", timeoutMs: mayLackWrites ? recoveryOfflineAfterMs : offlineAfterMs };
}

function stalenessOf({ history, backup }: Facts, data: VoterData): Staleness | undefined {
  // Stryker disable next-line ConditionalExpression: no other history has a staleness
  if (backup.state !== "compared") return history.kind === "behind" ? history.staleness : undefined;

  // After a bump, writes have revisions of their own, and are as acknowledged as those that they lack.
  const hasBroken = history.generation?.isChosen === false;
  const hasWritten = history.since !== undefined && data.revision > history.since.idleRevision;
  return hasBroken && hasWritten ? undefined : backup.staleness;
}

/** No comparison can tell an old disk image from an original whose copy has run on, so only an operator or a setting chooses. */
function decideStale({ policy, history }: Facts, data: VoterData, staleness: Staleness): Step {
  const { reason, backupRevision } = staleness;
  if (policy.onStale === "keep") return { action: "keep", backupRevision, warning: { kind: "kept", reason } };

  return { action: "close", next: { state: "stale", reason }, history: behind(history, data, staleness) };
}

/** Serves data that is not known to be stale. */
function serveCurrent({ history, backup }: Facts, data: VoterData): Step {
  const isCompared = backup.state === "compared";
  const backupRevision = Math.max(
    history.generation?.backupRevision ?? 0,
    isCompared ? revisionOf(backup) : 0,
  );

  // Clients may have seen every revision in the backup, so a generation that replaces it must start above them.
  const replacesBackup = history.generation !== undefined && backupRevision > 0;
  const mustBump = replacesBackup && !isFarAbove(data.revision, backupRevision);

  // Chosen data keeps its generation.
  const startsGeneration = isCompared && history.generation?.isChosen !== true;
  return {
    ...serve,
    mustBump,
    backupRevision,
    bumpState: startsGeneration ? "new generation" : "uncompared",
  };
}

/**
 * Keeps a cluster whose members all lack writes of the backup from electing a leader. The backup has only committed entries, and a log
 * without them could not win an election anyway, so a cluster with an intact majority loses nothing.
 * Returns undefined if the member is free to vote and to lead.
 */
export function decideElections(facts: Facts, member: Serving): Step | undefined {
  const { history, backup, nowMs } = facts;
  const { data } = member;
  if (data === undefined || member.requiredIndex === 0) return undefined;

  // A member that has joined has all committed entries, whatever the backup holds.
  if (!member.isReady && backup.state === "unasked") return askBackup(history, data);
  const staleness = member.isReady ? undefined : stalenessOf(facts, data);

  if (staleness === undefined || mayLead(data, staleness)) {
    if (history.kind !== "behind") return { action: "require", index: 0 };
    return history.generation
      ? recordUncompared(history, data)
      : { action: "record", history: { kind: "in sync" } };
  }

  const index = staleness.requiredIndex;
  if (member.requiredIndex !== index) return { action: "require", index };

  const needsOperator = !member.hasLeader && nowMs - member.sinceMs >= peerWaitMs;
  if (!needsOperator) return { action: "watch", forMs: leaderPollMs };
  if (history.kind !== "behind") return { action: "record", history: behind(history, data, staleness) };
  return { action: "watch", forMs: leaderPollMs, stale: staleness.reason };
}

function mayLead(data: VoterData, { requiredIndex, backupRevision }: Staleness): boolean {
  // If the last entries of a solo leader are empty, its peer gets them from the witness, but only as a candidate.
  const mayLackOnlyEmptyEntries = data.hasWitness && data.revision >= backupRevision;
  return data.index >= requiredIndex || mayLackOnlyEmptyEntries;
}

/** Decides what a leader that is not in sync does before its first upload. It has served since its start, and now has `revision`. */
export function decideUpload(upload: PendingUpload, revision: number): Step {
  const { history, comparison, isSoleVoter } = upload;
  const { staleness, related } = comparison;

  // Unless the data was chosen over the backup, a history with later revisions stays current beside the member's.
  const replacesAll = history.generation?.isChosen === true && staleness === undefined;
  const replaced = related.filter((one) => replacesAll || one.revision < upload.revision);
  const generation = history.generation && {
    id: history.generation.id,
    replaces: replaced.map(({ end }) => end),
  };
  if (staleness === undefined) return { action: "upload", generation };

  // The end of a lease is not a write that could be lost: in the backup, that lease ends too.
  const isIdle = history.since !== undefined && revision - upload.leaseEnds <= history.since.idleRevision;
  if (isSoleVoter && isIdle) {
    // The next start waits or keeps the data, as if the backup had responded in time.
    const since = { ...history.since, idleRevision: revision };
    const verdict = {
      kind: "behind",
      since,
      generation: history.generation,
      staleness,
      isSoleVoter,
    } as const;
    return { action: "close", next: { state: "closed" }, history: verdict };
  }

  // Both sides have acknowledged writes, and the clients depend on this one. It continues, but must not repeat the other's revisions.
  const { reason, backupRevision } = staleness;
  const warning: Warning = { kind: "forked", reason };
  if (isSoleVoter && !isFarAbove(revision, backupRevision)) {
    return {
      action: "close",
      next: { state: "closed" },
      history: { kind: "forked", backupRevision },
      warning,
    };
  }
  return { action: "upload", generation, warning };
}

const revisionOf = ({ related }: Comparison): number =>
  Math.max(0, ...related.map(({ revision }) => revision));

const endOf = (history: HistoryState, { index, revision }: VoterData): UncomparedEnd =>
  history.since ?? { index, revision, idleRevision: revision };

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
