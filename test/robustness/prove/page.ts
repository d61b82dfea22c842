/** Generates the table of guarantees in docs/reference/reliability.md, and replaces tables in that page. */
import type { Guarantee } from "./guarantees.ts";

/** A successful run of a command. */
export interface Run {
  readonly commit: string;
  /** ISO date, such as `2026-12-23`. */
  readonly date: string;
  readonly output: string;
}

const guaranteesHeading = "## How each guarantee is tested\n";
export const notVerified = "not verified";
/** Prefix for a result obtained with sources that have since changed. */
const earlier = `${notVerified}; earlier: `;

/** Replaces the table below `heading`. Throws if the heading or the table is missing. */
export function withTable(document: string, table: string, heading = guaranteesHeading): string {
  const start = document.indexOf(heading);
  if (start < 0) throw new Error(`the page has no heading "${heading.trim()}"`);
  const from = document.indexOf("\n|", start) + 1;
  const to = document.indexOf("\n\n", from) + 1;
  if (from === 0 || to === 0) throw new Error("the page has no table below its heading");
  return document.slice(0, from) + table + document.slice(to);
}

/**
 * Renders the table of guarantees. `results` holds each guarantee's last result, from `formatResult` or
 * `recordedResult`. `isCurrent` reports whether the sources are unchanged since that result.
 */
export function tableOf(
  guarantees: readonly Guarantee[],
  results: ReadonlyMap<Guarantee, string>,
  isCurrent: (result: string) => boolean,
): string {
  const cellOf = (result: string) =>
    result === notVerified || isCurrent(result) ? result : earlier + result;
  const rows = guarantees.map((guarantee) => {
    const { statement, method, command } = guarantee;
    return `| ${statement} | ${method} | \`${command}\` | ${cellOf(results.get(guarantee) ?? notVerified)} |\n`;
  });
  return `| guarantee | how it is tested | command | last run |\n| --- | --- | --- | --- |\n${rows.join("")}`;
}

/** Formats a run's figures, date and commit. Throws if the command no longer prints the figures. */
export function formatResult(
  { command, pattern, summary }: Guarantee,
  { commit, date, output }: Run,
): string {
  const found = pattern.exec(output);
  if (!found) throw new Error(`${command} no longer prints ${pattern}`);
  const figures = summary.replaceAll(/\$(\d)/g, (_, group) =>
    Number(found[Number(group)]).toLocaleString("en"),
  );
  return `${figures}; ${date}, ${commit}`;
}

/**
 * Reads the recorded result of a guarantee and command from the page, which is the only record of past runs.
 */
export function recordedResult(document: string, { statement, command }: Guarantee): string {
  const rows = document.split("\n").filter((line) => line.startsWith(`| ${statement} |`));
  const [, result = notVerified] = rows.join("").split(` | \`${command}\` | `);
  return result.replace(/ \|$/, "").replace(earlier, "");
}

/** The commit that a result refers to. */
export const commitOf = (result: string): string | undefined => /, ([\da-f]+)$/.exec(result)?.[1];
