import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { runOnSchedule } from "./schedule.ts";
import { tierVariants, type Variant } from "./variants.ts";

const variants = tierVariants();

/** Returns, for each start on a host with two cores, the variants that then run. The started one is last. */
async function startsOf(due: readonly Variant[]): Promise<Variant[][]> {
  const running = new Set<Variant>();
  const starts: Variant[][] = [];
  await runOnSchedule(due, 2, async (variant) => {
    running.add(variant);
    starts.push([...running]);
    await setImmediate();
    running.delete(variant);
  });
  return starts;
}

/** Returns the variants that run at any time beside the one whose name starts with `prefix`. */
async function neighboursOf(prefix: string): Promise<Variant[]> {
  const variant = variants.find(({ name }) => name.startsWith(prefix));
  assert.ok(variant, `no variant is named ${prefix}`);

  const shared = (await startsOf(variants)).filter((running) => running.includes(variant));
  return shared.flat().filter((other) => other !== variant);
}

it("runs each variant once, also when a resumed proof has only some left", async () => {
  const namesOf = (list: readonly Variant[]) => list.map(({ name }) => name).toSorted();

  for (const due of [variants, variants.filter((_, at) => at % 7 === 0)]) {
    const started = (await startsOf(due)).map((running) => running.at(-1)!);
    assert.deepEqual(namesOf(started), namesOf(due));
  }
});

it("runs nothing beside availability or etcd's robustness scenarios", async () => {
  assert.deepEqual(await neighboursOf("availability"), []);
  assert.deepEqual(await neighboursOf("conformance --etcd-robustness"), []);
});

it("runs only background variants beside clients", async () => {
  const others = (await neighboursOf("clients")).filter(({ schedule }) => schedule !== "background");
  assert.deepEqual(others, []);
});

it("runs up to two variants per core", async () => {
  const counts = (await startsOf(variants)).map((running) => running.length);
  assert.equal(Math.max(...counts), 4);
});
