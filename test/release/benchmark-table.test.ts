import assert from "node:assert/strict";
import { it } from "node:test";
import { compare } from "../../bench/comparison.ts";
import { Results } from "../../bench/results.ts";

/** Returns the ratios that the table prints in bold, where etcd measures 100 in every workload. */
async function boldRatios(values: readonly number[], isHigherBetter: boolean) {
  const results = new Results("etcd");
  const subjects = [
    { name: "etcd", binary: "" },
    { name: "etclite", binary: "" },
  ] as const;

  await compare({ subjects, results, rounds: 1 }, [
    {
      title: "Workloads",
      settings: "",
      workloads: values.map(String),
      columns: [{ field: "value", title: "value", unit: "ms", isHigherBetter }],
      measure: async ({ name }, workload) => ({ value: name === "etcd" ? 100 : Number(workload) }),
    },
  ]);
  return results.markdown().match(/(?<=\*\*)[\d.]+(?=\*\*)/g);
}

it("a benchmark table marks etcd's wins by the direction of the metric, and no tie", async () => {
  const values = [50, 95, 105, 200];
  assert.deepEqual(await boldRatios(values, false), ["2.00"]);
  assert.deepEqual(await boldRatios(values, true), ["0.50"]);
});
