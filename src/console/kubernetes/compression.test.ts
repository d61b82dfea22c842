import assert from "node:assert/strict";
import { it } from "node:test";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import { crc32c } from "../../lib/crc32c.ts";
import { comparableText } from "../format-value.ts";
import { decompress } from "./compression.ts";
import { compressed, deployment } from "./testing/objects.ts";

it("opens the frames that Kubernetes writes, and leaves other values unchanged", async () => {
  assert.deepEqual(decompress(atob(compressed.deployment)), { content: atob(deployment.stored) });
  assert.deepEqual(decompress(atob(compressed.long)), { content: "a".repeat(100_000) });
  assert.deepEqual(decompress(atob(compressed.verbatim)), { content: '{"a":1}' });
  assert.equal(await comparableText(atob(compressed.deployment), true), deployment.yaml.trimEnd());
  for (const content of ["", "\0k8s", atob(deployment.stored)])
    assert.deepEqual(decompress(content), { content });
});

it("reports a frame that it cannot open, and returns its bytes", () => {
  const problemWith = (at: number, byte: number, hasValidChecksum: boolean) => {
    const frame = fromBinaryKey(atob(compressed.deployment)).with(at, byte);
    const checksum = crc32c(frame.subarray(9), crc32c(frame.subarray(0, 5)));
    if (hasValidChecksum) new DataView(frame.buffer).setUint32(5, checksum, true);
    const { content, problem = "" } = decompress(toBinaryKey(frame));
    assert.equal(content, toBinaryKey(frame));
    return problem;
  };
  assert.match(problemWith(100, 0, false), /checksum does not match/);
  assert.match(problemWith(4, 2, true), /unknown algorithm 2/);
  // Byte 10 is the high part of the length, and byte 11 has the type of the first DEFLATE block.
  for (const [at, byte] of [
    [10, 1],
    [10, 100],
    [11, 0xff],
  ] as const)
    assert.match(problemWith(at, byte, true), /declared length/);
});
