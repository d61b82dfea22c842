import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { Prng } from "../../lib/testing/prng.ts";
import { randomSeed } from "../../lib/testing/random-seed.ts";
import { NewFile } from "./new-file.ts";

const seed = randomSeed();

describe(`NewFile (SEED=${seed})`, () => {
  const random = new Prng(seed);
  // Also test next to the sources, because the temporary directory is often a tmpfs without direct I/O.
  const dirs = [tmpdir(), import.meta.dirname];
  let testDirs: string[] = [];
  before(() => {
    testDirs = dirs.map((dir) => mkdtempSync(join(dir, ".new-file-")));
  });
  after(() => {
    for (const dir of testDirs) rmSync(dir, { recursive: true, force: true });
  });

  const lengths = [0, 1, 4096, 300_000, 1 << 20, (1 << 20) + 1, 3 * (1 << 20) + 4096 + 7];
  for (const length of lengths) {
    it(`writes ${length} bytes in random chunks`, async () => {
      const bytes = new Uint8Array(length).map((_, at) => at * 31 + (at >> 12));
      for (const dir of testDirs) {
        const path = join(dir, String(length));
        const file = await NewFile.create(path, length);
        for (let at = 0; at < length;) {
          const end = at + 1 + random.below(random.pick([10_000, 2_000_000]));
          await file.add(bytes.subarray(at, end));
          at = end;
        }
        await file.finish();
        await file.close();
        assert.ok(Buffer.from(bytes).equals(readFileSync(path)), path);
      }
    });
  }
});
