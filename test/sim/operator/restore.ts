/**
 * Builds the disks of a restored member from a snapshot file, with the steps of `utl snapshot restore` and
 * `utl restore`.
 */
import { finalizeBackend } from "../../../src/backup/restore/restore-backup.ts";
import { emptyConfState } from "../../../src/codec/raftpb/entry.ts";
import { clusterRows } from "../../../src/datadir/new-member.ts";
import type { RaftIndex, Term } from "../../../src/lib/ids.ts";
import { FaultDisk } from "../../../src/lib/testing/fault-disk.ts";
import { firstTerm, initialMembers } from "../../../src/replication/initial-members.ts";
import { certificateRow, restoredCertificateOf } from "../../../src/state/auth/trust-state.ts";
import { memberBuckets } from "../../../src/state/snapshot/etcd-buckets.ts";
import { importDatabase } from "../../../src/state/snapshot/import-database.ts";
import type { MetaChange } from "../../../src/storage/backend/backend.ts";
import { DatabaseFile } from "../../../src/storage/bbolt/database-file.ts";
import { emptyImage, openDurableStore } from "../world/durable-store.ts";
import { diskWithWal } from "../world/sim-backup.ts";
import type { SimMember } from "../world/sim-member.ts";

export interface Restore {
  readonly snapshot: Uint8Array;
  readonly source: "snapshot file" | "backup";
  readonly bumpRevision: number;
  /** With the members, it determines the cluster ID. */
  readonly token: string;
  /** An injected bug. */
  readonly keepsTerm: boolean;
}

function asRestored(row: MetaChange): MetaChange {
  const certificate = restoredCertificateOf(row);
  return certificate === undefined ? row : certificateRow(certificate);
}

/** `member` must be down. */
export async function restoreInto(member: SimMember, restore: Restore): Promise<void> {
  const { snapshot, source, bumpRevision, token } = restore;
  const members = initialMembers(member.initialCluster, token);
  const local = members.find(({ name }) => name === member.name)!;
  const cluster = { members, local, confState: { ...emptyConfState, voters: members.map(({ id }) => id) } };
  const rows = clusterRows(cluster);

  const fileDisk = new FaultDisk();
  fileDisk.put("snapshot/db", snapshot);
  const file = await DatabaseFile.open(fileDisk, "snapshot/db");
  const image = emptyImage();
  const store = await openDurableStore(image, async () => {});

  let currentTerm: Term;
  if (source === "backup") {
    await importDatabase(file, store);
    await finalizeBackend(store, rows, bumpRevision);
    currentTerm = store.position.appliedTerm;
  } else {
    const position = { index: members.length as RaftIndex, term: firstTerm };
    const imported = await importDatabase(file, store, {
      ...position,
      rows,
      skipBuckets: memberBuckets,
      bumpRevision,
      mapRow: asRestored,
    });
    currentTerm = imported.currentTerm;
  }
  if (restore.keepsTerm) {
    await store.write({ ...store.position, appliedTerm: firstTerm, versions: [], meta: [] });
    currentTerm = firstTerm;
  }
  await store.sync();

  const { appliedIndex: index, appliedTerm: term } = store.position;
  const disk = await diskWithWal(cluster, { index, term, currentTerm });
  member.replaceDisk(disk, { stores: [image], unfinished: undefined });
  member.hasForceMarker = true;
}
