import assert from "node:assert/strict";
import { it } from "node:test";
import { chartOf } from "../../bench/chart.ts";

const metric = (title: string, ours: number) => ({
  title,
  unit: "ms",
  ours: { median: ours, figures: [ours] },
  etcd: { median: 100, figures: [100] },
});
const metrics = [
  metric("leader SIGKILL, time to the next write, median", 25),
  ...["Kubernetes control plane", "Fresh servers", "Warm servers"].flatMap((table) =>
    ["server CPU", "mean latency", "anonymous memory", "throughput", "peak RSS"].flatMap((column) =>
      Object.entries({ low: 50, high: 800, "geometric mean": 200 }).map(([row, value]) =>
        metric(`${table}: three members, ${row}, ${column}`, value),
      ),
    ),
  ),
];

it("the benchmark chart names etcd's wins by the direction of each metric", () => {
  const text = chartOf({ source: [], metrics }).replaceAll(/(?:<[^>]*>\s*)+/g, " ");
  const bars = "is better etclite 2.00× etcd 1.00× etcd wins 1 of 2 workloads, by up to";
  assert.ok(text.includes(`CPU time ↓ lower ${bars} 8.00× (high)`), text);
  assert.ok(text.includes(`throughput ↑ higher ${bars} 2.00× (low)`), text);
  assert.ok(text.includes("etclite 25 ms etcd 100 ms Memory"), text);
});

it("the benchmark chart names no winner of a tie", () => {
  for (const value of [95, 105]) {
    const tied = metrics.map(({ title }) => metric(title, value));
    assert.doesNotMatch(chartOf({ source: [], metrics: tied }), /wins/);
  }
});

it("the benchmark chart omits no metric", () => {
  assert.throws(() => chartOf({ source: [], metrics: metrics.slice(1) }), /no comparison for "Failover/);
});
