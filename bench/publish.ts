/**
 * Writes a run's results into the repository. `bun bench/publish.ts` updates the README from the recorded
 * run.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../test/framework/paths.ts";
import { chartOf, type Recording } from "./chart.ts";
import { withHeadline } from "./headline.ts";

const recordingPath = "bench/recorded.json";
const chartPath = "docs/reference/performance.svg";

const read = (path: string) => readFileSync(join(repository, path), "utf8");
const write = (path: string, text: string) => writeFileSync(join(repository, path), text);

/** Saves the samples, and replaces the results on the performance page with `tables`. */
export function record(recording: Recording, tables: string): void {
  write(recordingPath, `${JSON.stringify(recording, null, 2)}\n`);
  const [page, heading] = ["docs/reference/performance.md", "## Results\n"];
  const [introduction] = read(page).split(heading);
  write(page, `${introduction}${heading}\n${recording.source.join("\n")}\n\n${tables}\n`);
}

/** Draws the README's chart, and updates its figures. */
export function drawChart(): void {
  const recording: Recording = JSON.parse(read(recordingPath));
  write(chartPath, chartOf(recording));
  write("README.md", withHeadline(read("README.md"), recording));
}

if (import.meta.main) drawChart();
