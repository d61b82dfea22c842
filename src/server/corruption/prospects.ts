/**
 * Decides, while a corrupt member still serves, whether a stop for a repair can succeed. It reads one entry
 * and no row, so it rules out only what is certain to fail.
 */

import { messageOf } from "../../lib/caught.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { VersionId } from "../../storage/backend/errors.ts";
import { bytesForRepair } from "../../storage/backend/space.ts";

export interface WalExtent {
  /** The entry before the first one. */
  readonly afterIndex: number;
  /** Whether segments of a replaced WAL are left, in which a repair looks for values too. */
  readonly hasReplacedSegments: boolean;
}

/** The disks and the backup of a member whose settings permit a repair. */
export interface RepairEnvironment {
  walExtent(): Promise<WalExtent>;
  /** Whether a single member may take a recovery point that its WAL does not continue. */
  readonly mayLose: boolean;
  /** Identifies this run of the recovery loop, from the start of the process or `Etcd.start` to its end. */
  readonly runId: string;
  /** Resolves with the reason if another repair would probably get the process killed. */
  killedRepairs(): Promise<string | undefined>;
  /** Rejects, with the figures and a remedy, unless `bytes` fit beside the database. */
  requireSpace(bytes: number): Promise<void>;
  /**
   * Resolves with the last entry in the backup, or with 0 if it is empty. Undefined without a backup.
   * @throws if the target does not respond.
   */
  readonly backupEnd: (() => Promise<number>) | undefined;
  /** Resolves with the last entry in the snapshot of an earlier stop, or with 0 if none has been kept. */
  snapshotEnd?(): Promise<number>;
}

/**
 * Whether the WAL continues a base that needs no peer: an empty database, or a recovery point.
 * @throws if the WAL cannot be read, or the backup does not respond.
 */
export async function hasOwnBase(environment: RepairEnvironment): Promise<boolean> {
  const { afterIndex } = await environment.walExtent();
  if (afterIndex === 0) return true;

  const backupEnd = (await environment.backupEnd?.()) ?? 0;
  return backupEnd >= afterIndex;
}

/** The error of a read or a check. */
type Finding = Error & { readonly version?: VersionId | undefined };

/** Resolves with the reason why a single member cannot repair `error` now, or with undefined if it may. */
export async function obstacleToRepair(
  environment: RepairEnvironment,
  backend: Pick<Backend, "position" | "latestMetadata" | "sizes" | "checkAtOpen">,
  error: Finding,
): Promise<string | undefined> {
  const killed = await environment.killedRepairs();
  if (killed !== undefined) return killed;

  await environment.requireSpace(bytesForRepair(backend));

  const extent = await environment.walExtent();
  const { mayLose } = environment;
  const outlook = lacksLatestValue(backend, extent) ? "none" : outlookOf(error, backend, extent, mayLose);
  if (extent.afterIndex === 0 || outlook === "good") return undefined;

  const snapshotEnd = (await environment.snapshotEnd?.()) ?? 0;
  if (snapshotEnd >= extent.afterIndex) return undefined;

  // There is only one attempt, and the rows may not suffice for it.
  const backupEnd = await environment.backupEnd?.().catch((cause: unknown) => {
    throw new Error(`the repair may need the backup, which does not respond: ${messageOf(cause)}`);
  });

  const indexMin = mayLose ? 1 : extent.afterIndex;
  const hasBase = (backupEnd ?? 0) >= indexMin;
  if (hasBase || outlook === "unknown") return undefined;
  return (
    "neither its WAL nor a backup has the corrupt value: write that key again unless it has a later version, " +
    "and compact; or run `etclite utl repair` with its settings"
  );
}

/** Whether the check has found a lost value that is still needed, and that the member's own files lack. */
function lacksLatestValue(
  backend: Pick<Backend, "position" | "latestMetadata" | "checkAtOpen">,
  extent: WalExtent,
): boolean {
  const check = backend.checkAtOpen;
  const version = check?.kind === "unreadable" ? check.oldestLost : undefined;
  if (version === undefined || extent.hasReplacedSegments) return false;

  return !mayBeInWal(version, backend, extent) && isLatest(version, backend);
}

const isLatest = ({ key, modRevision }: VersionId, backend: Pick<Backend, "latestMetadata">): boolean =>
  backend.latestMetadata(key)?.modRevision === modRevision;

/** Each entry adds at most one revision. */
function mayBeInWal(
  { modRevision }: VersionId,
  { position }: Pick<Backend, "position">,
  { afterIndex }: WalExtent,
): boolean {
  return position.revision - modRevision < position.appliedIndex - afterIndex;
}

/** Whether the member's own files can replace the row that `error` names. */
function outlookOf(
  { version }: Finding,
  backend: Pick<Backend, "position" | "latestMetadata">,
  extent: WalExtent,
  mayDropHistory: boolean,
): "good" | "unknown" | "none" {
  if (version === undefined) return "unknown";

  // Without an earlier version, a repair must discard all history.
  if (!isLatest(version, backend) && mayDropHistory) return "good";

  if (mayBeInWal(version, backend, extent)) return "good";
  return extent.hasReplacedSegments ? "unknown" : "none";
}
