/**
 * Gives a stopped member a new database: from what is left of its own, or from a base that its WAL continues.
 * decide-copy.ts evaluates the results. It reaches the disk only through a `RepairSite`, so the simulation
 * runs it too.
 */

import { decodeLogMetadata } from "../../codec/log-metadata.ts";
import { type Entry, emptyConfState, type LogPosition } from "../../codec/raftpb/entry.ts";
import { shortageOf } from "../../datadir/copy-space.ts";
import type { RepairRecord } from "../../datadir/repair-records.ts";
import { noBytes } from "../../lib/bytes.ts";
import { messageOf } from "../../lib/caught.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import {
  type BumpOptions,
  bumpRevision,
  bumpTo,
  indexAfterBump,
  type RevisionBump,
} from "../../replication/raft/revision-bump.ts";
import { hasOtherMembers, membersAfter } from "../../replication/raft/start/force-new-cluster.ts";
import {
  describeLoss,
  recoveringAfter,
  replacementOf,
  termOf,
} from "../../replication/raft/start/reconcile.ts";
import { Replay } from "../../replication/raft/start/replay.ts";
import { appliedPosition, deriveMetadata } from "../../replication/raft/start/stored-state.ts";
import { storedConfState } from "../../state/membership/conf-state-row.ts";
import type { Backend, BackendPosition, CheckResult } from "../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import type { OpenedWal } from "../../storage/wal/open.ts";
import {
  isUnreadable,
  type ReplacementLog,
  replaceWal,
  type SalvagedLog,
  salvageTerm,
  salvageWal,
  scanCommitted,
  type WalFiles,
} from "../../storage/wal/salvage.ts";
import { saveToWal, type WalBatch, WalCorruptError } from "../../storage/wal/wal.ts";
import { lossOf, ownSource } from "../decide-copy.ts";
import type { RebaseFailure } from "../facts.ts";
import type { Candidate, OldState, RepairReport } from "../report.ts";
import {
  type BaseSource,
  type Staging,
  UnfitBaseError,
  UnsentBaseError,
  type WantedBase,
} from "./base-source.ts";
import {
  authVersionOf,
  noLosses,
  noLostWrites,
  type OldDatabase,
  rebuildStore,
  stateOf,
} from "./rebuild-store.ts";
import type { WalSurvey } from "./survey-wal.ts";

/** The files of a stopped member. */
export interface RepairSite {
  readonly files: WalFiles;
  /** The indexes of the entries that the server has rejected, in ascending order. */
  readonly rejected: readonly number[];
  openWal(from: RaftIndex): Promise<OpenedWal>;
  /** @throws BackendCorruptError if not even its position is readable. */
  openOld(): Promise<OldDatabase>;
  /** Reads all of the old database. */
  checkOld(): Promise<CheckResult>;
  /**
   * Opens the old database, which must be intact, for `work`, which keeps the entries up to `lastIndex`.
   * `onBump` records a bump for the backup.
   */
  updateOld<T>(
    lastIndex: RaftIndex,
    work: (backend: Backend, onBump: BumpOptions["onBump"]) => Promise<T>,
  ): Promise<T>;
  /** Runs `build`, which closes its backend, and makes the new database durable. */
  stage<T>(build: (staging: Staging) => Promise<T>): Promise<T>;
  /**
   * Puts the new database in the place of the old one, and returns where that is. After a crash, the member
   * has one or the other.
   */
  install(change: Pick<Rebuilt, "report" | "bump" | "replacement"> & RepairRecord): Promise<string>;
}

export interface Rebuilt extends Candidate {
  readonly bump?: RevisionBump | undefined;
  /** Replaces the WAL after the commit. */
  readonly replacement?: ReplacementLog | undefined;
  /** Changes the WAL before the commit, in a way that suits the old database too. */
  readonly prepareWal?: () => Promise<void>;
  /** Changes the WAL after the commit. After a crash before that, the next start replaces the WAL. */
  readonly continueWal?: () => Promise<void>;
}

