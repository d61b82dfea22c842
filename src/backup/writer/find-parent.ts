/** Finds the history that this member's log continues. Lists only the last few timelines, however large the backup is. */

import { decodeEntries, type EntryRun, entryOverheadBytes } from "../../codec/entry-record.ts";
import type { Entry } from "../../codec/raftpb/entry.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Checkpoint } from "../checkpoint.ts";
import { fingerprintOf, isSameEntry } from "../fingerprint.ts";
import { epochOf, type History, historyOf, type LineagePart, sourcesAfter } from "../histories.ts";
import { BackupKeyError } from "../read-files.ts";
import { redactEntries } from "../redact-entries.ts";
import type { Epoch, TimelineLink } from "../timeline-file.ts";
import { ancestry, recentFilesMax, scanTimeline, type TimelineHead } from "../timelines.ts";
import type { Chain } from "./chain-monitor.ts";
import type { BackupDependencies } from "./dependencies.ts";

export interface FoundParent {
  readonly parent: TimelineLink;
  readonly grandparent: TimelineLink | undefined;
  readonly epoch: Epoch | undefined;
  /** The chain to extend, or the reason why a snapshot is needed. */
  readonly resume: Chain | string;
  /** The chain has files that are not encrypted with the current key. Its entries continue, and a snapshot is due at once. */
  readonly hasOtherKey: boolean;
}

type Heads = ReadonlyMap<string, TimelineHead>;

/**
 * Maximum number of tips to examine; one cluster ID rarely has more. Missing the right tip costs a snapshot
 * and a separate history.
 */
const candidatesMax = 8;
/** If no snapshot precedes this many entries files, taking a new one is faster than searching further. */
const searchedFilesMax = 100_000;

/**
 * Returns undefined if no history in the target is known to be this member's.
 * @throws BackupTargetError if the target is unreachable, or BackupKeyError if this member lacks the key of a history that may be
 * its own. A corrupt file never makes it throw.
 */
export async function findParent(
  deps: BackupDependencies,
  heads: Heads,
  checkpoint: Checkpoint,
): Promise<FoundParent | undefined> {
  const { target, member, server, keyIds } = deps;
  const own = checkpoint.written && heads.get(checkpoint.written.timeline);
  const tips = [...heads.values()].filter(
    (head) => head !== own && head.info?.clusterId === member.clusterId && head.childIndexes.size === 0,
  );
  const candidates: History[] = [];
  for (const tip of [...tips.slice(-candidatesMax).reverse(), ...(own ? [own] : [])]) {
    candidates.push(await recentHistory(deps, tip, heads));
  }
  for (const history of candidates.sort((a, b) => b.endIndex - a.endIndex)) {
    const { tip, endIndex } = history;
    if (endIndex > server.applied.index) continue;
    const { entries, badFile } = await fingerprintOf(target, history);
    const isInLog = await logHolds(deps, entries);
    const isOwn = isInLog ?? followsCheckpoint(history, heads, checkpoint, member.memberId);
    const lacksKey = badFile instanceof BackupKeyError && !keyIds.includes(tip.info?.keyId ?? "");
    // Without a checkpoint, only the entries could show that the history is another cluster's.
    if (lacksKey && (isOwn || own === undefined)) throw badFile;
    if (!isOwn) continue;
    // The log of an automatically restored cluster starts at the snapshot that the restore uploaded.
    const startsLog = history.segments.length === 0 && Boolean(epochOf(history)?.replaces.length);
    const unverified =
      isInLog || startsLog ? undefined : "the WAL does not reach back to the end of the backup";
    const resume = badFile?.message ?? unverified ?? (await resumeAfter(deps, history));
    const lastIndex = Math.max(endIndex, tip.parent?.index ?? 0) as RaftIndex;
    const needed = typeof resume === "string" ? [] : [resume.snapshot, ...resume.sources];
    return {
      parent: { timeline: tip.id, index: typeof resume === "string" ? lastIndex : resume.to.index },
      grandparent: tip.parent ?? (tip.id === own?.id ? checkpoint.parent : undefined),
      epoch: epochOf(history),
      resume,
      hasOtherKey: needed.some(({ timeline }) => heads.get(timeline)?.info?.keyId !== keyIds[0]),
    };
  }
  return undefined;
}

/**
 * Returns the end of a history, reaching back far enough to include a snapshot with entries after it, and a
 * fingerprint.
 */
async function recentHistory(
  { target }: BackupDependencies,
  tip: TimelineHead,
  heads: Heads,
): Promise<History> {
  const lineage: LineagePart[] = [];
  for (const { timeline: head, through } of ancestry(tip, heads)) {
    lineage.unshift({ timeline: await scanTimeline(target, head, { skipSizes: true }), through });
    const { windows, segments } = historyOf(lineage);
    const files = segments.reduce((sum, segment) => sum + segment.files, 0);
    if (files >= searchedFilesMax) break;
    if (files >= recentFilesMax && windows.some((window) => window.segments.length > 0)) break;
  }
  return historyOf(lineage);
}

async function resumeAfter({ log }: BackupDependencies, history: History): Promise<FoundParent["resume"]> {
  const lastIndex =
    history.segments.reduce((max, { last }) => Math.max(max, last.index), 0) || history.endIndex;
  const window = history.windows.find(({ to }) => to.index === lastIndex);
  if (window === undefined) return "the latest entries have no snapshot, or entries before them are missing";
  const snapshot = window.snapshots.at(-1)!;
  const sources = sourcesAfter(history, snapshot.index).map((source) => ({
    ...source,
    through: Math.min(source.through, lastIndex),
  }));
  try {
    // Rejects if the log was trimmed past the end of the chain.
    await log.readCommitted(window.to.index);
    return { snapshot, sources, to: window.to };
  } catch (error) {
    return (error as Error).message;
  }
}

/** Whether the log holds `entries`. Undefined if there are none, or if the log does not reach back to them. */
async function logHolds(
  { log, server }: BackupDependencies,
  entries: readonly Entry[],
): Promise<boolean | undefined> {
  if (entries.length === 0) return undefined;
  let isSame = true;
  let next = 0;
  const compare = (run: EntryRun) => {
    for (const entry of decodeEntries(redactEntries(run, server.isRejected).records)) {
      const expected = entries[next];
      if (expected === undefined) return;
      isSame &&= isSameEntry(entry, expected);
      next++;
    }
  };
  try {
    const reader = await log.readCommitted((entries[0]!.index - 1) as RaftIndex);
    const bytes = entries.reduce((sum, { data }) => sum + data.length + entryOverheadBytes, 0);
    await reader.read(server.applied, compare, bytes);
  } catch {
    // Trimmed or unreadable: the entries compared so far decide.
  }
  return isSame && (next === entries.length || undefined);
}

/**
 * Whether only other members have written since the checkpoint. A timeline with this member's ID may come
 * from a copy of its data directory.
 */
function followsCheckpoint(
  { tip, endIndex }: History,
  heads: Heads,
  { written, isFromPeer }: Checkpoint,
  memberId: string,
): boolean {
  for (const { timeline, through } of ancestry<TimelineHead>(tip, heads, endIndex)) {
    if (timeline.id === written?.timeline) return isFromPeer === true || through <= written.index;
    if (timeline.info?.memberId === memberId) return false;
  }
  return false;
}
