/** Suite output: one line per check, followed by `N passed, N failed`. */

import { finishWith } from "./counts.ts";
import { killChildren } from "./exec.ts";
import { printNoMatch } from "./select.ts";

/** Thrown by `skip`. The check counts as neither passed nor failed. */
class Skipped extends Error {}

/** `npm run prove` sets this variable, because a proof must not pass without a tool. */
export const requiresTools = process.env["ETCLITE_REQUIRE_TOOLS"] === "1";

/**
 * Skips the current check because a prerequisite is missing, or fails it if `requiresTools`. A skip is
 * printed and counted by CI.
 */
export function skip(why: string): never {
  throw new Skipped(why);
}

export interface ReportOptions {
  /** Prepended to each check's name. */
  readonly prefix?: string;
  /** Only checks whose prefixed name matches are run. */
  readonly filter?: RegExp | undefined;
}

export class Report {
  #passed = 0;
  #skipped = 0;
  readonly failures: string[] = [];
  readonly #prefix: string;
  readonly #filter: RegExp | undefined;
  /** The names of the checks that a filter has excluded. */
  readonly #excluded: string[] = [];

  constructor(options: ReportOptions = {}) {
    this.#prefix = options.prefix ? `${options.prefix} ` : "";
    this.#filter = options.filter;
  }

  pass(name: string, note = ""): void {
    this.#passed++;
    console.log(`PASS ${this.#prefix}${name}${note ? `  ${note}` : ""}`);
  }

  fail(name: string, detail: string): void {
    this.failures.push(`${this.#prefix}${name}`);
    console.log(`FAIL ${this.#prefix}${name}\n${indent(detail)}`);
  }

  /** Like `skip`, for a check that has not started. */
  lacksPrerequisite(name: string, why: string): void {
    if (requiresTools) this.fail(name, `a prerequisite is missing: ${why}`);
    else this.skipped(name, why);
  }

  /** Records a check that no host could run with this server. */
  skipped(name: string, why: string): void {
    this.#skipped++;
    console.log(`SKIP ${this.#prefix}${name}  ${why}`);
  }

  /** Runs one check, which fails if `body` throws or exceeds `timeoutMs`. */
  async check(name: string, body: () => unknown, timeoutMs = 60_000): Promise<void> {
    if (this.#filter && !this.#filter.test(this.#prefix + name)) {
      this.#excluded.push(this.#prefix + name);
      return;
    }

    const started = performance.now();
    try {
      await withTimeout(Promise.resolve(body()), timeoutMs);
      this.pass(name, `(${Math.round(performance.now() - started)} ms)`);
    } catch (error) {
      if (error instanceof Skipped) this.lacksPrerequisite(name, error.message);
      else this.fail(name, error instanceof Error ? (error.stack ?? error.message) : String(error));
    }
  }

  /** Counts a `PASS name` or `FAIL name: reason` line from another process. Other lines are ignored. */
  countLine(line: string): void {
    const match = /^(PASS|FAIL) (\S.*)$/.exec(line);
    if (!match) return;
    const [name = "", ...detail] = (match[2] as string).split(": ");
    if (match[1] === "PASS") this.pass(match[2] as string);
    else this.fail(name, detail.join(": ").replaceAll("\\n", "\n"));
  }

  /** Adds the counts of other reports to this one. */
  addAll(reports: readonly Report[]): void {
    for (const report of reports) {
      this.#passed += report.#passed;
      this.#skipped += report.#skipped;
      this.failures.push(...report.failures);
      this.#excluded.push(...report.#excluded);
    }
  }

  /**
   * Prints the summary, sets the exit status and kills remaining children. A suite with no passed checks
   * fails.
   */
  finish(): void {
    const count = this.#passed + this.#skipped + this.failures.length;
    if (count === 0 && this.#excluded.length > 0) printNoMatch(this.#excluded);

    for (const failure of this.failures) console.log(`failed: ${failure}`);
    finishWith({ passed: this.#passed, failed: this.failures.length, skipped: this.#skipped });
    killChildren();
  }
}

/** Rejects if `promise` does not settle within `timeoutMs`. */
export async function withTimeout<T>(promise: Promise<T>, timeoutMs: number, what = "it"): Promise<T> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`${what} did not finish within ${timeoutMs} ms`)), timeoutMs);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

function indent(text: string): string {
  return text
    .split("\n")
    .map((line) => `     ${line}`)
    .join("\n");
}
