/**
 * Assertions that stay enabled in production: a broken invariant must stop the member before it sends any
 * response.
 */

/**
 * A broken invariant, caused by a bug or by a disk that lost synced data. Callers must not catch it and
 * continue.
 */
export class AssertionError extends Error {
  constructor(message: string) {
    super(message);
    this.name = "AssertionError";
  }
}

/**
 * The leader's log lacks entries that this member knows to be committed, so the disks of a majority have lost
 * them.
 */
export class LostEntriesError extends AssertionError {}

/**
 * Throws an `AssertionError`. On hot paths, test the condition first so that the message is built only on
 * failure.
 */
export function fail(message: string): never {
  throw new AssertionError(message);
}

/** Throws unless `condition` holds. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}
