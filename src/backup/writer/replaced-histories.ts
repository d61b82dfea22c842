/** Decides which replaced histories have expired completely. The rules are in ../DESIGN.md. */
import { type Catalog, historyEndingAt, listErrorsOf } from "../catalog.ts";
import { epochOf, type History, isReplacedBy } from "../histories.ts";
import { formatName } from "../names.ts";
import type { BackupTarget } from "../target.ts";
import type { Timeline } from "../timelines.ts";
import { expiredEntries, lastOlderThan, type RetentionContext, retentionMsOf } from "./retention.ts";

const replaces = (later: History, earlier: History): boolean => isReplacedBy(earlier, epochOf(later));

/** Yields batches of files, as `expiredFiles` does. The caller must stop at the first file that it cannot delete. */
export async function* replacedFiles(
  target: BackupTarget,
  catalog: Catalog,
  context: RetentionContext,
): AsyncGenerator<readonly string[], void, undefined> {
  const { histories, timelines } = catalog;
  const own = context.own?.history;
  if (!own?.snapshots.some(({ name }) => name === context.own?.verified)) return;
  if (listErrorsOf(timelines.values()).length > 0 || histories.some((other) => replaces(other, own))) return;
  const replaced = new Set([own]);
  for (const later of replaced) for (const one of histories) if (replaces(later, one)) replaced.add(one);
  replaced.delete(own);
  const hasExpired = (history: History) => {
    const retentionMs = retentionMsOf(history, context);
    // A snapshot from after the break shows its age to a process that has just started.
    const old = own.snapshots[lastOlderThan(retentionMs, own, timelines, context)];
    const isAfterBreak = old && timelines.get(old.timeline)?.info?.epoch?.id === epochOf(own)?.id;
    return isAfterBreak || context.observedMs(history) > retentionMs;
  };
  for (let left = histories; ; ) {
    // Without such a history, one that only it replaces would be current again.
    const isNeeded = (history: History) => left.some((one) => replaces(history, one) && !replaces(own, one));
    const next = left.find((history) => replaced.has(history) && hasExpired(history) && !isNeeded(history));
    if (next === undefined) return;
    left = left.filter((history) => history !== next);
    yield* exclusiveFiles(target, catalog, next, left);
  }
}

/** The files of `history` that `others` do not need. The tip comes last, because it identifies the rest as replaced. */
async function* exclusiveFiles(
  target: BackupTarget,
  { timelines, duplicates }: Catalog,
  history: History,
  others: readonly History[],
): AsyncGenerator<readonly string[], void, undefined> {
  const duplicateParts = (of: History) =>
    [...duplicates].flatMap(([tip, longer]) =>
      longer === of ? historyEndingAt(tip, timelines).lineage : [],
    );
  const needed = new Map<Timeline, number>();
  for (const { timeline, through } of others.flatMap((other) => [...other.lineage, ...duplicateParts(other)]))
    needed.set(timeline, Math.max(through, needed.get(timeline) ?? 0));
  const lineage = history.lineage.map(({ timeline }) => timeline);
  const extra = duplicateParts(history).flatMap(({ timeline }) =>
    lineage.includes(timeline) ? [] : timeline,
  );
  const ordered = new Set([...extra, ...lineage]);
  for (const timeline of ordered) {
    for (const { name, index } of timeline.snapshots) if (index > (needed.get(timeline) ?? -1)) yield [name];
  }
  for (const timeline of ordered) {
    const through = needed.get(timeline);
    yield* expiredEntries(target, timeline, through === undefined ? [] : [{ firstIndex: 0, through }]);
    if (through === undefined) yield [formatName({ kind: "metadata", timeline: timeline.id })];
  }
}
