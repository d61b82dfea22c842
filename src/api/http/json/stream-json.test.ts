import assert from "node:assert/strict";
import { it } from "node:test";
import { streamJson } from "./stream-json.ts";

/**
 * Converts a message for each of 100 streams at once. Resolves to the number of conversions, in total and at
 * one time.
 */
async function fanOut(formatOf: (at: number) => string, textOf: (at: number) => string) {
  const counts = { total: 0, concurrent: 0 };
  let running = 0;
  const convert = async (_: unknown, at: number) => {
    const message = [Buffer.from(textOf(at)), Buffer.alloc(40_000, "abc")];
    const output = [Buffer.from(formatOf(at)), ...message];
    const { parts } = await streamJson(formatOf(at), message, function* () {
      counts.total++;
      counts.concurrent = Math.max(counts.concurrent, ++running);
      yield* output;
      running--;
    });
    assert.ok(Buffer.concat([...parts]).equals(Buffer.concat(output)));
  };
  await Promise.all(Array.from({ length: 100 }, convert));
  return counts;
}

it("converts equal stream messages once per format", async () => {
  assert.equal(
    (
      await fanOut(
        (at) => `format ${at % 2}`,
        () => "same",
      )
    ).total,
    2,
  );
});

it("converts few different stream messages at a time", async () => {
  assert.deepEqual(await fanOut(() => "format", String), { total: 100, concurrent: 4 });
});
