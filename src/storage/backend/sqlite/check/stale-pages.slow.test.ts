/**
 * Replaces one page at a time by an earlier version of itself, by zeros or by garbage. `checkOnce` must
 * report whatever the reference reports, and whatever changes a response. With
 * ETCLITE_TEST_DAMAGES=Infinity, it tries every fault.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { Prng } from "../../../../lib/testing/prng.ts";
import { trialsOf } from "../../../../lib/testing/share.ts";
import { referenceCheck } from "../../testing/reference-check.ts";
import { agedStore, changedResponse, endings, pageFaults, putStore } from "../../testing/stale-pages.ts";
import { checkOnce } from "./check.ts";

const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);
/** For each store, which has about 850 faults. */
const trials = Number(process.env["ETCLITE_TEST_DAMAGES"] ?? trialsOf(120));
const root = mkdtempSync(join(tmpdir(), "etclite-stale-"));
after(() => rmSync(root, { recursive: true, force: true }));

for (const ending of endings) {
  it(`reports a replaced page after ${ending} (seed ${seed})`, { timeout: 600_000 }, async () => {
    const store = await agedStore(mkdtempSync(join(root, "store-")), seed, ending);
    const copy = join(root, "copy");
    putStore(copy, store);
    const { result, ...intact } = await checkOnce(copy);
    assert.deepEqual(result, { kind: "intact" });
    assert.deepEqual(intact, await referenceCheck(copy));
    assert.equal(await changedResponse(copy, store), undefined);

    const random = new Prng(seed);
    const faults = [...pageFaults(store, random)];
    let reportedStalePages = 0;
    for (const fault of faults.filter(() => random.chance(trials / faults.length))) {
      putStore(copy, store, fault);
      const { problems, hasOnlyCorruptRows } = await checkOnce(copy);
      if (problems.length === 0) {
        assert.deepEqual((await referenceCheck(copy)).problems, [], fault.name);
        assert.equal(await changedResponse(copy, store), undefined, fault.name);
        continue;
      }

      if (fault.kind === "stale") reportedStalePages++;
      // A start accepts a copy whose only problems are corrupt rows.
      if (hasOnlyCorruptRows) assert.ok((await referenceCheck(copy)).hasOnlyCorruptRows, fault.name);
    }
    assert.ok(reportedStalePages > 0, "no stale page was tried");
  });
}
