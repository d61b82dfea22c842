/**
 * Decides how a member continues when its WAL and its database disagree, for the server and the offline tools
 * alike. src/datadir/DESIGN.md has the table of cases.
 */

import { decodeLogMetadata } from "../../../codec/log-metadata.ts";
import { emptyConfState, type HardState, isNewer, type LogPosition } from "../../../codec/raftpb/entry.ts";
import { noMember, type RaftIndex, type Term } from "../../../lib/ids.ts";
import type { Logger } from "../../../lib/logger.ts";
import { RepairWantedError, UnusableFilesError } from "../../../lib/lost-data-error.ts";
import { whileWorking } from "../../../lib/service-status.ts";
import { storedConfState } from "../../../state/membership/conf-state-row.ts";
import type { BackendPair } from "../../../state/snapshot/backend-pair.ts";
import type { Backend } from "../../../storage/backend/backend.ts";
import { type OpenedWal, walExists } from "../../../storage/wal/open.ts";
import {
  isUnreadable,
  type ReplacementLog,
  replaceWal,
  type SalvagedLog,
  salvageWal,
  type WalFiles,
} from "../../../storage/wal/salvage.ts";
import { type WalContents, WalCorruptError } from "../../../storage/wal/wal.ts";
import { type BumpOptions, bumpRevision } from "../revision-bump.ts";
import { membersAfter } from "./force-new-cluster.ts";
import { applyBumps, bumpAfter } from "./logged-bump.ts";
import { appliedPosition, deriveMetadata, type StoredState } from "./stored-state.ts";
import { type CorruptTail, CorruptTailError, describeTail, readWalTail, type WalTail } from "./wal-tail.ts";

export interface ReconcileOptions extends Pick<BumpOptions, "onBump"> {
  readonly stores: BackendPair;
  /** Undefined for a WAL in memory. */
  readonly walFiles?: WalFiles | undefined;
  readonly openWal: (metadata: Uint8Array, from: RaftIndex) => Promise<OpenedWal>;
  readonly logger: Logger;
  /** `--name`. It identifies the member if the WAL cannot. */
  readonly name?: string;
  /** `--force-new-cluster`: the operator accepts any loss. */
  readonly forceNewCluster: boolean;
  /**
   * Called before the WAL is replaced. Rejects if the member could not start from the current store, because
   * that WAL may continue a better one.
   */
  readonly requireLoadable?: () => Promise<unknown>;
  /** Whether a sole voter also checks all rows of that store first, because it could be healed. */
  readonly checksDatabase?: boolean | undefined;
  /** Called if a sole voter bumps after `revision`. Raft reports the loss of any other member. */
  readonly onLoss?: ((revision: number) => void) | undefined;
}

const otherWaysOut =
  "run `etclite utl repair` with this member's settings, which continues the backup or a peer's database with this WAL. If that fails, " +
  "move the data directory aside, and then restore a backup, or replace this member if its cluster has a quorum";
const afterCopy =
  "If a copy was unpacked over later data, empty member/snap and the WAL's directory, and unpack it again";
const lastResort = "--force-new-cluster starts a single-member cluster with what is left";
const withoutLostWrites = `Run \`etclite utl repair\` with this member's settings to continue without the lost writes, or to take them from the backup if that has them. ${afterCopy}. ${lastResort}`;

/**
 * Opens the WAL of an existing member. Its entries continue `stores.current`, which may have been switched. A
 * WAL that does not is replaced by what can be salvaged.
 * @throws UnusableFilesError if an operator or the peers must supply the data; CorruptTailError;
 * RepairWantedError. The WAL is then unchanged.
 */