/** The data belongs to a cluster of several members. */
export class ClusterMemberError extends Error {
  constructor() {
    super(
      "this member belongs to a cluster, and a repair from its own rows could make it diverge: pass its flags or --config-file, so that it " +
        "gets a database from a peer or the backup. If no member has better data, start this one with --force-new-cluster first",
    );
  }
}

const logStart = { index: 0 as RaftIndex, term: 0 as Term };

/** A repair that may lose nothing has found that the WAL lacks its end. */
export class IncompleteWalError extends Error {
  /** The last entry that the member's own files reach. */
  readonly index: number;

  constructor(log: SalvagedLog, dir: string) {
    super(describeLoss(log, dir));
    this.index = log.last.index;
  }
}

/**
 * Builds a database for a single member from its intact rows and its WAL.
 * @param needsCompleteWal Saves the copy if its result could not be used.
 * @throws ClusterMemberError, IncompleteWalError, or BackendCorruptError if too much is lost.
 */
export async function buildFromOwnFiles(
  site: RepairSite,
  wal: WalSurvey | undefined,
  needsCompleteWal = false,
): Promise<Rebuilt> {
  const { files } = site;
  const bumps = wal?.bumps ?? [];
  const hasFirstEntry = wal !== undefined && wal.end.index > 0 && startsAtFirstEntry(wal);
  const isEndConfirmed = await confirmsEnd(site);
  const old = await site.openOld().catch((error: Error) => {
    if (!hasFirstEntry || !(error instanceof BackendCorruptError)) throw error;
    return undefined;
  });

  try {
    const applied = old && appliedPosition(old.position);
    const termInWal = hasFirstEntry && applied ? await termAt(files, bumps, applied.index) : undefined;
    const source = ownSource(applied, termInWal);
    const origin = { source, revisionBefore: old?.position.revision };

    const seemsComplete = wal?.isIntact === true && wal.end.index >= (applied?.index ?? 0);
    if (needsCompleteWal && applied !== undefined && !seemsComplete) {
      const log = await salvageWal(files, applied);
      if (!log.isComplete) throw new IncompleteWalError(log, files.dir);
    }

    const common = { origin, isEndConfirmed };
    const fill = async (target: Backend) => {
      if (source === "database")
        return replayInto(target, site, { ...common, log: await salvageWal(files, applied!), salvage: old });

      await repeatBumps(target, site, bumps);
      await applyCommitted(target, site);

      const log = await salvageWal(files, appliedPosition(target.position));
      return replayInto(target, site, { ...common, log });
    };
    return await site.stage(async (staging) => {
      const target = await staging.createBackend();
      return fill(target).finally(() => target.close());
    });
  } finally {
    old?.close();
  }
}

/** Returns the term of entry `index` in a replay from the first entry, if that reaches it. */
async function termAt(
  files: WalFiles,
  bumps: readonly LogPosition[],
  index: RaftIndex,
): Promise<Term | undefined> {
  const start = bumps.findLast((bump) => bump.index <= index) ?? logStart;
  return start.index === index ? start.term : salvageTerm(files, start, index);
}

/** Where a replay from an empty database continues after its last bump. */
const replayStartOf = ({ bumps }: WalSurvey): LogPosition => bumps.at(-1) ?? logStart;

const startsAtFirstEntry = (wal: WalSurvey): boolean => wal.baseIndexes.includes(replayStartOf(wal).index);

/** Brings an empty database to the last of `bumps`. */
async function repeatBumps(
  target: Backend,
  { files, rejected }: Pick<RepairSite, "files" | "rejected">,
  bumps: readonly LogPosition[],
): Promise<void> {
  // This ends the bulk load.
  await target.sync();

  for (const bump of bumps) {
    await applyCommitted(target, { files, rejected });

    // That ends early if a read fails, which must not cost the entries after the bump.
    const { entries, last } = await salvageWal(files, appliedPosition(target.position));
    if (bump.index !== indexAfterBump(last.index)) return;

    const replay = new Replay({ backend: target, clock: files.clock, logger: silentLogger });
    await replay.run(async () => {
      for (const entry of entries.map(emptying(rejected))) await replay.apply(entry);
    });

    await bumpTo(target, bump);
  }
}

