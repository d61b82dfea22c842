/** The sizes of a disk's reserve, and the thresholds that follow from them. See disk-space-monitor.ts. */

interface Sized {
  /** The size of the complete reserve. */
  readonly reserveBytes: number;
}

/** Free space needed to start: SQLite creates one or two files when it opens a store. */
export const startBytes = 1024 * 1024;
/** Free space, apart from the reserve, from which a member accepts writes again. */
export const resumeBytes = 4 * 1024 * 1024;
/**
 * The floor must hold a checkpoint of SQLite's WAL, which can take half of the reserve and what the steps
 * have added.
 */
const floorFraction = 3 / 4;
/** The part above the floor is released in this many steps. */
const releaseSteps = 16;
/** The first size of a reserve that grows. Its floor must exceed what a full disk keeps for a restart. */
const growingBytesMin = 4 * 1024 * 1024;
/**
 * A reserve that grows is at least this multiple of the database. Deleting keys without values takes twice
 * the database's size, and a checkpoint can take that size once more.
 */
const databaseFactor = 4;

/** Rounds up to one of the sizes of a reserve that grows. */
function roundedUp(bytes: number): number {
  let size = growingBytesMin;
  while (size < bytes) size *= 2;
  return size;
}

/** The size to which a reserve grows for a database of `databaseBytes`. */
export const reserveForDatabase = (databaseBytes: number, bytesMax: number): number =>
  Math.min(roundedUp(databaseFactor * databaseBytes), bytesMax);

/** The size that precedes `bytes`, which must exceed the first size of a reserve that grows. */
export const previousSize = (bytes: number): number => roundedUp(bytes) / 2;

/**
 * Returns the size to which a reserve had grown, from the size of its file. Each size is below the floor of
 * the next, so a reserve that is partly used is not mistaken for a smaller one. A file whose floor was
 * released shows no size, and counts as `bytesMax`.
 */
export function reserveOfFile(fileBytes: number | undefined, bytesMax: number): number {
  const reserveBytes = Math.min(roundedUp(fileBytes ?? 0), bytesMax);
  const wasReleased = fileBytes !== undefined && fileBytes < floorBytes({ reserveBytes });
  return wasReleased ? bytesMax : reserveBytes;
}

export const floorBytes = ({ reserveBytes }: Sized): number => Math.floor(reserveBytes * floorFraction);
export const stepBytes = (disk: Sized): number =>
  Math.floor((disk.reserveBytes - floorBytes(disk)) / releaseSteps);
/** The part of the reserve that a full disk keeps for a restart. */
export const restartBytes = ({ reserveBytes }: Sized): number => Math.min(startBytes, reserveBytes / 8);

/**
 * The size of the reserve follows that of a small disk, which some file systems report with slight changes.
 */
export const isReserveComplete = (disk: Sized, reserved = 0): boolean =>
  reserved > disk.reserveBytes - stepBytes(disk) / 2;

/** The free space from which a full disk accepts writes again. */
export const neededToResume = (disk: Sized): number =>
  floorBytes(disk) + Math.min(resumeBytes, disk.reserveBytes);

/** Returns the free space that a member needs in order to accept writes at startup. */
export function neededToStart(disk: Sized, reserved: number | undefined): number {
  // A new member on a shared disk accepts writes for as long as possible.
  if (reserved === undefined) return restartBytes(disk);
  // A released floor means that the disk was full before, so the remaining space may be all that is left
  // for deletions and compactions.
  return reserved >= floorBytes(disk) ? restartBytes(disk) : neededToResume(disk);
}
