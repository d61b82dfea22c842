/** Reads and writes the fuzzing table in test/fuzz/RESULTS.md, which also records results across hosts. */
import type { Progress } from "./progress.ts";

export const heading = "# Fuzzing results\n";

/** The result of a target that reached its goal without a failure. */
export interface FuzzResult {
  readonly progress: Pick<Progress, "seconds" | "executions" | "lastNewSeconds" | "slowestMs" | "memoryMiB">;
  /** ISO date, such as `2026-12-23`. */
  readonly date: string;
  readonly commit: string;
}

/** Renders the table. `targets` maps each target to a description of its input. */
export function tableOf(
  targets: Readonly<Record<string, string>>,
  results: ReadonlyMap<string, FuzzResult>,
): string {
  const rows = Object.entries(targets).map(([target, about]) => {
    const result = results.get(target);
    const cells = result ? cellsOf(result) : ["", "", "", "", "", "not verified"];
    return `| \`${target}\` | ${about} | ${cells.join(" | ")} |\n`;
  });
  const columns =
    "target | input | executions | minutes | last new coverage (minute) | slowest input (ms) | memory (MiB) | last run";
  const line = columns.replaceAll(/[^|]+/g, " --- ");
  return `| ${columns} |\n|${line}|\n${rows.join("")}`;
}

function cellsOf({ progress, date, commit }: FuzzResult): string[] {
  const { executions, seconds, lastNewSeconds, slowestMs, memoryMiB } = progress;
  const numbers = [executions, minutes(seconds), minutes(lastNewSeconds), Math.round(slowestMs), memoryMiB];
  return [...numbers.map((number) => number.toLocaleString("en")), `${date}, ${commit}`];
}

const minutes = (seconds: number): number => Math.round(seconds / 60);

/** Parses a target's result from the document. Returns undefined if none is recorded. */
export function recordedResult(document: string, target: string): FuzzResult | undefined {
  const row = document.split("\n").find((line) => line.startsWith(`| \`${target}\` |`));
  const [, , , ...cells] = row?.split(/ ?\| ?/) ?? [];
  const [executions = 0, ran = 0, lastNew = 0, slowestMs = 0, memoryMiB = 0] = cells
    .slice(0, 5)
    .map((cell) => Number(cell.replaceAll(",", "")));
  const [, date, commit] = /^([\d-]+), ([\da-f]+)$/.exec(cells[5] ?? "") ?? [];
  if (date === undefined || commit === undefined) return undefined;
  const progress = { executions, seconds: ran * 60, lastNewSeconds: lastNew * 60, slowestMs, memoryMiB };
  return { progress, date, commit };
}
