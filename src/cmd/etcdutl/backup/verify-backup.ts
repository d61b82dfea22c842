/** `utl drill --all`: reads every file, and checks that what was uploaded can be restored. */
import { type Catalog, listErrorsOf, readCatalog } from "../../../backup/catalog.ts";
import { describeHole } from "../../../backup/histories.ts";
import { formatName } from "../../../backup/names.ts";
import {
  BackupKeyError,
  BadFileError,
  filesOf,
  type LogFile,
  runAhead,
  type SnapshotFile,
  tryRead,
  verifyFile,
} from "../../../backup/read-files.ts";
import type { BackupTarget } from "../../../backup/target.ts";

interface Verification {
  /** Files that were read, including the bad ones. */
  files: number;
  /** Files that are corrupt, unreadable or archived. */
  badFiles: number;
  /** Files that were deleted during the verification, normally by retention. */
  deletedFiles: number;
  /**
   * Number of problems other than bad files that make recovery points unrestorable, such as missing entries.
   */
  omissions: number;
  /** One message for each timeline that cannot be read with the given keys. */
  readonly keyErrors: Set<string>;
}

/**
 * Calls `report` with one line per problem, or with one line if there is none.
 * @throws Error if a recovery point cannot be restored, or BackupTargetError if the target is unreachable.
 */
export async function verifyBackup(
  target: BackupTarget,
  catalog: Catalog,
  report: (line: string) => void,
): Promise<void> {
  const { files, badFiles, deletedFiles, omissions, keyErrors } = await readAllFiles(target, catalog, report);
  if (badFiles > 0) throw new Error(`${badFiles} of ${files} files are corrupt or unreadable`);
  if (keyErrors.size > 0) throw new Error([...keyErrors].join("\n"));
  if (omissions > 0) throw new Error("files are missing");

  const deleted = deletedFiles > 0 ? `, and ${deletedFiles} were deleted during the check` : "";
  report(`All ${files} files are intact${deleted}.`);
}

async function readAllFiles(
  target: BackupTarget,
  catalog: Catalog,
  report: (line: string) => void,
): Promise<Verification> {
  const found = { files: 0, badFiles: 0, deletedFiles: 0, omissions: 0, keyErrors: new Set<string>() };
  const countBad = (message: string) => {
    found.files++;
    found.badFiles++;
    report(`Corrupt: ${message}`);
  };
  for (const { infoError } of catalog.timelines.values()) if (infoError !== undefined) countBad(infoError);
  const verify = (file: SnapshotFile | LogFile) => tryRead(target, () => verifyFile(target, file));
  for await (const { result } of runAhead(allFiles(target, catalog), verify, ({ bytes }) => bytes)) {
    const bad = await result;
    if (!(bad instanceof BadFileError)) found.files++;
    else if (bad instanceof BackupKeyError) found.keyErrors.add(bad.message);
    else if (bad.isMissing) found.deletedFiles++;
    else countBad(bad.message);
  }
  // Use a fresh listing, because files may have been deleted in the meantime.
  for (const omission of omissionsOf(await readCatalog(target, { skipSizes: true }))) {
    found.omissions++;
    report(`Incomplete: ${omission}`);
  }
  return found;
}

async function* allFiles(
  target: BackupTarget,
  { timelines }: Catalog,
): AsyncGenerator<SnapshotFile | LogFile, void, undefined> {
  for (const { id, snapshots, segments } of timelines.values()) {
    yield* snapshots;
    const through = segments.reduce((max, { last }) => Math.max(max, last.index), 0);
    if (through > 0) yield* filesOf(target, { timeline: id, startIndex: 0, through });
  }
}

function omissionsOf({ histories, timelines }: Catalog): Set<string> {
  const omissions = new Set(listErrorsOf(timelines.values()));
  for (const { id, info, infoError, snapshots, segments } of timelines.values()) {
    if (info === undefined && infoError === undefined && snapshots.length + segments.length > 0)
      omissions.add(`${formatName({ kind: "metadata", timeline: id })} is missing`);
  }
  for (const { tip, holes, chains, segments, endIndex } of histories) {
    for (const hole of holes) omissions.add(describeHole(hole));
    if (chains.length === 0 && segments.length > 0) {
      omissions.add(
        `timeline ${tip.id} has no snapshot, so its entries up to ${endIndex} cannot be restored`,
      );
    }
  }
  if (histories.every(({ chains }) => chains.length === 0)) omissions.add("the backup has no snapshot");
  return omissions;
}
