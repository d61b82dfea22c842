/**
 * Finds the history that this member's log continues. Lists only the last few timelines, however large the
 * backup is.
 */

import { decodeEntries, type EntryRun, entryOverheadBytes } from "../../codec/entry-record.ts";
import type { Entry } from "../../codec/raftpb/entry.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { fingerprintOf, isSameEntry } from "../fingerprint.ts";
import { generationOf, type History, historyOf, type LineagePart, sourcesAfter } from "../histories.ts";
import type { BackupPosition } from "../position.ts";
import { BackupKeyError, type BadFileError } from "../read-files.ts";
import { redactEntries } from "../redact-entries.ts";
import type { Generation, TimelineLink } from "../timeline-file.ts";
import { ancestry, recentFilesMax, scanTimeline, type TimelineHead } from "../timelines.ts";
import type { LatestChain } from "./chain-monitor.ts";
import type { BackupDependencies } from "./dependencies.ts";

export interface FoundParent {
  readonly parent: TimelineLink;
  readonly grandparent: TimelineLink | undefined;
  readonly generation: Generation | undefined;
  readonly start: TimelineStart;
}

/** How the next timeline continues its parent. */
type TimelineStart =
  | {
      readonly kind: "extend chain";
      readonly chain: LatestChain;
      /** The chain has files that are not encrypted with the current key, so a snapshot is due at once. */
      readonly hasOtherEncryptionKey: boolean;
    }
  /** The backup may have a gap before the snapshot. */
  | { readonly kind: "new snapshot"; readonly reason: string };

const newSnapshot = (reason: string): TimelineStart => ({ kind: "new snapshot", reason });

/** An entry after `afterIndex` is missing or corrupt. Opening a reader there does not show that. */
export interface LogGap {
  readonly afterIndex: RaftIndex;
  readonly reason: string;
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
 * @throws BackupTargetError if the target is unreachable, or BackupKeyError if this member lacks the key of a
 * history that may be its own. A corrupt file never makes it throw.
 */
export async function findParent(
  deps: BackupDependencies,
  heads: Heads,
  position: BackupPosition,
  gap: LogGap | undefined,
): Promise<FoundParent | undefined> {
  const { target, member, server, keyIds } = deps;
  const own = position.written && heads.get(position.written.timeline);

  for (const history of await readCandidates(deps, heads, own)) {
    const { tip, endIndex } = history;
    if (endIndex > server.applied.index) continue;

    // The entries decide whose history this is. If the log does not reach back to them, the position does.
    const { entries, badFile } = await fingerprintOf(target, history);
    const isInLog = await logHolds(deps, entries);
    const isOwn = isInLog ?? followsPosition(history, heads, position, member.memberId);

    // Without a position, only the entries could show that the history is another cluster's.
    const mayBeOwn = isOwn || own === undefined;
    if (mayBeOwn && lacksKey(tip, badFile, keyIds)) throw badFile;
    if (!isOwn) continue;

    const start =
      snapshotIfNeeded(history, badFile, isInLog) ?? (await startAfter(deps, history, heads, gap));
    const rememberedParent = tip.id === own?.id ? position.parent : undefined;
    return {
      parent: linkTo(history, start),
      grandparent: tip.parent ?? rememberedParent,
      generation: generationOf(history),
      start,
    };
  }
  return undefined;
}

/**
 * Returns the histories that end in this cluster's latest tips or in this member's `own` timeline, the
 * longest first.
 */
async function readCandidates(
  deps: BackupDependencies,
  heads: Heads,
  own: TimelineHead | undefined,
): Promise<History[]> {
  const isTipOfCluster = ({ info, childIndexes }: TimelineHead) =>
    info?.clusterId === deps.member.clusterId && childIndexes.size === 0;
  const otherTips = [...heads.values()].filter((head) => head !== own && isTipOfCluster(head));

  const tips = otherTips.slice(-candidatesMax).reverse();
  if (own !== undefined) tips.push(own);

  const candidates: History[] = [];
  for (const tip of tips) candidates.push(await recentHistory(deps, tip, heads));
  return candidates.sort((a, b) => b.endIndex - a.endIndex);
}

function lacksKey(tip: TimelineHead, badFile: BadFileError | undefined, keyIds: readonly string[]): boolean {
  return badFile instanceof BackupKeyError && !keyIds.includes(tip.info?.keyId ?? "");
}

/**
 * Returns undefined if the result of comparing the history's last entries with the log allows extending its
 * chain.
 */
function snapshotIfNeeded(
  history: History,
  badFile: BadFileError | undefined,
  isInLog: boolean | undefined,
): TimelineStart | undefined {
  if (badFile !== undefined) return newSnapshot(badFile.message);
  if (isInLog) return undefined;

  // The log of an automatically restored cluster starts at the snapshot that the restore uploaded.
  const startsLog = history.segments.length === 0 && Boolean(generationOf(history)?.replaces.length);
  return startsLog ? undefined : newSnapshot("the WAL does not reach back to the end of the backup");
}

/** The next timeline starts at the end of the chain that it extends, or else at the end of the history. */
function linkTo({ tip, endIndex }: History, start: TimelineStart): TimelineLink {
  if (start.kind === "extend chain") return { timeline: tip.id, index: start.chain.to.index };
  return { timeline: tip.id, index: Math.max(endIndex, tip.parent?.index ?? 0) as RaftIndex };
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
    const { chains, segments } = historyOf(lineage);
    const files = segments.reduce((sum, segment) => sum + segment.files, 0);
    if (files >= searchedFilesMax) break;

    const hasSnapshotWithEntries = chains.some((chain) => chain.segments.length > 0);
    if (files >= recentFilesMax && hasSnapshotWithEntries) break;
  }
  return historyOf(lineage);
}

