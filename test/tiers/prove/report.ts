/**
 * The report of `npm run prove`. It is stored beside the candidate's archives, and is valid only for the
 * binaries that it names.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { Counts } from "../../framework/counts.ts";
import { tableOf } from "../../framework/markdown-table.ts";
import { type Phase, phaseOf, phases } from "../schedule.ts";
import type { Variant } from "../variants.ts";
import type { Candidate } from "./candidate.ts";

/** The last run of a variant. */
export interface Result {
  /** The suite's exit status. 0 means that it has passed. */
  readonly status: number;
  /** The suite's checks. A random search may print no counts. */
  readonly counts?: Counts | undefined;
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
  /** By the variant's name, so that a variant with changed options has no result. */
  readonly results: Record<string, Result>;
  /** The wall-clock time of each phase, over all runs of `npm run prove`, each up to its last result. */
  readonly phaseSeconds: Partial<Record<Phase, number>>;
}

const dataName = "PROOF.json";
const textName = "PROOF.md";
const slowestCount = 10;

/** Returns a report without results unless the one in `dir` is for exactly these binaries. */
export function readReport(dir: string, candidate: Candidate): ProofReport {
  const file = join(dir, dataName);
  const stored: ProofReport | undefined = existsSync(file)
    ? JSON.parse(readFileSync(file, "utf8"))
    : undefined;
  return isDeepStrictEqual(stored?.candidate, candidate)
    ? stored!
    : { candidate, results: {}, phaseSeconds: {} };
}

export function writeReport(dir: string, report: ProofReport, variants: readonly Variant[]): void {
  writeFileSync(join(dir, dataName), `${JSON.stringify(report, null, 2)}\n`);
  writeFileSync(join(dir, textName), `# Test results\n\n${reportText(report, variants)}`);
}

/** Returns a message for each variant that prevents a release. */
export function releaseBlockers({ results }: ProofReport, variants: readonly Variant[]): string[] {
  return variants.flatMap(({ name }) => {
    const result = results[name];
    if (result === undefined) return `${name}: no result for these binaries; run npm run prove`;
    if (result.status === 0) return [];

    return `${name}: failed; fix a violation and build a new candidate, or correct a set-up error and run npm run prove -- --retry`;
  });
}

/** Returns Markdown: the binaries with their SHA-256, the table of results, and the durations. */
export function reportText(report: ProofReport, variants: readonly Variant[]): string {
  const { candidate, results } = report;
  const { commit, binary, jitBinary } = candidate;
  const binaries = tableOf(
    ["Tested as", "The file `etcd` in", "SHA-256"],
    [
      ["binary", `\`${binary.archive}\``, `\`${binary.sha256}\``],
      ["JIT binary", `\`${jitBinary.archive}\``, `\`${jitBinary.sha256}\``],
    ],
  );

  const rows = variants.map(({ tier, name, subject }) => [
    tier,
    nameCell(name),
    subject,
    ...resultCells(results[name]),
  ]);
  const table = tableOf(["Tier", "Suite", "Subject", "Result", "Run"], rows);
  const introduction = `These results belong to the following binaries, which were built from commit ${commit}.`;
  return `${introduction}\n\n${binaries}\n${table}\n${durationsText(report, variants)}`;
}

/** Returns Markdown: the duration of the proof, of each phase, and of the slowest variants. */
export function durationsText({ results, phaseSeconds }: ProofReport, variants: readonly Variant[]): string {
  const secondsOf = ({ name }: Variant) => results[name]!.seconds;
  const finished = variants.filter(({ name }) => results[name] !== undefined);

  const phaseRows = phases.map((phase) => {
    const own = finished.filter((variant) => phaseOf(variant) === phase);
    const summed = sumOf(own.map(secondsOf));
    return [phase, String(own.length), minutesCell(phaseSeconds[phase] ?? 0), minutesCell(summed)];
  });
  const phaseTable = tableOf(["Phase", "Variants", "Elapsed", "Sum of the variants"], phaseRows);

  const slowest = finished.toSorted((a, b) => secondsOf(b) - secondsOf(a)).slice(0, slowestCount);
  const slowestRows = slowest.map((variant) => [
    nameCell(variant.name),
    variant.schedule ?? "shared",
    minutesCell(secondsOf(variant)),
  ]);
  const slowestTable = tableOf(["Slowest variants", "Schedule", "Duration"], slowestRows);

  const minutes = Math.ceil(sumOf(Object.values(phaseSeconds)) / 60);
  return `The suites ran for ${minutes} minutes, several at a time.\n\n${phaseTable}\n${slowestTable}`;
}

const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, number) => sum + number, 0);

const minutesCell = (seconds: number): string => `${(seconds / 60).toFixed(1)} min`;

const nameCell = (name: string): string => `\`${name.replaceAll("|", "\\|")}\``;

function resultCells(result: Result | undefined): [string, string] {
  if (result === undefined) return ["**Not verified**", "None"];

  const { status, counts, failures, date, commit, seconds } = result;
  const run = `${date}, ${seconds} s, with the source of ${commit}`;
  if (status !== 0) return [`**Failed** with exit status ${status}`, run];

  const parts = [counts === undefined ? "Passed" : `Passed checks: ${counts.passed}`];
  if (counts !== undefined && counts.skipped > 0) parts.push(`skipped: ${counts.skipped}`);
  if (failures > 0) parts.push(`**failed runs: ${failures}**`);
  return [parts.join("; "), run];
}
