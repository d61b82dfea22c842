/**
 * Compares a member's data with the histories in its backup. Pure, and needs only the end of each history.
 */

import type { HistoryState, Staleness } from "../datadir/history-state.ts";
import type { RaftIndex } from "../lib/ids.ts";
import { isFarAbove } from "../replication/raft/revision-bump.ts";
import { generationOf, type History, isReplacedBy, withoutReplaced } from "./histories.ts";
import type { BackupPosition } from "./position.ts";
import { describeTimeline, type TimelineLink } from "./timeline-file.ts";
import { lastPointOf } from "./timelines.ts";

/** Distinguishes a cluster's earlier histories from those of another cluster that shares the target. */
export interface Site {
  readonly tokenDigest: string;
  readonly memberNames: readonly string[];
}

export interface LocalHistory {
  readonly site: Site;
  readonly position: BackupPosition;
  /** Undefined if the cluster ID derives from the flags alone, so that another cluster may have the same. */
  readonly uniqueClusterId?: string | undefined;
  readonly state: HistoryState;
  /** The last entry, and an upper bound of the revision after it. */
  readonly index: number;
  readonly revision: number;
  /**
   * Set for a forced start, which would replace every related history: the revision that the member is
   * certain to have.
   */
  readonly forcedRevision?: number | undefined;
}

export interface Comparison {
  /** Undefined if the member lacks nothing. */
  readonly staleness: Staleness | undefined;
  /** The histories that continue the member's data, or end within it. */
  readonly own: readonly History[];
  /** What a revision bump replaces. */
  readonly related: readonly History[];
}

export const revisionOf = (history: History): number => lastPointOf(history)?.revision ?? 0;

export const endOf = ({ tip, endIndex }: History): TimelineLink => ({
  timeline: tip.id,
  index: endIndex as RaftIndex,
});

export function compareWithBackup(all: readonly History[], local: LocalHistory): Comparison {
  const { position, state } = local;
  const isChosen = state.generation?.isChosen === true;
  const histories = all.filter(({ endIndex }) => endIndex > 0);

  // If the bump is in the backup already, this directory is a copy from before the first upload.
  const afterBump = inGeneration(histories, state.generation?.id);
  const isBumpUploaded = afterBump.length > 0;
  const own = isBumpUploaded ? afterBump : ownHistories(histories, local);

  // Stryker disable next-line ArrayDeclaration: no timeline has the ID that the mutant adds
  const replacedIds = position.generation?.replaces.map(({ timeline }) => timeline) ?? [];
  const sources = histories.filter(({ lineage }) =>
    lineage.some(({ timeline }) => replacedIds.includes(timeline.id)),
  );
  const related = relatedHistories(histories, [...own, ...sources], local.site, isChosen);
  if (isChosen && !isBumpUploaded) return { staleness: undefined, own, related };

  // A bump raises the index and the revision, which would hide that the backup is ahead of the data before
  // it.
  const comparesEarlierEnd = isChosen || !isBumpUploaded;
  const end = (comparesEarlierEnd ? state.since : undefined) ?? local;

  const proof = findProof(histories, { own, related }, { ...local, ...end });
  if (proof === undefined) return { staleness: undefined, own, related };

  const { history, relation, requiredIndex } = proof;
  const hasWritten = "idleRevision" in end && local.revision > end.idleRevision;
  const reason =
    `${describeTimeline(history.tip)} ${relation}: it reaches revision ${revisionOf(history)} (entry ${history.endIndex}), ` +
    `and this data revision ${end.revision} (entry ${end.index})` +
    (hasWritten ? `, after which it has accepted writes of its own up to revision ${local.revision}` : "");
  const backupRevision = Math.max(...related.map(revisionOf));
  return { staleness: { reason, backupRevision, requiredIndex }, own, related };
}

/** A history with writes that the member lacks. */
interface Proof extends Pick<Staleness, "requiredIndex"> {
  readonly history: History;
  readonly relation: string;
}