export async function reconcile(options: ReconcileOptions): Promise<OpenedWal> {
  const { stores, walFiles } = options;
  const open = () => options.openWal(new Uint8Array(0), stores.current.position.appliedIndex);

  const opened = await openIfReadable(options, open);
  if (typeof opened === "object") {
    const isContinued = await selectStore(options, opened.contents).catch(async (error: unknown) => {
      await opened.wal.close().catch(() => {});
      throw error;
    });
    if (isContinued) return opened;
    await opened.wal.close();
  }

  // The next store is complete and later, and the WAL may have lost its snapshot record.
  if (stores.next !== undefined) await switchStores(options);

  // An operator may still supply a WAL that is unavailable.
  const tail = opened === "unavailable" ? undefined : await readWalTail(walFiles!, stores.current);
  if (tail !== undefined && tail.bumps.length > 0) {
    await completeBumps(options, tail);
    return reconcile(options);
  }

  // The recovery decides about a corrupt tail, because the backup may have the missing entries.
  if (tail?.corrupt !== undefined && !options.forceNewCluster)
    throw corruptTailError(tail, tail.corrupt, stores.current.checkAtOpen?.kind === "intact");

  await salvage(options, walFiles!, tail);
  return open();
}

/** A crash has interrupted a bump that the WAL records, or the disk has lost it from the database. */
async function completeBumps(options: ReconcileOptions, { bumps, entries }: WalTail): Promise<void> {
  const { stores, logger, walFiles } = options;
  const backend = stores.current;

  // A member that has run since the bump has recorded and reported it before.
  const isNew = entries.length === 0;
  const onBump = isNew ? options.onBump : undefined;
  const revision = await applyBumps({ backend, logger, clock: walFiles!.clock, onBump }, bumps);

  const fields = { "revision-before": revision, "revision-after": backend.position.revision };
  logger.warn("completed a revision bump that the WAL records", fields);
  if (isNew) options.onLoss?.(revision);
}

export const corruptTailError = (tail: WalTail, corrupt: CorruptTail, isDatabaseIntact: boolean) =>
  new CorruptTailError(`${describeTail(tail, corrupt)}. ${withoutLostWrites}`, tail, isDatabaseIntact);

/** "unavailable" means that the WAL is missing, or gives read errors. */
async function openIfReadable(
  { walFiles, logger }: ReconcileOptions,
  open: () => Promise<OpenedWal>,
): Promise<OpenedWal | "corrupt" | "unavailable"> {
  try {
    const isPresent = walFiles === undefined || (await walExists(walFiles.dir, walFiles.disk));
    return isPresent ? await open() : "unavailable";
  } catch (error) {
    const isSalvageable = error instanceof WalCorruptError || isUnreadable(error);
    if (!isSalvageable) throw error;

    logger.warn("the WAL is corrupt or incomplete", { error: error.message });
    return error instanceof WalCorruptError ? "corrupt" : "unavailable";
  }
}

/**
 * Finishes or discards an interrupted snapshot installation, and returns whether the WAL continues the
 * resulting store. A snapshot counts as installed once its snapshot record is in the WAL.
 */
async function selectStore(options: ReconcileOptions, contents: WalContents): Promise<boolean> {
  const { stores, logger } = options;
  const snapshotIndex = contents.snapshot?.index ?? 0;
  const isBehind = () => stores.current.position.appliedIndex < snapshotIndex;
  const nextHasSnapshot = stores.next !== undefined && stores.next.position.appliedIndex >= snapshotIndex;
  if (isBehind() && nextHasSnapshot) await switchStores(options);

  const { appliedIndex, appliedTerm, revision } = stores.current.position;
  const first = contents.entries.find(({ index }) => index > appliedIndex);
  // If a leader's entries were lost, the ones that they had overwritten are back, with lower terms.
  const isContinued = first
    ? first.index === appliedIndex + 1 && first.term >= appliedTerm
    : contents.lastIndex === appliedIndex && contents.lastTerm >= appliedTerm;
  if (!isContinued) return false;

  if (isBehind())
    logger.warn("the database has lost synced writes; replaying them from the WAL", { revision });
  await stores.dropNext();
  return true;
}

