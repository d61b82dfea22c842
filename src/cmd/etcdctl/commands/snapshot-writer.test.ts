import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { it } from "node:test";
import { Prng } from "../../../lib/testing/prng.ts";
import { SnapshotWriter } from "./snapshot-writer.ts";

const MiB = 1024 * 1024;

function snapshotOf(bytes: number): Buffer {
  const data = Buffer.alloc(bytes, "seventeen bytes..");
  return Buffer.concat([data, createHash("sha256").update(data).digest()]);
}

/** Returns the file that results from `snapshot` in pieces of random sizes. */
async function save(snapshot: Buffer, seed: number): Promise<Buffer> {
  const random = new Prng(seed);
  const written: Buffer[] = [];
  const writer = new SnapshotWriter({
    writeFile: async (data) => void written.push(Buffer.from(data as Buffer)),
  });
  for (let at = 0; at < snapshot.length;) {
    const end = at + random.below(random.pick([40, 70_000, 3 * MiB]));
    await writer.add(snapshot.subarray(at, end));
    at = end;
  }
  await writer.finish();
  return Buffer.concat(written);
}

for (const [seed, bytes] of [0, 512, MiB - 512, MiB, MiB + 512, 2 * MiB].entries()) {
  it(`writes a snapshot of ${bytes} bytes, however it is split (seed ${seed})`, async () => {
    const snapshot = snapshotOf(bytes);
    assert.ok((await save(snapshot, seed)).equals(snapshot));
  });
}

it("rejects a snapshot that is cut short or changed", async () => {
  const snapshot = snapshotOf(MiB + 512);
  await assert.rejects(save(snapshot.subarray(0, -32), 1), {
    message: "sha256 checksum not found [bytes: 1049088]",
  });

  snapshot[5]!++;
  await assert.rejects(save(snapshot, 1), /expected sha256 \[.*\], got \[/);
});
