/** Compares a member's data with the histories in its backup. Pure, and needs only the end of each history. */

import type { RaftIndex } from "../lib/ids.ts";
import { type HistoryRecord, isChosen, type Staleness } from "../server/datadir/history-record.ts";
import type { Checkpoint } from "./checkpoint.ts";
import { epochOf, type History, isReplacedBy, withoutReplaced } from "./histories.ts";
import { describeWriter, type TimelineLink } from "./timeline-file.ts";
import { lastPointOf } from "./timelines.ts";

/** Distinguishes a cluster's earlier histories from those of another cluster that shares the target. */
export interface Site {
  readonly tokenDigest: string;
  readonly memberNames: readonly string[];
}

export interface LocalHistory {
  readonly site: Site;
  readonly checkpoint: Checkpoint;
  /** Undefined if the cluster ID derives from the flags alone, so that another cluster may have the same. */
  readonly uniqueClusterId?: string | undefined;
  readonly record: HistoryRecord;
  /** The last entry, and an upper bound of the revision after it. */
  readonly index: number;
  readonly revision: number;
  /** Set for a forced start, which would replace every related history: the revision that the member is certain to have. */
  readonly forcedRevision?: number | undefined;
}

export interface Comparison {
  /** Undefined if the member lacks nothing. */
  readonly staleness: Staleness | undefined;
  /** The histories that continue the member's data, or end within it. */
  readonly own: readonly History[];
  /** What a break in the member's history replaces. */
  readonly related: readonly History[];
}

export const revisionOf = (history: History): number => lastPointOf(history)?.revision ?? 0;

export const endOf = ({ tip, endIndex }: History): TimelineLink => ({
  timeline: tip.id,
  index: endIndex as RaftIndex,
});

export function compareWithBackup(all: readonly History[], local: LocalHistory): Comparison {
  const { checkpoint, record } = local;
  const histories = all.filter(({ endIndex }) => endIndex > 0);
  // If the break is in the backup already, this directory is a copy from before the first upload.
  const afterBreak = inEpoch(histories, record.epochId);
  const own = afterBreak.length > 0 ? afterBreak : ownHistories(histories, local);
  const sources = histories.filter(({ lineage }) =>
    lineage.some(({ timeline }) => checkpoint.epoch?.replaces.some((end) => end.timeline === timeline.id)),
  );
  const related = relatedHistories(histories, [...own, ...sources], local.site, isChosen(record));
  if (afterBreak.length === 0 && isChosen(record)) return { staleness: undefined, own, related };

  const uncompared = afterBreak.length === 0 || isChosen(record) ? record.uncompared : undefined;
  const { index, revision } = uncompared ?? local;
  const hasWritten = uncompared !== undefined && local.revision > uncompared.idleRevision;
  const epochs = [checkpoint.epoch, ...histories.map(epochOf)];
  const isCurrent = (history: History) => !epochs.some((epoch) => isReplacedBy(history, epoch));
  const result = (history: History | undefined, relation: string, isContained: boolean): Comparison => {
    if (history === undefined) return { staleness: undefined, own, related };
    const { id, info } = history.tip;
    const reason =
      `timeline ${id}${info ? ` (${describeWriter(info)})` : ""} ${relation}: it reaches revision ${revisionOf(history)} ` +
      `(entry ${history.endIndex}), and this data revision ${revision} (entry ${index})` +
      (hasWritten ? `, after which it has accepted writes of its own up to revision ${local.revision}` : "");
    return { staleness: { reason, isContained: isContained && !hasWritten }, own, related };
  };
  if (own.length === 0) {
    const later = related.find((history) => isCurrent(history) && revisionOf(history) > revision);
    return result(later, "is later than this data, and may belong to the same cluster", false);
  }
  if (own.some(isCurrent)) {
    const isFork = (history: History) =>
      !own.includes(history) && own.some(({ tip }) => tip.info?.clusterId === history.tip.info?.clusterId);
    const { forcedRevision = Infinity } = local;
    const fork = related.find((one) => isCurrent(one) && isFork(one) && revisionOf(one) >= forcedRevision);
    if (fork) return result(fork, "is another history of this cluster", false);
    const later = own.find((one) => isCurrent(one) && (one.endIndex > index || revisionOf(one) > revision));
    return result(later, "continues this data", true);
  }
  const successor = related.findLast((history) => own.some((one) => isReplacedBy(one, epochOf(history))));
  const isSaved = own.some((one) => one.endIndex >= index || revisionOf(one) >= revision);
  return result(successor, "has replaced the history of this data", isSaved);
}

const inEpoch = (histories: readonly History[], id: string | undefined): History[] =>
  id ? histories.filter((history) => epochOf(history)?.id === id) : [];

/** Takes the closest match. The epoch still identifies a history after retention has removed the checkpoint's timeline. */
function ownHistories(
  histories: readonly History[],
  { checkpoint, uniqueClusterId = "" }: LocalHistory,
): History[] {
  const { written, epoch } = checkpoint;
  const matches = [
    histories.filter(({ tip }) => tip.id === written?.timeline),
    histories.filter(({ lineage }) => lineage.some(({ timeline }) => timeline.id === written?.timeline)),
    inEpoch(histories, epoch?.id),
    histories.filter(({ tip }) => !written && !epoch && tip.info?.clusterId === uniqueClusterId),
  ];
  return matches.find((found) => found.length > 0) ?? [];
}

/**
 * Returns `own`, the histories that members of `site` have written, and all that replace one of these or are replaced by one.
 * With `mayHaveNewToken`, as after a snapshot restore, the names are sufficient if they lead to only one current history.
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
  const [current, ...others] = withoutReplaced(named);
  if (mayHaveNewToken && related.size === 0 && current && others.length === 0) related.add(current);
  for (const known of related) {
    for (const other of histories)
      if (isReplacedBy(known, epochOf(other)) || isReplacedBy(other, epochOf(known))) related.add(other);
  }
  return histories.filter((history) => related.has(history));
}