/** Extends the chain that has the last entries of `history`, if this member's log continues it. */
async function startAfter(
  { log, keyIds }: BackupDependencies,
  history: History,
  heads: Heads,
  gap: LogGap | undefined,
): Promise<TimelineStart> {
  const lastEntryIndex = history.segments.reduce((max, { last }) => Math.max(max, last.index), 0);
  const lastIndex = lastEntryIndex || history.endIndex;
  const chain = history.chains.find(({ to }) => to.index === lastIndex);
  if (chain === undefined) {
    return newSnapshot("the latest entries have no snapshot, or entries before them are missing");
  }

  if (gap?.afterIndex === chain.to.index) return newSnapshot(gap.reason);

  const snapshot = chain.snapshots.at(-1)!;
  const sources = sourcesAfter(history, snapshot.index).map((source) => ({
    ...source,
    through: Math.min(source.through, lastIndex),
  }));
  try {
    // Rejects if the log was trimmed past the end of the chain.
    await log.readCommitted(chain.to.index);
  } catch (error) {
    return newSnapshot((error as Error).message);
  }

  const keyIdOf = ({ timeline }: { timeline: string }) => heads.get(timeline)?.info?.keyId;
  const hasOtherEncryptionKey = [snapshot, ...sources].some((file) => keyIdOf(file) !== keyIds[0]);
  return { kind: "extend chain", chain: { snapshot, sources, to: chain.to }, hasOtherEncryptionKey };
}

/**
 * Whether the log holds `entries`. Undefined if there are none, or if the log does not reach back to them.
 */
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

  if (!isSame) return false;
  return next === entries.length ? true : undefined;
}

/**
 * Whether only other members have written since the position. A timeline with this member's ID may come
 * from a copy of its data directory.
 */
function followsPosition(
  { tip, endIndex }: History,
  heads: Heads,
  { written, isFromPeer }: BackupPosition,
  memberId: string,
): boolean {
  for (const { timeline, through } of ancestry<TimelineHead>(tip, heads, endIndex)) {
    if (timeline.id === written?.timeline) return isFromPeer === true || through <= written.index;
    if (timeline.info?.memberId === memberId) return false;
  }
  return false;
}
