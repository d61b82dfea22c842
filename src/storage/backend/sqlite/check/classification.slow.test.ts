/**
 * Derives the result of a check from faults and responses: a store that can respond wrongly without an error
 * is inconsistent, and one whose faults every read detects is not. ETCLITE_TEST_DAMAGES sets the number of
 * trials.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { Prng } from "../../../../lib/testing/prng.ts";
import { trialsOf } from "../../../../lib/testing/share.ts";
import {
  type AgedStore,
  agedStore,
  endings,
  flippedBit,
  type PageFault,
  pageFaults,
  putStore,
  wrongResponse,
} from "../../testing/stale-pages.ts";
import { fileName } from "../format/schema.ts";
import { checkOnce } from "./check.ts";

const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);
/** For each test. */
const trials = Math.min(10_000, Number(process.env["ETCLITE_TEST_DAMAGES"] ?? trialsOf(25)));
const options = { timeout: 600_000 };
const root = mkdtempSync(join(tmpdir(), "etclite-classes-"));
const copy = join(root, "copy");
after(() => rmSync(root, { recursive: true, force: true }));

const namesOf = (faults: readonly PageFault[]) => faults.map(({ name }) => name).join(", and ");

/** A read verifies each large value, so it also detects a stale block of the value file. */
const isStalePage = ({ kind, file }: PageFault) => kind === "stale" && file === fileName;

/** Returns whether the store is inconsistent, and otherwise asserts that no response is wrong. */
async function isRejected(store: AgedStore, faults: readonly PageFault[]): Promise<boolean> {
  putStore(copy, store, ...faults);
  const { result } = await checkOnce(copy);
  assert.notEqual(result.kind, "not run", namesOf(faults));
  if (result.kind === "inconsistent") return true;

  assert.equal(await wrongResponse(copy, store), undefined, namesOf(faults));
  return false;
}

for (const ending of endings) {
  describe(`the result of a check after ${ending} (seed ${seed})`, () => {
    let built: Promise<AgedStore> | undefined;
    const prepare = async () => {
      built ??= agedStore(mkdtempSync(join(root, "store-")), seed, ending);
      const store = await built;
      const random = new Prng(seed);
      const faults = [...pageFaults(store, random)];
      const pickFrom = (some: readonly PageFault[]) => () => some[random.below(some.length)]!;
      return {
        store,
        stale: pickFrom(faults.filter(isStalePage)),
        detectable: pickFrom(faults.filter((fault) => !isStalePage(fault))),
        flip: () => flippedBit(store, random),
      };
    };

    it("is never inconsistent for zeros, garbage or stale blocks of the value file", options, async () => {
      const { store, detectable } = await prepare();
      for (let trial = 0; trial < trials; trial++) {
        const faults = Array.from({ length: 1 + (trial % 3) }, detectable);
        assert.equal(await isRejected(store, faults), false, namesOf(faults));
      }
    });

    it("is inconsistent for a flipped bit only if a response or a page is at risk", options, async () => {
      const { store, flip } = await prepare();
      for (let trial = 0; trial < trials; trial++) {
        const fault = flip();
        if (!(await isRejected(store, [fault]))) continue;

        const { result } = await checkOnce(copy);
        const isPageMisused = result.kind === "inconsistent" && result.problem.startsWith("sqlite: ");
        if (!isPageMisused) assert.notEqual(await wrongResponse(copy, store), undefined, fault.name);
      }
    });

    it("is inconsistent if a stale page changes a response, also beside another fault", options, async () => {
      const { store, stale, detectable, flip } = await prepare();
      let rejected = 0;
      for (let trial = 0; trial < trials; trial++) {
        for (const faults of [[stale()], [stale(), detectable()], [stale(), flip()]]) {
          if (await isRejected(store, faults)) rejected++;
        }
      }
      assert.ok(rejected > 0, "no stale page was tried");
    });
  });
}