/** One entry beyond the WAL, a follower or the backup needs a snapshot. */
async function moveBeyond(target: Backend, lastIndex: RaftIndex, appliedTerm: Term): Promise<void> {
  const appliedIndex = (lastIndex + 1) as RaftIndex;
  await target.write({ ...target.position, appliedIndex, appliedTerm, versions: [], meta: [] });
  await target.sync();
}

/** Puts the database that was built last in the place of the old one. */
export async function install(
  site: RepairSite,
  rebuilt: Rebuilt,
  isAutomatic: boolean,
): Promise<RepairReport> {
  const { report, bump, replacement } = rebuilt;
  const lostNothing = lossOf(report) === "nothing" && report.historyBefore === undefined;

  await rebuilt.prepareWal?.();
  const quarantine = await site.install({ report, bump, replacement, isAutomatic, lostNothing });
  await rebuilt.continueWal?.();
  return { ...report, quarantine };
}

/** Records the entries up to `lastIndex` as committed, and continues the WAL at the bumped position. */
async function appendBump(
  site: RepairSite,
  lastIndex: RaftIndex,
  replacement: ReplacementLog,
): Promise<void> {
  const { snapshot, hardState } = replacement;
  const batches = [{ hardState: { ...hardState!, commit: lastIndex } }, { snapshot, hardState }];

  const isAppended = await append(site, lastIndex, batches);
  if (!isAppended) await replaceWal(site.files, replacement);
}

interface Replayed {
  readonly log: SalvagedLog;
  readonly salvage?: OldDatabase | undefined;
  readonly origin: Pick<RepairReport, "source" | "base" | "revisionBefore">;
  /** @see confirmsEnd */
  readonly isEndConfirmed: boolean;
}

/**
 * Whether the old database shows that the WAL has not lost its end. A database lags behind the WAL and
 * records no vote, so only one that was closed can show that.
 */
export async function confirmsEnd(site: RepairSite): Promise<boolean> {
  const old = await openIfReadable(site);
  if (old === undefined) return false;

  const { position, wasClosed } = old;
  old.close();
  if (!wasClosed) return false;

  const { kind } = await site.checkOld();
  const mayBeStale = kind !== "intact" && kind !== "unreadable";
  if (mayBeStale) return false;

  const log = await salvageWal(site.files, appliedPosition(position));
  return log.isComplete;
}

/** Applies a single member's log, all of which counts as committed. */
async function replayInto(target: Backend, site: RepairSite, replayed: Replayed): Promise<Rebuilt> {
  const { files, rejected } = site;
  const { log, salvage, origin } = replayed;
  const { losses, ...outcome } = await rebuildStore(target, {
    salvage,
    entries: log.entries,
    walFiles: files,
    rejected,
  });

  const confState = storedConfState(target);
  if (confState === undefined)
    throw new Error(
      "neither the database nor the WAL has the cluster's membership: restore a snapshot or a backup",
    );

  const metadata = log.metadata ?? deriveMetadata(target);
  if (metadata === undefined || hasOtherMembers(decodeLogMetadata(metadata).nodeId, confState, [], 0))
    throw new ClusterMemberError();

  const report = {
    ...losses,
    ...origin,
    revision: target.position.revision,
    recoveredIndex: log.last.index,
    walLoss: log.isComplete ? undefined : describeLoss(log, files.dir),
    quarantine: undefined,
  };
  const candidate = { report, auth: authVersionOf(target), ...outcome };

  const mayLackWrites = !log.isComplete || !replayed.isEndConfirmed || losses.doubts.length > 0;

  // The next repair needs this WAL, unless its entries would give another result than this one.
  const isResultOfWal =
    lossOf(report) === "nothing" && losses.historyBefore === undefined && rejected.length === 0;
  if (isResultOfWal && !mayLackWrites) return candidate;

  const term = termOf(log);
  await moveBeyond(target, log.last.index, term);

  const isRecoveryPoint = origin.source === "base" && log.endIndex < log.last.index;
  let bump: RevisionBump | undefined;
  const onBump = async (made: RevisionBump) => {
    // The revision that a repair takes for its losses is no write, with which stale data would serve.
    bump = { ...made, revision: report.recoveredRevision, ...(isRecoveryPoint && { isRecoveryPoint }) };
  };

  // The entries after a gap may include a bump, which raises the index as far as the revision.
  const revisionInWal = target.position.revision + log.endIndex - log.last.index;
  const issuedRevision = Math.max(origin.revisionBefore ?? 0, revisionInWal);
  if (mayLackWrites) await bumpRevision(target, term, { onBump, issuedRevision }, log.last.index);

  const replacement = replacementOf(target, log, metadata);
  const moved = { ...candidate, report: { ...report, revision: target.position.revision }, bump };

  const keepsWal = isResultOfWal && origin.source === "wal";
  if (!keepsWal) return { ...moved, replacement };
  return { ...moved, continueWal: () => appendBump(site, log.last.index, replacement) };
}

