import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { Prng } from "../../../lib/testing/prng.ts";
import { randomSeed } from "../../../lib/testing/random-seed.ts";
import { auditLinesAt } from "./by-revision.ts";
import { currentLines } from "./segments.ts";

describe("audit log lookup", () => {
  let dir: string;
  before(() => {
    dir = mkdtempSync(join(tmpdir(), "etclite-audit-"));
  });
  after(() => rmSync(dir, { recursive: true }));

  it("finds records by revision across files, among denials and long lines", async () => {
    const seed = randomSeed();
    const random = new Prng(seed);
    const path = join(dir, "audit.log");
    const older = ["audit-2026-01-01T00-00-00.000.log", "audit-2026-01-02T00-00-00.000.log"];
    const byRevision = new Map<number, string>();
    let revision = 1;
    const randomLine = (i: number): string => {
      const kind = random.below(20);
      if (kind === 0) return '{"time":"t","address":"a","refused":"no"}';
      if (kind === 1) return `{"request":{"revision":"5"},"revision":${revision}}`;

      // The skipped revisions are logged by other members.
      revision += 1 + random.below(3);
      const key = kind === 2 ? "ü".repeat(random.below(40_000)) : `k"${i}`;
      const line = `{"time":"t","changes":[{"put":${JSON.stringify(key)}}],"revision":${revision}}`;
      byRevision.set(revision, line);
      return line;
    };
    for (const name of [...older, "audit.log"]) {
      const lines = Array.from({ length: 4_000 }, (_, i) => randomLine(i));
      writeFileSync(join(dir, name), `${lines.join("\n")}\n`);
    }

    const requested = [
      1,
      2,
      revision,
      revision + 1,
      ...Array.from({ length: 150 }, () => random.below(revision)),
    ];
    const found = currentLines([await auditLinesAt(path, requested)]);
    const wanted = [...new Set(requested)].flatMap((each) => byRevision.get(each) ?? []);
    assert.deepEqual(found.toSorted(), wanted.toSorted(), `seed ${seed}`);
  });

  it("finds nothing in an empty log", async () => {
    writeFileSync(join(dir, "empty.log"), "");
    assert.deepEqual(await auditLinesAt(join(dir, "empty.log"), [1, 2]), []);
    await assert.rejects(auditLinesAt(join(dir, "none.log"), [1]), /ENOENT/);
  });
});