async function switchStores({ stores, logger }: ReconcileOptions): Promise<void> {
  const fields = { "snapshot-index": stores.next!.position.appliedIndex };
  logger.info("completing interrupted snapshot installation", fields);
  await stores.useNext().close();
  await stores.removeOld();
}

/** A database, and what is left of a WAL that may not continue it. */
export interface Remains {
  readonly database: StoredState;
  readonly databaseName: string;
  readonly walDir: string;
  readonly log: SalvagedLog;
  readonly isForced: boolean;
  /** `--name`. In a forced start, it identifies the member if the WAL cannot. */
  readonly memberName: string | undefined;
}

/**
 * "keep" loses nothing, "break" continues from the database, and "recover" gets the lost entries from the
 * peers. Pure.
 * @throws UnusableFilesError if an operator or the peers must supply the data.
 */
export function planSalvage({ database, databaseName, walDir, log, isForced, memberName }: Remains) {
  const { appliedIndex, revision } = database.position;
  const { voters } = membersAfter(storedConfState(database) ?? emptyConfState, log.entries);
  const metadata = log.metadata ?? deriveMetadata(database, isForced ? memberName : undefined);
  const problem = `${describeLoss(log, walDir)}; ${databaseName} has revision ${revision} (entry ${appliedIndex})`;

  const reject = (remedy: string) => new UnusableFilesError(`${problem}. ${remedy}`);
  if (voters.size === 0) throw reject(`Neither has the cluster's membership: ${otherWaysOut}`);
  if (metadata === undefined) throw reject(`The member's ID is unknown: ${otherWaysOut}. ${lastResort}`);

  const isSoleVoter = voters.size === 1 && voters.has(decodeLogMetadata(metadata).nodeId);
  const plan = (action: "keep" | "break" | "recover") => ({ action, problem, metadata, isSoleVoter });
  if (log.isComplete) return plan("keep");

  // Discarding writes that are known to exist is the operator's decision, unless peers can supply them.
  const isCorruptAtEnd = log.endIndex === appliedIndex && log.corruption !== undefined;
  const lacksKnownWrites = log.endIndex > appliedIndex || isCorruptAtEnd;
  if (isSoleVoter && lacksKnownWrites && !isForced) throw reject(withoutLostWrites);

  const lacksSnapshot = log.snapshotIndex > log.last.index;
  if (lacksSnapshot && !isForced)
    throw reject(`The database has lost synced writes: ${otherWaysOut}. ${afterCopy}. ${lastResort}`);

  // A forced start bumps the revision later, after it has applied the remaining entries.
  const hasOnlyDatabase = isSoleVoter && log.entries.length === 0;
  return plan(hasOnlyDatabase ? "break" : "recover");
}

async function salvage(options: ReconcileOptions, files: WalFiles, tail: WalTail | undefined): Promise<void> {
  const { stores, logger, forceNewCluster: isForced } = options;
  const { position } = stores.current;
  const { revision } = position;
  const log = await salvageWal(files, appliedPosition(position));

  await options.requireLoadable?.();
  const { action, problem, metadata, isSoleVoter } = planSalvage({
    database: stores.current,
    databaseName: stores.displayName,
    walDir: files.dir,
    log,
    isForced,
    memberName: options.name,
  });

  // Once the WAL is replaced, it continues no recovery point, and a corrupt row is lost for good.
  if (options.checksDatabase && isSoleVoter && !isForced) await requireIntact(options, revision);

  const backend = stores.current;
  if (action === "keep") {
    await replaceWal(files, replacementOf(backend, log, metadata));
    logger.warn("rewrote the WAL; the corrupt part held nothing that the database lacks", { revision });
  } else if (action === "break") {
    await bumpAtDatabase(options, files, { log, metadata, tail });
    logger.warn(`continuing from the database; any writes after revision ${revision} are lost`, {
      problem,
      "revision-before": revision,
      "revision-after": backend.position.revision,
    });
    options.onLoss?.(revision);
  } else {
    await replaceWal(files, replacementOf(backend, log, metadata, recoveringAfter(log)));
    const fields = { problem, revision, "last-index": log.last.index };
    logger.warn("this member has lost the end of its log, and continues with what is left", fields);
  }
}

