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
  UnreadableFileError,
  verifyFile,
} from "../../../backup/read-files.ts";
import type { BackupTarget } from "../../../backup/target.ts";
import type { OnProgress } from "../../../lib/progress-bar.ts";

interface Verification {
  /** Files that were read, including the bad ones. */
  files: number;
  /** Files that are corrupt, unreadable or archived. */
  badFiles: number;
  /** Files that were deleted during the verification, normally by retention. */
  deletedFiles: number;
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
  onProgress?: OnProgress,
): Promise<void> {
  const { files, badFiles, deletedFiles, keyErrors } = await readAllFiles(
    target,
    catalog,
    report,
    onProgress,
  );

  // Use a fresh listing, because files may have been deleted in the meantime.
  const latest = await readCatalog(target, { skipSizes: true });
  const [listError] = listErrorsOf(latest.timelines.values());
  // What could not be listed would seem to be missing.
  const omissions = listError === undefined ? [...omissionsOf(latest)] : [];
  for (const omission of omissions) report(`Incomplete: ${omission}`);

  if (badFiles > 0) throw new Error(`${badFiles} of ${files} files are corrupt or unreadable`);
  if (keyErrors.size > 0) throw new Error([...keyErrors].join("\n"));
  if (listError !== undefined) throw new Error(`the listing is incomplete: ${listError}`);
  if (omissions.length > 0) throw new Error("files are missing");

  const deleted = deletedFiles > 0 ? `, and ${deletedFiles} were deleted during the check` : "";
  report(`All ${files} files are intact${deleted}.`);
}

const labelOf = (bad: BadFileError): string =>
  bad instanceof UnreadableFileError ? "Unreadable" : "Corrupt";

async function readAllFiles(
  target: BackupTarget,
  catalog: Catalog,
  report: (line: string) => void,
  onProgress: OnProgress | undefined,
): Promise<Verification> {
  const found = { files: 0, badFiles: 0, deletedFiles: 0, keyErrors: new Set<string>() };
  const countBad = (label: string, message: string) => {
    found.files++;
    found.badFiles++;
    report(`${label}: ${message}`);
  };

  for (const { infoError, readError } of catalog.timelines.values()) {
    if (infoError !== undefined) countBad("Corrupt", infoError);
    if (readError !== undefined) countBad("Unreadable", readError);
  }

  const parts = [...catalog.timelines.values()].flatMap(({ snapshots, segments }) => [
    ...snapshots,
    ...segments,
  ]);
  const totalBytes = parts.reduce((sum, { bytes }) => sum + bytes, 0);
  let doneBytes = 0;
  const verify = (file: SnapshotFile | LogFile) => tryRead(target, () => verifyFile(target, file));
  for await (const { item, result } of runAhead(allFiles(target, catalog), verify, ({ bytes }) => bytes)) {
    const bad = await result;
    if (!(bad instanceof BadFileError)) found.files++;
    else if (bad instanceof BackupKeyError) found.keyErrors.add(bad.message);
    else if (bad.isMissing) found.deletedFiles++;
    else countBad(labelOf(bad), bad.message);

    doneBytes += item.bytes;
    onProgress?.(doneBytes, totalBytes, "all files");
  }
  onProgress?.(0, 0);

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

/** The problems other than bad files that make recovery points unrestorable, such as missing entries. */
function omissionsOf({ histories, timelines }: Catalog): Set<string> {
  const omissions = new Set<string>();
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
