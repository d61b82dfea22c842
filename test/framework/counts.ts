/** The numbers of tests that a runner reports. */
import { stripVTControlCharacters } from "node:util";

export interface Counts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

/**
 * Each pattern captures one count, in its last match, because tests can print similar lines. Returns
 * undefined if any but `skips` is missing from `output`.
 */
export function countsOf(
  output: string,
  passes: RegExp,
  skips: RegExp,
  ...failures: RegExp[]
): Counts | undefined {
  const count = (pattern: RegExp) => Number([...output.matchAll(new RegExp(pattern, "gm"))].at(-1)?.[1]);
  const passed = count(passes);
  const failed = failures.reduce((total, pattern) => total + count(pattern), 0);
  return Number.isNaN(passed + failed) ? undefined : { passed, failed, skipped: count(skips) || 0 };
}

/** Parses the summary of `bun test`, which may have colours. */
export const bunCountsOf = (output: string): Counts | undefined =>
  countsOf(stripVTControlCharacters(output), /^ *(\d+) pass$/m, /^ *(\d+) skip$/m, /^ *(\d+) fail$/m);

/**
 * A runner that has crashed, or has exited with a non-zero status, counts as a failure even if it has
 * reported none.
 */
export function withExitStatus(counts: Counts | undefined, status: number): Counts {
  if (counts === undefined) return { passed: 0, failed: 1, skipped: 0 };
  return status !== 0 && counts.failed === 0 ? { ...counts, failed: 1 } : counts;
}

export function sumOf(all: readonly Counts[]): Counts {
  const sum = (field: keyof Counts) => all.reduce((total, counts) => total + counts[field], 0);
  return { passed: sum("passed"), failed: sum("failed"), skipped: sum("skipped") };
}

/** Prints the lines that .ci/run reads, and sets the exit status. A run in which nothing has passed fails. */
export function finishWith({ passed, failed, skipped }: Counts): void {
  if (skipped > 0) console.log(`${skipped} skipped`);
  console.log(`${passed} passed, ${failed} failed`);
  process.exitCode = failed > 0 || passed === 0 ? 1 : 0;
}

/** Parses the lines of `finishWith`. */
export const suiteCountsOf = (output: string): Counts | undefined =>
  countsOf(output, /^(\d+) passed, /m, /^(\d+) skipped$/m, /^\d+ passed, (\d+) failed$/m);
