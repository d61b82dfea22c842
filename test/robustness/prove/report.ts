/** The report of `npm run prove`. It is stored beside the candidate's archives, and is valid only for the binaries that it names. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { tableOf } from "../../framework/markdown-table.ts";
import type { Candidate } from "./candidate.ts";
import type { Guarantee } from "./guarantees.ts";

/** The last run of a guarantee's command. */
export interface Result {
  /** The figures of a run that passed, or null if it failed. */
  readonly summary: string | null;
  /** ISO date, such as `2026-12-23`. */
  readonly date: string;
  /** The commit of the work tree, which has the suites and the tested source. */
  readonly commit: string;
  /** How many runs have failed for this candidate. A later pass does not erase them. */
  readonly failures: number;
  /** Wall-clock duration. */
  readonly seconds: number;
}

export interface ProofReport {
  readonly candidate: Candidate;
  /** By command, so that a changed command has no result. */
  readonly results: Record<string, Result>;
}

const dataName = "PROOF.json";
const textName = "PROOF.md";

/** Returns a report without results unless the one in `dir` is for exactly these binaries. */
export function readReport(dir: string, candidate: Candidate): ProofReport {
  const file = join(dir, dataName);
  const stored: ProofReport | undefined = existsSync(file)
    ? JSON.parse(readFileSync(file, "utf8"))
    : undefined;
  return isDeepStrictEqual(stored?.candidate, candidate) ? stored! : { candidate, results: {} };
}

export function writeReport(dir: string, report: ProofReport, guarantees: readonly Guarantee[]): void {
  writeFileSync(join(dir, dataName), `${JSON.stringify(report, null, 2)}\n`);

  // The links are relative to the reliability page.
  const text = reportText(report, guarantees).replaceAll(/\[([^\]]+)\]\([^)]+\)/g, "$1");
  writeFileSync(join(dir, textName), `# Test results\n\n${text}`);
}

/** Returns a message for each guarantee that prevents a release. */
export function releaseBlockers({ results }: ProofReport, guarantees: readonly Guarantee[]): string[] {
  return guarantees.flatMap(({ title, command }) => {
    const result = results[command];
    if (result === undefined) return `${title}: no result for these binaries; run npm run prove`;
    if (result.summary !== null) return [];

    return `${title}: failed; fix a violation and build a new candidate, or correct a set-up error and run npm run prove -- --retry`;
  });
}

/** Returns Markdown: the binaries with their SHA-256, and the table of results. */
export function reportText({ candidate, results }: ProofReport, guarantees: readonly Guarantee[]): string {
  const { commit, binary, jitBinary } = candidate;
  const binaries = tableOf(
    ["Tested as", "The file `etcd` in", "SHA-256"],
    [
      ["Binary", `\`${binary.archive}\``, `\`${binary.sha256}\``],
      ["JIT binary", `\`${jitBinary.archive}\``, `\`${jitBinary.sha256}\``],
    ],
  );

  const rows = guarantees.map((guarantee) => [
    `**${guarantee.title}.** ${guarantee.statement}`,
    `${guarantee.method}<br>\`${guarantee.command}\``,
    ...resultCells(guarantee, results[guarantee.command]),
  ]);
  const table = tableOf(["Guarantee", "Test", "Result", "Tested"], rows);
  return `These results belong to the following binaries, which were built from commit ${commit}.\n\n${binaries}\n${table}`;
}

function resultCells({ subject = "binary" }: Guarantee, result: Result | undefined): [string, string] {
  if (result === undefined) return ["**Not verified**", "Nothing"];

  const { summary, failures, date, commit } = result;
  const names = {
    binary: "Binary",
    "JIT binary": "JIT binary",
    source: `Source of ${commit}`,
    "patched source": `Patched source of ${commit}`,
  };
  const tested = `${names[subject]}, ${date}`;
  if (summary === null) return ["**Failed**", tested];

  return [failures > 0 ? `${summary}; **failed runs: ${failures}**` : summary, tested];
}

const pageHeading = "## Results of the latest candidate\n";

/** Replaces that section of docs/reference/reliability.md. @throws Error if the page lacks it. */
export function withReport(page: string, text: string): string {
  const start = page.indexOf(pageHeading);
  const end = page.indexOf("\n## ", start);
  if (start < 0 || end < 0) throw new Error(`the page has no section "${pageHeading.trim()}"`);

  return `${page.slice(0, start)}${pageHeading}\n${text}${page.slice(end)}`;
}

/** Returns the figures in a command's output, or null if it skipped a part or does not print them. */
export function summaryOf({ pattern, summary }: Guarantee, output: string): string | null {
  const found = pattern.exec(output);
  if (!found || /^ *[1-9]\d* skip(?:ped)?$/m.test(output)) return null;
  return summary.replaceAll(/\$(\d)/g, (_, group) => Number(found[Number(group)]).toLocaleString("en"));
}
