import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { serialize } from "node:v8";
import { scratchDir } from "../../../test/framework/scratch.ts";
import { encode } from "../../codec/messages.ts";
import { readSeed } from "./seed.ts";

function fileWith(keys) {
  const path = join(scratchDir("seed"), "keys.json");
  writeFileSync(path, JSON.stringify(keys, undefined, 8));
  return path;
}

const numbered = (prefix, count, valueAt) =>
  Array.from({ length: count }, (_, at) => ({ key: `${prefix}${at}`, value: valueAt(at) }));

describe("the batches of a seed", () => {
  it("have the puts of each file in order, within their limits", async () => {
    const small = numbered("/é/", 1_100, (at) => "v".repeat(at % 200));
    const large = numbered("/large/", 3, () => "x".repeat(600_000));
    const files = [fileWith(small), fileWith(large)];
    const { batches } = await readSeed(files);

    assert.deepEqual(
      batches.map(({ file, ends }) => [files.indexOf(file), ends.length]),
      [
        [0, 500],
        [0, 500],
        [0, 100],
        [1, 2],
        [1, 1],
      ],
    );
    assert.deepEqual(
      batches.flatMap(({ bytes, ends }) => ends.map((end, at) => bytes.slice(ends[at - 1] ?? 0, end))),
      [...small, ...large].map(({ key, value }) =>
        encode("PutRequest", { key: Buffer.from(key), value: Buffer.from(value) }),
      ),
    );
  });

  it("keep little more than the keys and values, and not the text of the file", async () => {
    const seed = await readSeed(fileWith(numbered("/key/", 1_000, () => "v".repeat(100))));
    const reachableBytes = serialize(seed).length;
    assert.ok(reachableBytes < 1_000 * 130, `${reachableBytes} bytes`);
  });
});
