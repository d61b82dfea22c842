/** The snapshot of the member's last clean stop as a base (recovery/rebuild/DESIGN.md). */

import type { MemberDirs } from "../../datadir/layout.ts";
import {
  findAbandonedSnapshots,
  findOwnSnapshot,
  type OwnSnapshot,
  withoutHeader,
} from "../../datadir/stop-snapshot-file.ts";
import type { Disk } from "../../lib/disk.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { isFileSystemCorrupt, systemErrorOf } from "../../lib/system-error.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { importDatabase } from "../../state/snapshot/import-database.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { DatabaseFile } from "../../storage/bbolt/database-file.ts";
import { BboltCorruptError } from "../../storage/bbolt/format.ts";
import { verifyHash, WrongHashError } from "../../storage/bbolt/hash-trailer.ts";
import { ignoringSink, type SalvageSink, scanWal } from "../../storage/wal/salvage.ts";
import { type BaseSource, type Staging, UnfitBaseError, type WantedBase } from "./base-source.ts";
import { readingUntil } from "./until-aborted.ts";

/** Resolves with no source if the member has no such snapshot. `signal` ends the reads of that file. */
export async function snapshotSources(dirs: MemberDirs, signal?: AbortSignal): Promise<BaseSource[]> {
  const snapshot = await findOwnSnapshot(dirs);
  if (snapshot === undefined) return [];

  const disk = readingUntil(signal, withoutHeader(nodeDisk));
  const fetch = async (wanted: WantedBase, staging: Staging) => {
    await requireContinued(snapshot, wanted);
    return importSnapshot(disk, snapshot, staging).catch((error: unknown) => {
      if (!showsCorruptFile(error, snapshot)) throw error;
      throw new UnfitBaseError(`${snapshot.path} is corrupt or incomplete`, { cause: error });
    });
  };
  return [{ name: "the snapshot of the last stop", fetch }];
}

/** Like `findOwnSnapshot`, but verifies the file's checksum, and falls back on an abandoned one. */
export async function findIntactSnapshot(dirs: MemberDirs): Promise<OwnSnapshot | undefined> {
  const snapshot = (await findOwnSnapshot(dirs)) ?? (await findAbandonedSnapshots(dirs))[0];
  if (snapshot === undefined) return undefined;

  try {
    await verifyHash(withoutHeader(nodeDisk), snapshot.path);
    return snapshot;
  } catch (error) {
    if (showsCorruptFile(error, snapshot)) return undefined;
    throw error;
  }
}

function showsCorruptFile(error: unknown, { path }: OwnSnapshot): boolean {
  if (error instanceof WrongHashError || error instanceof BboltCorruptError) return true;

  const failedCall = systemErrorOf(error);
  return failedCall?.path === path && (failedCall.code === "EIO" || isFileSystemCorrupt(failedCall));
}

/** @throws UnfitBaseError */
async function requireContinued({ path, position }: OwnSnapshot, wanted: WantedBase): Promise<void> {
  const { appliedIndex, appliedTerm } = position;
  const unfit = (problem: string) =>
    new UnfitBaseError(`${path} ends with entry ${appliedIndex}, ${problem}`);

  if (appliedIndex < wanted.indexMin) throw unfit(`and a base must reach entry ${wanted.indexMin}`);

  const { sink } = await scanWal(wanted.files, () => termFinder(appliedIndex));
  if (sink.found.term !== appliedTerm) throw unfit("which the WAL does not have");
}

/** Finds the term of the entry `wanted`. A segment or a snapshot record that follows it has that too. */
function termFinder(wanted: RaftIndex): SalvageSink & { readonly found: { term?: Term } } {
  const found: { term?: Term } = {};
  const note = (index: RaftIndex, term: Term) => {
    if (index === wanted) found.term = term;
  };
  return {
    ...ignoringSink,
    found,
    position: note,
    snapshot: ({ index, term }) => note(index, term),
    entry: (_type, term, index) => note(index, term),
  };
}

async function importSnapshot(disk: Disk, snapshot: OwnSnapshot, staging: Staging): Promise<Backend> {
  const checksums = await verifyHash(disk, snapshot.path);

  const backend = await staging.createBackend();
  try {
    const file = await DatabaseFile.open(disk, snapshot.path, checksums);
    const { index, term, revision } = await importDatabase(file, backend).finally(() => file.close());

    // The WAL was compared with the header, which the checksum does not cover.
    const { position } = snapshot;
    const isAsLabelled =
      index === position.appliedIndex && term === position.appliedTerm && revision === position.revision;
    if (!isAsLabelled) throw new UnfitBaseError(`${snapshot.path} does not match its header`);

    // This ends the bulk load.
    await backend.sync();
    return backend;
  } catch (error) {
    await backend.close();
    throw error;
  }
}
