import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { chartOf, type Recording } from "../../bench/chart.ts";
import { withHeadline } from "../../bench/headline.ts";
import { repository } from "../framework/paths.ts";

const read = (path: string) => readFileSync(join(repository, path), "utf8").replaceAll("\r\n", "\n");
const recording: Recording = JSON.parse(read("bench/recorded.json"));

it("has the figures of the recorded benchmarks in the README", () => {
  const readme = read("README.md");
  const expected = withHeadline(readme, recording);
  assert.ok(readme === expected, "run bun bench/publish.ts");
});

it("has a line that etcd wins in the README's table", () => {
  assert.match(read("README.md"), /^\| [^|]+ \| \*\*[^|]+\*\* \| [^*|]+ \|$/m);
});

it("updates the README's range and its winners from another recording", () => {
  const swapped = recording.metrics.map((metric) => ({ ...metric, ours: metric.etcd!, etcd: metric.ours }));
  const [before, after] = [recording.metrics, swapped].map((metrics) =>
    withHeadline(read("README.md"), { ...recording, metrics }),
  );

  const rangeIn = (readme: string) => /hashes cost \[[\d.]+ to [\d.]+/.exec(readme)![0];
  assert.notEqual(rangeIn(after!), rangeIn(before!));
  const isEtcliteBold = (readme: string) => /^\| Memory \(RSS\).*\*\* \|$/m.test(readme);
  assert.notEqual(isEtcliteBold(after!), isEtcliteBold(before!));
});

it("updates the README's figure for the JIT build from a recording that has one", () => {
  const jit = {
    title: "JIT build under Kubernetes: three members with TLS, geometric mean, server CPU",
    unit: "ms",
    ours: { median: 723, figures: [] },
    etcd: { median: 100, figures: [] },
  };
  const metrics = [jit, ...recording.metrics];
  const readme = withHeadline(read("README.md"), { ...recording, metrics });
  assert.match(readme, /7\.2 times etcd's CPU time\]/);
});

it("marks neither server in the README as the winner of a tie", () => {
  for (const median of [95, 105]) {
    const tie = { ours: { median, figures: [] }, etcd: { median: 100, figures: [] } };
    const metrics = recording.metrics.map((metric) => ({ ...metric, ...tie }));
    assert.match(withHeadline(read("README.md"), { ...recording, metrics }), /^\| Memory \(RSS\)[^*\n]*$/m);
  }
});

it("has the recorded benchmarks in the chart and on their page", () => {
  assert.ok(read("docs/reference/performance.svg") === chartOf(recording), "run bun bench/publish.ts");
  const hasSource = read("docs/reference/benchmarks.md").includes(recording.source.join("\n"));
  assert.ok(hasSource, "the page of benchmarks is from another recording");
});