function findProof(
  histories: readonly History[],
  { own, related }: Pick<Comparison, "own" | "related">,
  { position, index, revision, forcedRevision = Infinity }: LocalHistory,
): Proof | undefined {
  const generations = [position.generation, ...histories.map(generationOf)];
  const isCurrent = (history: History) =>
    !generations.some((generation) => isReplacedBy(history, generation));
  const current = related.filter(isCurrent);

  if (own.length === 0) {
    const history = current.find((one) => revisionOf(one) > revision);
    const relation = "is later than this data, and may belong to the same cluster";
    return history && { history, relation, requiredIndex: 0 };
  }

  const continuing = (candidates: readonly History[]): Proof | undefined => {
    const history = candidates.find((one) => one.endIndex > index || revisionOf(one) > revision);
    return history && { history, relation: "continues this data", requiredIndex: history.endIndex };
  };

  if (!own.some(isCurrent)) {
    const history = related.findLast((other) => own.some((one) => isReplacedBy(one, generationOf(other))));

    // A follower's position can be older than a bump that its data has passed.
    const hasPassedBump = own.every((one) => isFarAbove(revision, revisionOf(one)));
    if (history && hasPassedBump) return continuing([history]);

    const relation = "has replaced the history of this data";
    return history && { history, relation, requiredIndex: Number.MAX_SAFE_INTEGER };
  }

  const clusterIds = own.map(({ tip }) => tip.info?.clusterId);
  const forks = current.filter((one) => !own.includes(one) && clusterIds.includes(one.tip.info?.clusterId));
  const fork = forks.find((one) => revisionOf(one) >= forcedRevision);
  if (fork) return { history: fork, relation: "is another history of this cluster", requiredIndex: 0 };

  return continuing(own.filter(isCurrent));
}

const inGeneration = (histories: readonly History[], id: string | undefined): History[] =>
  id ? histories.filter((history) => generationOf(history)?.id === id) : [];

/**
 * Takes the closest match. The generation still identifies a history after retention has removed the
 * position's timeline.
 */
export function ownHistories(
  histories: readonly History[],
  // Stryker disable next-line StringLiteral: no cluster has either ID
  { position, uniqueClusterId = "" }: Pick<LocalHistory, "position" | "uniqueClusterId">,
): History[] {
  const { written, generation } = position;
  const hasPosition = Boolean(written || generation);

  const matches = [
    histories.filter(({ tip }) => tip.id === written?.timeline),
    histories.filter(({ lineage }) => lineage.some(({ timeline }) => timeline.id === written?.timeline)),
    inGeneration(histories, generation?.id),
    histories.filter(({ tip }) => !hasPosition && tip.info?.clusterId === uniqueClusterId),
  ];
  return matches.find((found) => found.length > 0) ?? [];
}

/**
 * Returns `own`, the histories that members of `site` have written, and all that replace one of these or are
 * replaced by one. With `mayHaveNewToken`, as after a snapshot restore, the names are sufficient if they lead
 * to only one current history.
 */
export function relatedHistories(
  histories: readonly History[],
  own: readonly History[],
  site: Site,
  mayHaveNewToken = false,
): History[] {
  const named = histories.filter(
    ({ tip }) => tip.info !== undefined && site.memberNames.includes(tip.info.memberName),
  );
  const related = new Set([...own, ...named.filter(({ tip }) => tip.info!.tokenDigest === site.tokenDigest)]);

  if (mayHaveNewToken && related.size === 0) {
    const current = withoutReplaced(named);
    if (current.length === 1) related.add(current[0]!);
  }

  // The iteration also visits the histories that it adds.
  for (const known of related) {
    for (const other of histories) {
      const isLinked = isReplacedBy(known, generationOf(other)) || isReplacedBy(other, generationOf(known));
      if (isLinked) related.add(other);
    }
  }
  return histories.filter((history) => related.has(history));
}
