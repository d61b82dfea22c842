import type { Build } from "../../framework/released.ts";

/** What each check of the suite receives. */
export interface Upgrade {
  readonly released: Build;
  readonly current: Build;
  /** A new directory for this check. */
  readonly dir: string;
  readonly log: (line: string) => void;
}
