/** What a part of the suite `postgres` receives. */
import type { Report } from "../../framework/report.ts";

export interface PartContext {
  /** Prefixes each check with the part's name. */
  readonly report: Report;
  /** The path of the server binary. Exits if there is none, so only the parts that start members call it. */
  binary(): string;
  /**
   * A temporary directory for this part. Only its owner can enter it, so PostgreSQL's files cannot be stored
   * there.
   */
  readonly dir: string;
  readonly seed: number;
}

/** Runs checks. The PostgreSQL servers that it leaves running are killed. */
export type Part = (context: PartContext) => Promise<void>;
