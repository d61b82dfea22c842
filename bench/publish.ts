/**
 * Writes a run's results into the repository. `bun bench/publish.ts` updates the README and the chart
 * from the recorded run.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { join } from "node:path";
import { repository } from "../test/framework/paths.ts";
import { chartOf, type Recording } from "./chart.ts";
import { withHeadline } from "./headline.ts";

const recordingPath = "bench/recorded.json";
const chartPath = "docs/reference/performance.svg";
const pagePath = "docs/reference/benchmarks.md";
const resultsHeading = "## Results\n";
/** Starts the part of the page that no recording writes. */
const othersHeading = "## Other measurements\n";

const read = (path: string) => readFileSync(join(repository, path), "utf8");
const write = (path: string, text: string) => writeFileSync(join(repository, path), text);

/** Returns the end of a sentence that names this host. */
export function describeHost(): string {
  const host = `${cpus().length} cores (${cpus()[0]?.model ?? "unknown"})`;
  return `on ${host} that also generated the load`;
}

/** Returns a sentence that names the kind of build, from the output of `etclite --version`. */
export function describeBuild(version: string): string {
  return `${/^etclite Build: .*/m.exec(version)![0]}.`;
}

/** Saves the samples, and replaces the results on the page of benchmarks with `tables`. */
export function record(recording: Recording, tables: string): void {
  write(recordingPath, `${JSON.stringify(recording, null, 2)}\n`);

  const page = read(pagePath);
  const [introduction] = page.split(resultsHeading);
  const [, others = ""] = page.split(othersHeading);
  const results = `${resultsHeading}\n${recording.source.join("\n")}\n\n${tables}\n`;
  write(pagePath, `${introduction}${results}\n${othersHeading}${others}`);
}

/** Adds or replaces a section of the page of benchmarks. It precedes the results, so `record` keeps it. */
export function recordSection(title: string, text: string): void {
  const heading = `## ${title}\n`;
  const sections = read(pagePath)
    .split(/^(?=## )/m)
    .filter((section) => !section.startsWith(heading));
  const resultsAt = sections.findIndex((section) => section.startsWith(resultsHeading));
  write(pagePath, sections.toSpliced(resultsAt, 0, `${heading}\n${text}\n\n`).join(""));
}

/** Draws the chart of the performance page, and updates the README's figures. */
export function drawChart(): void {
  const recording: Recording = JSON.parse(read(recordingPath));
  write(chartPath, chartOf(recording));
  write("README.md", withHeadline(read("README.md"), recording));
}

if (import.meta.main) drawChart();
