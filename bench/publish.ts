/** Writes a run's results into the repository. `bun bench/publish.ts` redraws the chart from the recorded run. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../test/framework/paths.ts";
import { chartOf, type Recording } from "./chart.ts";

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

/** Draws the chart, and makes it the first paragraph of the README's section on performance. */
export function drawChart(): void {
  write(chartPath, chartOf(JSON.parse(read(recordingPath))));
  const image = `![Benchmarks of etclite and etcd](${chartPath})\n`;
  write("README.md", read("README.md").replace(/(?<=^## Performance\n\n)(?:.+\n)+/m, image));
}

if (import.meta.main) drawChart();
