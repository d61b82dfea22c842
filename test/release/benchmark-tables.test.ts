import assert from "node:assert/strict";
import { it } from "node:test";
import { compare } from "../../bench/comparison.ts";
import { Results } from "../../bench/results.ts";

it("a benchmark table marks etcd's wins in both directions, but no printed ratio from 0.95 to 1.05", async () => {
  const values: Record<string, number> = { a: 94, b: 94.6, c: 105.4, d: 106 };
  const results = new Results("etcd");
  const subjects = (["etcd", "etclite"] as const).map((name) => ({ name, binary: "" }));
  await compare({ subjects, results, rounds: 1 }, [
    {
      title: "Table",
      settings: "",
      workloads: Object.keys(values),
      columns: [
        { field: "value", title: "time", unit: "ms" },
        { field: "value", title: "rate", unit: "1/s", isHigherBetter: true },
      ],
      measure: async ({ name }, workload) => ({ value: name === "etcd" ? 100 : values[workload]! }),
    },
  ]);

  const rows = results.markdown().match(/^\| [a-d] .*/gm)!;
  const ratios = rows.map((row) => row.match(/\S*\d\.\d\d\S*/g)!.join(" "));
  assert.deepEqual(ratios, ["0.94 **0.94**", "0.95 0.95", "1.05 1.05", "**1.06** 1.06"]);
});

it("a benchmark table omits the goals", () => {
  const results = new Results("etcd");
  results.add({ title: "start", unit: "ms", goal: { max: 150 } }, "etclite", 100);

  assert.doesNotMatch(results.markdown(), /goal|at most/);
  assert.match(results.goals().text, /at most 150 ms/);
});
