/** Creates the data directory for a member of a new cluster from a snapshot. */

import { dirname, join } from "node:path";
import { withSpaceFor } from "../../datadir/copy-space.ts";
import { createBackendFromFile } from "../../datadir/create-backend.ts";
import { walDirIn } from "../../datadir/etcd-guard-file.ts";
import { newGeneration, newGenerationId, writeHistoryState } from "../../datadir/history-state.ts";
import { memberDirOf, names, quarantinePrefix, stagingNames, storesDirIn } from "../../datadir/layout.ts";
import { clusterRows, createMemberDir, type NewMemberOptions } from "../../datadir/new-member.ts";
import { goQuote } from "../../lib/go-quote.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { OnProgress } from "../../lib/progress-bar.ts";
import { firstTerm } from "../../replication/initial-members.ts";
import { progressReporter } from "../../replication/shared-log/snapshots.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import {
  certificateRow,
  type KnownCertificate,
  restoredCertificateOf,
} from "../../state/auth/trust-state.ts";
import { formatId } from "../../state/membership/member.ts";
import { memberBuckets } from "../../state/snapshot/etcd-buckets.ts";
import type { Imported, ImportOptions } from "../../state/snapshot/import-database.ts";
import type { MetaChange } from "../../storage/backend/backend.ts";
import { DatabaseFile } from "../../storage/bbolt/database-file.ts";
import { goFileError } from "./exit-codes.ts";
import { inspectSnapshot } from "./snapshot-input.ts";

interface SnapshotSource {
  readonly snapshotPath: string;
  readonly skipHashCheck: boolean;
  /** Added to the latest revision, which is then marked as compacted. */
  readonly bumpRevision: number;
  /** Receives the bytes of the keys and values so far, and the size of the file, which is somewhat more. */
  readonly onProgress?: OnProgress;
}

export interface RestoredSnapshot extends Imported {
  /** The client certificates that the snapshot lists. */
  readonly certificates: readonly KnownCertificate[];
}

export type RestoreOptions = SnapshotSource & NewMemberOptions;

/** @throws Error with a message for the operator if the snapshot cannot be restored. */
export async function restoreDataDir(options: RestoreOptions, logger: Logger): Promise<RestoredSnapshot> {
  const { snapshotPath, dataDir } = options;
  await rejectNonEmpty(dataDir);
  const paths = {
    path: snapshotPath,
    "wal-dir": options.walDir ?? walDirIn(memberDirOf(dataDir)),
    "data-dir": dataDir,
    "store-dir": join(storesDirIn(memberDirOf(dataDir)), names.database),
  };
  logger.info("restoring snapshot", paths);
  let imported: RestoredSnapshot | undefined;
  const local = await createMemberDir(options, logger, async (dir, createCluster) => {
    const cluster = createCluster();
    imported = await importSnapshot(options, dir, logger, {
      // As with etcdutl, the log starts after one entry per member, as if they had just been added. With a
      // higher term, this member would win an election against peers that were not restored.
      index: cluster.members.length as RaftIndex,
      term: firstTerm,
      rows: clusterRows(cluster),
    });
    await writeHistoryState(dirname(dir), newGeneration(newGenerationId()));
    return { ...imported, cluster };
  });
  const { revision, compactRevision, versions } = imported!;
  const reached = { revision, "compact-revision": compactRevision, versions };
  logger.info("restored snapshot", { ...paths, ...reached, "member-id": formatId(local.id) });
  return imported!;
}

/** Creates a backend in `dir` with the snapshot's data but without its members, and logs the progress. */
export async function importSnapshot(
  source: SnapshotSource,
  dir: string,
  logger: Logger,
  newCluster: Pick<ImportOptions, "index" | "term" | "rows"> = {},
): Promise<RestoredSnapshot> {
  const file = await openSnapshot(source);
  const report = progressReporter({ clock: systemClock, logger });

  // A certificate may have been revoked since. It is flagged until a host's or the backup's record decides.
  const certificates: KnownCertificate[] = [];
  const mapRow = (row: MetaChange) => {
    const certificate = restoredCertificateOf(row);
    if (certificate === undefined) return row;

    certificates.push(certificate);
    return certificateRow(certificate);
  };

  const options: ImportOptions = {
    ...newCluster,
    mapRow,
    skipBuckets: memberBuckets,
    bumpRevision: source.bumpRevision,
    onProgress: (versions, bytes) => {
      report("importing snapshot", { versions, bytes });
      source.onProgress?.(bytes, file.bytes);
    },
  };
  const copy = { purpose: "restore the snapshot", dir, bytes: file.bytes };
  const imported = await withSpaceFor(copy, () => createBackendFromFile(dir, file, options, logger)).finally(
    () => file.close(),
  );
  const { ignoredBuckets } = imported;
  if (ignoredBuckets.length > 0) logger.warn("ignored unknown buckets", { buckets: ignoredBuckets });
  return { ...imported, certificates };
}

/**
 * etcdutl requires an empty directory. This check ignores `lost+found`, dotfiles, and what a server or an
 * interrupted restore leaves beside `member`.
 */
async function rejectNonEmpty(dataDir: string): Promise<void> {
  const ignored = ["lost+found", stagingNames.restore, names.fixtures, names.processes];
  const isEmpty = await nodeDisk.list(dataDir).then(
    (found) =>
      found.every(
        (name) => name.startsWith(".") || name.startsWith(quarantinePrefix) || ignored.includes(name),
      ),
    (error: NodeJS.ErrnoException) => error.code === "ENOENT",
  );
  if (!isEmpty) throw new Error(`data-dir ${goQuote(dataDir)} not empty or could not be read`);
}

async function openSnapshot({ snapshotPath, skipHashCheck }: SnapshotSource): Promise<DatabaseFile> {
  try {
    const { disk, checksums } = await inspectSnapshot(nodeDisk, snapshotPath, !skipHashCheck);
    return await DatabaseFile.open(disk, snapshotPath, checksums);
  } catch (error) {
    throw goFileError("open", snapshotPath, error);
  }
}
