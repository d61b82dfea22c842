/** Reads the backup and compares it with a member's data. Changes nothing. Loaded only with `--backup-to`. */
import { join } from "node:path";
import { listErrorsOf, readCatalog } from "../backup/catalog.ts";
import { compareWithBackup, endOf, type LocalHistory, revisionOf } from "../backup/compare.ts";
import { fingerprintOf } from "../backup/fingerprint.ts";
import type { History } from "../backup/histories.ts";
import { type BackupPosition, decodePosition } from "../backup/position.ts";
import type { BackupTarget } from "../backup/target.ts";
import { parseInitialCluster } from "../config/bootstrap.ts";
import type { Config } from "../config/config.ts";
import type { HistoryState } from "../datadir/history-state.ts";
import { names, storesDirOf } from "../datadir/layout.ts";
import { tokenDigest } from "../replication/raft/auto/protocol.ts";
import type { VoterData } from "../replication/raft/start/bootstrap.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { readState } from "../runtime/files/read-state.ts";
import { formatId } from "../state/membership/member.ts";
import type { Comparison } from "./facts.ts";

export interface BackupQuery {
  readonly config: Config;
  readonly target: BackupTarget;
  readonly history: HistoryState;
}

type ComparedData = Pick<VoterData, "index" | "revision" | "memberNames" | "clusterId">;

/** An unmounted share looks like this. */
const emptyTarget = "the target is empty";

/** A missing or corrupt file gives an empty position. */
export async function readPosition(config: Config): Promise<BackupPosition> {
  const path = join(storesDirOf(config.dataDir), names.backupPosition);
  return (await readState(nodeDisk, path, decodePosition)).value ?? {};
}

/**
 * Compares data that is about to be served, and lists as little as possible.
 * Resolves with the reason if the target's contents prove nothing.
 * @throws BackupTargetError if the target cannot be read.
 */
export async function compareAtStart(
  query: BackupQuery,
  data: VoterData,
  signal: AbortSignal,
): Promise<Comparison | string> {
  const { target } = query;
  const local = await localHistoryOf(query, data);
  const { histories } = await readCatalog(target, { skipSizes: true, endsOnly: true, signal });
  if (hasLostBackup(histories, local)) return emptyTarget;

  const forcedRevision = data.isForced ? data.appliedRevision : undefined;
  const result = compareWithBackup(histories, { ...local, forcedRevision });
  if (result.staleness !== undefined)
    return { ...summaryOf(result), isOwnUpload: isOwnUpload(result, local) };

  // The part of a history that could not be listed may be the one that the member lacks.
  // Without its metadata, any history may be related.
  const mayBeRelated = (history: History) =>
    result.related.includes(history) || history.tip.readError !== undefined;
  const [listError] = listErrorsOf(histories.filter(mayBeRelated).map(({ tip }) => tip));
  if (listError !== undefined) return listError;
  if (!data.isForced) return summaryOf(result);

  for (const history of result.own) {
    const last = (await fingerprintOf(target, history)).entries.at(-1);
    if (last === undefined || last.term <= data.term) continue;

    // A longer log of an earlier term ends with entries that were never committed.
    const committed = { index: last.index - 1, revision: data.appliedRevision };
    return summaryOf(compareWithBackup(histories, { ...local, ...committed, forcedRevision }));
  }
  return summaryOf(result);
}

/**
 * Compares the data of a leader that is about to start a timeline. @throws BackupTargetError if the target
 * cannot be read.
 */
export async function compareBeforeUpload(query: BackupQuery, data: ComparedData): Promise<Comparison> {
  const local = await localHistoryOf(query, data);

  // A generation must name every history that it replaces.
  const endsOnly = query.history.generation === undefined;
  const { histories } = await readCatalog(query.target, { skipSizes: true, endsOnly });
  return summaryOf(compareWithBackup(histories, local));
}

async function localHistoryOf({ config, history }: BackupQuery, data: ComparedData): Promise<LocalHistory> {
  const listedNames = parseInitialCluster(config.initialCluster).keys();
  return {
    site: {
      memberNames: [config.name, ...listedNames, ...data.memberNames],
      tokenDigest: tokenDigest("backup", config.initialClusterToken),
    },
    position: await readPosition(config),
    uniqueClusterId: config.initialClusterState === "auto" ? formatId(data.clusterId) : undefined,
    state: history,
    index: data.index,
    revision: data.revision,
  };
}

/** A position names only entries that the WAL has, so the WAL of an old image reaches its position. */
function isOwnUpload(
  { staleness, own }: ReturnType<typeof compareWithBackup>,
  { position: { written, isFromPeer }, state, index }: LocalHistory,
): boolean {
  const [history, other] = own;
  if (written === undefined || isFromPeer || history === undefined || other !== undefined) return false;

  const isWithinRecord = history.tip.id === written.timeline && history.endIndex <= written.index;
  const lacksItsEnd = staleness!.requiredIndex === history.endIndex;
  return isWithinRecord && lacksItsEnd && (state.since?.index ?? index) < history.endIndex;
}

function hasLostBackup(histories: readonly History[], { position }: LocalHistory): boolean {
  const hasHadBackup = position.written !== undefined || position.generation !== undefined;
  return hasHadBackup && histories.length === 0;
}

function summaryOf({ staleness, related }: ReturnType<typeof compareWithBackup>): Comparison {
  const ends = related.map((history) => ({ end: endOf(history), revision: revisionOf(history) }));
  return { staleness, ofCluster: ends };
}
