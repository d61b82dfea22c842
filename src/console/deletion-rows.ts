/** Groups deletions into few enough rows to choose from. */
import type { TimedDeletion } from "./deletions.ts";
import { dirOf } from "./separator.ts";

const rowsMax = 200;
/** A member records one time per second, so a change of size or directory counts as more than that. */
const changeMs = 1_500;

/**
 * Gives each deletion a row if they are few. Otherwise, the first, the last and the user's own have theirs,
 * and the other rows end where neighbours differ most: at a pause, or where their size or directory changes.
 */
export function rowsOf(deletions: readonly TimedDeletion[]): TimedDeletion[][] {
  const differenceBefore = (at: number): number => {
    const isOwnRow = deletions.length <= rowsMax || at <= 1 || at === deletions.length - 1;
    if (isOwnRow) return Number.MAX_SAFE_INTEGER;

    const [before, after] = [deletions[at - 1]!, deletions[at]!];
    if (before.isOwn || after.isOwn) return Number.MAX_SAFE_INTEGER - 1;

    const pauseMs = Math.abs(Number((after.time?.time_ms ?? 0n) - (before.time?.time_ms ?? 0n)));
    const hasOtherDirectory = dirOf(before.keys[0]!) !== dirOf(after.keys[0]!);
    const changes = Math.abs(after.keys.length - before.keys.length) + Number(hasOtherDirectory);
    return pauseMs + changes * changeMs;
  };

  const starts = deletions
    .map((_, at) => ({ at, difference: differenceBefore(at) }))
    .filter(({ difference }) => difference > 0)
    .sort((a, b) => b.difference - a.difference || b.at - a.at)
    .slice(0, rowsMax)
    .map(({ at }) => at)
    .sort((a, b) => a - b);
  return starts.map((start, row) => deletions.slice(start, starts[row + 1]));
}