export interface BaseOptions {
  readonly wal: WalSurvey;
  /** In order of preference. */
  readonly sources: readonly BaseSource[];
  /** A base that ends before this index is of no use. */
  readonly indexMin: number;
  /**
   * Set if a repair has a result. The last choice is then a base that reaches this revision without the WAL.
   */
  readonly revisionWithoutWal?: number | undefined;
  readonly old: BackendPosition | undefined;
  /** @see confirmsEnd */
  readonly isEndConfirmed: boolean;
  /** @see ReplayOptions.maxLearners */
  readonly maxLearners?: number | undefined;
  /** @throws UnfitBaseError, or another error if the candidate rules out the remaining copies too. */
  readonly accept: (candidate: Candidate, source: BaseSource) => void;
  /** Gives up the entries after a gap even if a source that has failed may bridge it. */
  readonly ignoresFailures?: boolean | undefined;
}

/** Any WAL that starts at the first entry continues an empty database. */
const emptyBase: BaseSource = {
  name: "an empty database",
  async fetch({ files, rejected = [], wal, indexMin }, staging) {
    if (!startsAtFirstEntry(wal)) throw new UnfitBaseError("the WAL does not start at the first entry");
    if (indexMin > replayStartOf(wal).index) throw new UnfitBaseError(`a base must reach entry ${indexMin}`);

    const backend = await staging.createBackend();
    try {
      await repeatBumps(backend, { files, rejected }, wal.bumps);
      return backend;
    } catch (error) {
      await backend.close();
      throw error;
    }
  },
};

/** Returns the sources for a member of a cluster, in order of preference. A peer's leaves least to apply. */
export function clusterSources(peers: readonly BaseSource[], backup: readonly BaseSource[]): BaseSource[] {
  return [...peers, emptyBase, ...backup];
}

/**
 * Returns the sources for a single member, in order of preference. The backup may reach beyond its WAL.
 * @param local The sources that need no download, and that only the WAL continues.
 * @param isWalComplete Whether nothing shows that the backup has an entry which the WAL lacks.
 */
export function singleSources(
  backup: readonly BaseSource[],
  local: readonly BaseSource[] = [],
  isWalComplete = false,
): BaseSource[] {
  const asLastResort = (source: BaseSource): BaseSource => ({ ...source, isLastResort: true });
  if (isWalComplete) return [...local, ...backup, asLastResort(emptyBase)];
  return [...backup, ...[...local, emptyBase].map(asLastResort)];
}

/**
 * Builds a database from the first base that the WAL continues to its end. If there certainly is none, it
 * takes one that the WAL continues up to the latest gap, and so on.
 */
