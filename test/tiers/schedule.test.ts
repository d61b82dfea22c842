import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { phaseOf, phases, runOnSchedule } from "./schedule.ts";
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

it("gives the background variants one core beside those that run alone, and all cores after them", async () => {
  const [alone] = variants.filter(({ schedule }) => schedule === "alone");
  const background = variants.filter(({ schedule }) => schedule === "background");
  const starts = await startsOf([alone!, ...background]);

  const beside = starts.filter((running) => running.includes(alone!));
  const after = starts.filter((running) => !running.includes(alone!));
  assert.equal(Math.max(...beside.map((running) => running.length)), 2);
  assert.equal(Math.max(...after.map((running) => running.length)), 2);
});

it("runs one phase at a time, in order", async () => {
  const order = (await startsOf(variants)).flat().map(phaseOf);
  assert.deepEqual(
    order.filter((phase, at) => phase !== order[at - 1]),
    phases,
  );
});

it("runs up to two variants per core", async () => {
  const counts = (await startsOf(variants)).map((running) => running.length);
  assert.equal(Math.max(...counts), 4);
});