async function bumpAtDatabase(
  options: ReconcileOptions,
  files: WalFiles,
  { log, metadata, tail }: { log: SalvagedLog; metadata: Uint8Array; tail: WalTail | undefined },
): Promise<void> {
  const { stores, logger, onBump, forceNewCluster: isForced } = options;
  const backend = stores.current;

  // If the disk lost the bump from the database, a WAL that had been replaced would not continue it any more.
  if (tail !== undefined && tail.entries.length === 0 && !isForced) {
    await bumpAfter(tail, files, { backend, logger, clock: files.clock, onBump });
    return;
  }

  await bumpRevision(backend, termOf(log), options);
  await replaceWal(files, replacementOf(backend, log, metadata));
}

/** @throws RepairWantedError */
async function requireIntact({ stores, logger }: ReconcileOptions, revision: number): Promise<void> {
  logger.info("checking the database, because it is about to replace the WAL", { path: stores.displayName });
  const isIntact = await whileWorking(logger, "checking the database", () => stores.checkCurrent());
  if (isIntact) return;

  const problem = `${stores.displayName} is corrupt, and so is the WAL or its end; \`etclite utl check\` on its data directory has the details`;
  throw new RepairWantedError(problem, revision);
}

type Recovering = Pick<HardState, "isRecovering" | "lostEnd">;

/**
 * The hard state of a member that continues with `log`, and may have had more.
 * @param shown The position of a database that is not used any more.
 */
export function recoveringAfter(log: SalvagedLog, shown?: LogPosition): Recovering {
  const inWal = { index: log.endIndex as RaftIndex, term: log.endTerm };
  const ends = [inWal, log.hardState?.lostEnd, shown].filter((end) => end !== undefined);
  const lostEnd = ends.reduce((latest, end) => (isNewer(end, latest) ? end : latest), log.last);
  return lostEnd === log.last ? { isRecovering: true } : { isRecovering: true, lostEnd };
}

/** Describes why `log`, the WAL in `dir`, is not complete. */
export function describeLoss({ metadata, corruption, endIndex, last }: SalvagedLog, dir: string): string {
  if (metadata === undefined && corruption === undefined) return `the WAL is missing from ${dir}`;
  const extent =
    endIndex > last.index
      ? `has entries up to ${endIndex}, but those after ${last.index} cannot be applied`
      : `is readable up to entry ${endIndex}`;
  return `the WAL in ${dir} ${extent}${corruption ? ` (${corruption.message})` : ""}`;
}

/** The highest term that the member is known to have reached. */
export const termOf = ({ hardState, last }: Pick<SalvagedLog, "hardState" | "last">): Term =>
  Math.max(hardState?.term ?? 0, last.term) as Term;

/** The WAL that continues `backend` with what it lacks of `log`. */
export function replacementOf(
  backend: Backend,
  log: Pick<SalvagedLog, "hardState" | "last" | "entries">,
  metadata: Uint8Array,
  extra?: Recovering,
): ReplacementLog {
  const applied = appliedPosition(backend.position);
  const confState = storedConfState(backend);
  // A bump has raised the term of the database.
  const term = Math.max(termOf(log), applied.term, extra?.lostEnd?.term ?? 0) as Term;
  const vote = log.hardState?.term === term ? log.hardState.vote : noMember;
  const commit = Math.max(log.hardState?.commit ?? 0, applied.index) as RaftIndex;
  return {
    metadata,
    snapshot: confState && { ...applied, confState },
    entries: log.entries.filter(({ index }) => index > applied.index),
    hardState: { ...log.hardState, term, vote, commit, ...extra },
  };
}
