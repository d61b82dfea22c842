import type { Report } from "../../../framework/report.ts";

/** What every part of the suite receives. */
export interface Context {
  readonly report: Report;
  readonly binary: string;
  /** The suite's temporary directory. */
  readonly dir: string;
}