export async function buildFromBase(
  site: RepairSite,
  options: BaseOptions,
): Promise<Rebuilt | RebaseFailure> {
  const { sources, accept } = options;
  const errors = new Map<string, unknown>();
  let hasCopied = false;

  const attempt = async (source: BaseSource, wanted: WantedBase) => {
    const rebuilt = await site.stage((staging) => {
      const observed = whenUsed(staging, () => (hasCopied = true));
      return continueBase(site, source, wanted, observed, options);
    });

    accept(rebuilt, source);
    return rebuilt;
  };

  // A source that has failed may have a better base, whatever it responds to a later request.
  const record = ({ name }: BaseSource, error: unknown): undefined => {
    const hasFailed = errors.has(name) && !(errors.get(name) instanceof UnfitBaseError);
    if (!hasFailed) errors.set(name, error);
  };

  const areAllUnfit = () => [...errors.values()].every((error) => error instanceof UnfitBaseError);
  for (const wanted of wantedBases(site, options)) {
    for (const source of sources) {
      if (source.isLastResort && !areAllUnfit()) continue;

      const rebuilt = await attempt(source, wanted).catch((error) => record(source, error));
      if (rebuilt !== undefined) return rebuilt;
    }
    if (!areAllUnfit() && !options.ignoresFailures) break;
  }

  const kind = areAllUnfit() ? "unfit" : "blocked";
  const wasUnsent = [...errors.values()].some((error) => error instanceof UnsentBaseError);
  return { kind, hasCopied, ...(wasUnsent && { wasUnsent }), ...findingsIn(errors) };
}

/** @param errors By the name of their source. */
function findingsIn(
  errors: ReadonlyMap<string, unknown>,
): Pick<RebaseFailure, "reason" | "shortage" | "hasPeers"> {
  const reasons = [...errors].map(([name, error]) => `${name}: ${messageOf(error)}`);
  const shortage = [...errors.values()].map(shortageOf).find((found) => found !== undefined);
  const hasPeers = [...errors.values()].some((error) => error instanceof ClusterMemberError);
  return { reason: reasons.join("; "), ...(shortage && { shortage }), ...(hasPeers && { hasPeers }) };
}

/** In order of preference. */
function wantedBases(
  { files, rejected }: RepairSite,
  { wal, indexMin, revisionWithoutWal }: BaseOptions,
): WantedBase[] {
  const replacesRows = revisionWithoutWal !== undefined;

  // A repair ends at a gap even if that held no entry. A base that ends there reaches further with the WAL.
  const bridgesEmptyGap = (index: number) => replacesRows && index + 1 === indexMin && index < wal.end.index;
  const floorOf = (index: number) => (bridgesEmptyGap(index) ? index : Math.max(index, indexMin));

  const floors = new Set(wal.baseIndexes.map(floorOf));
  const common = { files, rejected, wal, replacesRows };
  const continued = [...floors].map((floor) => ({ ...common, indexMin: floor }));

  // The lowest floor may have admitted every base already.
  if (revisionWithoutWal === undefined || floors.has(indexMin)) return continued;
  return [...continued, { ...common, indexMin, revisionMin: revisionWithoutWal }];
}

function whenUsed(staging: Staging, onUse: () => void): Staging {
  return {
    createBackend: () => staging.createBackend().finally(onUse),
    createPath: () => staging.createPath().finally(onUse),
  };
}

export function openIfReadable(site: RepairSite): Promise<OldDatabase | undefined> {
  return site.openOld().catch((error: unknown) => {
    if (error instanceof BackendCorruptError) return undefined;
    throw error;
  });
}

/** @throws if the old database may be intact, but cannot be read now. */
export async function inspectOld(site: RepairSite, wal: WalSurvey | undefined): Promise<OldState> {
  const old = await openIfReadable(site);
  if (old === undefined)
    return { position: undefined, isLoadable: false, auth: { isEnabled: false, revision: 0 } };

  const state = await stateOf(old).finally(() => old.close());

  // Only rows that the WAL does not reach can rule out a base, so no others are worth a check.
  const isWithinWal = wal?.isIntact === true && wal.end.index >= old.position.appliedIndex;
  if (!state.isLoadable || isWithinWal) return state;

  const { kind } = await site.checkOld();
  return { ...state, isLoadable: kind !== "inconsistent" };
}

