import type { Random } from "../../framework/random.ts";

/** Options common to all scenarios of the suite. */
export interface TrialOptions {
  readonly binary: string;
  /** Scratch directory; created by the scenario. */
  readonly dir: string;
  readonly random: Random;
  /** Minimum number of power failures. */
  readonly losses: number;
  /** Number of concurrent writers. */
  readonly workers: number;
  /**
   * Regular expression. Syncs of files and directories with a matching name are acknowledged but have no
   * effect.
   */
  readonly ignoreSyncs?: string;
}
