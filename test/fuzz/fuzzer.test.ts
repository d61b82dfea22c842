import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Random } from "../framework/random.ts";
import { BlockCoverage } from "./block-coverage.ts";
import { Fuzzer } from "./fuzzer.ts";
import { hostSlowdown } from "./host-speed.ts";
import { Mutator } from "./mutator.ts";

describe("the fuzzer", () => {
  it("finds an injected bug through coverage guidance and minimizes the input", async () => {
    const coverage = await BlockCoverage.start((url) => url.endsWith("/fuzz/buggy-target.ts"));
    const { buggyTarget } = await import("./buggy-target.ts");
    const seed = 1;
    const fuzzer = new Fuzzer({ target: buggyTarget, coverage, random: new Random(seed) });
    const end = fuzzer.seconds + 60;
    await fuzzer.run(() => fuzzer.failures.size > 0 || fuzzer.seconds > end);
    coverage.stop();
    const [failure] = fuzzer.failures.values();
    assert.ok(failure, `not found in ${fuzzer.executions} runs from seed ${seed}`);
    assert.equal(failure.error.name, "TypeError");
    assert.deepEqual([...failure.input.subarray(0, 2)], [...Buffer.from("KV")]);
    assert.equal(failure.input.length, 3);
    assert.ok(fuzzer.corpusSize >= 3, "intermediate inputs were not added to the corpus");
  });

  it("leaves a seed intact when it mutates it, even a Buffer", () => {
    const seed = Buffer.from("name: a\n");
    const mutator = new Mutator(new Random(1), [], 100);
    for (let count = 0; count < 100; count++) mutator.mutate(seed, seed);
    assert.equal(seed.toString(), "name: a\n");
  });

  it("reports an input that is reproducibly slow", async () => {
    const coverage = await BlockCoverage.start(() => false);
    const run = (input: Uint8Array) => {
      // This work takes longer on a slow host, as that of a real input does.
      if (input.length > 0) hostSlowdown();
    };
    const target = { seeds: [new Uint8Array(1)], slowMs: 1, run };
    const fuzzer = new Fuzzer({ target, coverage, random: new Random(1) });
    await fuzzer.run(() => true);
    coverage.stop();
    assert.match([...fuzzer.failures.values()][0]!.error.message, /^took \d+ ms$/);
  });

  it("reports a leak even though no single input allocates much", async () => {
    const coverage = await BlockCoverage.start(() => false);
    const leaked: Uint8Array[] = [];
    const target = {
      seeds: [new Uint8Array(1)],
      inputBytesMax: 1,
      run: () => void leaked.push(Buffer.alloc(65_536, 1)),
    };
    const memoryBytesMax = process.memoryUsage.rss() + 2 ** 24;
    const fuzzer = new Fuzzer({ target, coverage, random: new Random(1), memoryBytesMax });
    await fuzzer.run(() => leaked.length * 65_536 > 2 * memoryBytesMax);
    coverage.stop();
    assert.ok(fuzzer.failures.has("Error: has grown to 0 MiB of memory"), [...fuzzer.failures.keys()].join());
  });
});