/** @throws UnfitBaseError, or the error of the source. */
async function continueBase(
  site: RepairSite,
  source: BaseSource,
  wanted: WantedBase,
  staging: Staging,
  { old, isEndConfirmed, maxLearners }: BaseOptions,
): Promise<Rebuilt> {
  const base = await source.fetch(wanted, staging);
  try {
    // A cluster member's WAL is replaced before the commit, and must then have all entries after the base.
    const keepsWal = wanted.wal.isIntact && site.rejected.length === 0;
    if (wanted.wal.hasPeers === false || keepsWal) await applyCommitted(base, site, maxLearners);

    const log = await salvageWal(site.files, appliedPosition(base.position));
    const { memberId } = wanted.wal;
    const confState = storedConfState(base) ?? emptyConfState;
    const { voters, learners } = membersAfter(confState, log.entries);
    const hasPeers = hasOtherMembers(memberId, confState, log.entries, log.hardState?.commit ?? 0);
    if (hasPeers && !voters.has(memberId) && !learners.has(memberId))
      throw new UnfitBaseError("its cluster does not have the member ID of the WAL, or that is unreadable");

    const origin = { source: "base", base: source.name, revisionBefore: old?.revision } as const;
    const replayed = { log, origin, isEndConfirmed };
    return hasPeers ? keepLog(base, site, replayed, old) : await replayInto(base, site, replayed);
  } finally {
    await base.close();
  }
}

/** Applies the entries while it reads them, because those that a base lacks may not fit into memory. */
function applyCommitted(
  base: Backend,
  { files, rejected }: Pick<RepairSite, "files" | "rejected">,
  maxLearners?: number,
): Promise<void> {
  const withoutRejected = emptying(rejected);
  const replay = new Replay({ backend: base, clock: files.clock, logger: silentLogger, maxLearners });
  const apply = (entry: Entry) => replay.apply(withoutRejected(entry));
  return replay.run(() => scanCommitted(files, appliedPosition(base.position), apply));
}

/** Returns a function that removes the request from the entries at `indexes`. */
function emptying(indexes: readonly number[]): (entry: Entry) => Entry {
  const emptied = new Set(indexes);
  return (entry) => (emptied.has(entry.index) ? { ...entry, data: noBytes } : entry);
}

/**
 * A member of a cluster keeps its term, its vote and its log, and Raft decides what else it applies. Unless
 * its old database confirms the end of the WAL, it starts as a member that has lost that.
 */
function keepLog(
  base: Backend,
  site: RepairSite,
  { log, origin, isEndConfirmed }: Replayed,
  old: BackendPosition | undefined,
): Rebuilt {
  const { revision, appliedIndex } = base.position;
  const ifLost = recoveringAfter(log, old && appliedPosition(old));
  const keepsEnd = isEndConfirmed && ifLost.lostEnd === undefined;
  const recovering = keepsEnd ? {} : ifLost;

  // The record of the rejections stays with the old database.
  const entries = log.entries.map(emptying(site.rejected));
  const replacement = replacementOf(base, { ...log, entries }, log.metadata!, recovering);

  const prepareWal = async () => {
    const canStay = log.isComplete && site.rejected.length === 0;
    const isMarked = canStay && (await append(site, appliedIndex, [{ hardState: replacement.hardState }]));
    if (!isMarked) await replaceWal(site.files, replacement);
  };

  const report = {
    ...noLosses,
    ...origin,
    hasPeers: true,
    isRecovering: replacement.hardState!.isRecovering === true,
    revision,
    recoveredRevision: revision,
    recoveredIndex: log.last.index,
    walLoss: recovering.lostEnd && describeLoss(log, site.files.dir),
    quarantine: undefined,
  } as const;
  return { report, auth: authVersionOf(base), lostWrites: noLostWrites, prepareWal };
}

/** Resolves with false if the WAL is corrupt, although not after entry `from`. */
async function append(
  site: RepairSite,
  from: RaftIndex,
  batches: readonly Pick<WalBatch, "snapshot" | "hardState">[],
): Promise<boolean> {
  const opened = await site.openWal(from).catch((error: unknown) => {
    if (error instanceof WalCorruptError || isUnreadable(error)) return undefined;
    throw error;
  });
  if (opened === undefined) return false;

  const { wal } = opened;
  try {
    for (const batch of batches) await saveToWal(wal, { ...batch, entries: [], mustSync: true });
  } finally {
    await wal.close();
  }
  return true;
}
