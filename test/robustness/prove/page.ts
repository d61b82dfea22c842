/** Generates the table of results in docs/reference/reliability.md. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../../framework/paths.ts";
import type { Guarantee } from "./guarantees.ts";
import type { Result, Results } from "./results.ts";

/** What the table is generated from. Each row names its commit, so it stays true when the code changes. */
export interface Proof {
  readonly guarantees: readonly Guarantee[];
  readonly results: Results;
}

export const pagePath = "docs/reference/reliability.md";

/** Returns the page as it should be. */
export const pageOf = (proof: Proof): string =>
  withTable(readPage(pagePath), resultsTable(proof), "## How each guarantee is tested\n");

export const isPageStale = (proof: Proof): boolean => readPage(pagePath) !== pageOf(proof);

export const readPage = (path: string): string =>
  readFileSync(join(repository, path), "utf8").replaceAll("\r\n", "\n");

export function resultsTable({ guarantees, results }: Proof): string {
  const rows = guarantees.map(({ title, statement, method, command }) => [
    `**${title}.** ${statement}`,
    `${method}<br>\`${command}\``,
    ...cellsOf(results[command]),
  ]);
  return tableOf(["Guarantee", "Test", "Result", "Run"], rows);
}

function cellsOf(result: Result | undefined): [evidence: string, run: string] {
  if (result === undefined) return ["**Not verified**", "None"];
  const retried = result.failures > 0 ? `; **failed runs: ${result.failures}**` : "";
  return [
    result.summary === null ? "**Failed**" : result.summary + retried,
    `${result.date}, ${result.commit}`,
  ];
}

const tableOf = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  `| ${head.join(" | ")} |\n|${"---|".repeat(head.length)}\n${rows.map((row) => `| ${row.join(" | ")} |\n`).join("")}`;

/** Replaces the table below `heading`. Throws if the heading or the table is missing. */
export function withTable(document: string, table: string, heading: string): string {
  const start = document.indexOf(heading);
  if (start < 0) throw new Error(`the page has no heading "${heading.trim()}"`);
  const from = document.indexOf("\n|", start) + 1;
  const to = document.indexOf("\n\n", from) + 1;
  if (from === 0 || to === 0) throw new Error("the page has no table below its heading");
  return document.slice(0, from) + table + document.slice(to);
}

/** Returns the figures in a command's output, or null if it skipped a part or does not print them. */
export function summaryOf({ pattern, summary }: Guarantee, output: string): string | null {
  const found = pattern.exec(output);
  if (!found || /^ *[1-9]\d* skip(?:ped)?$/m.test(output)) return null;
  return summary.replaceAll(/\$(\d)/g, (_, group) => Number(found[Number(group)]).toLocaleString("en"));
}
