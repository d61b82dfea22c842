/**
 * Replaces one or two pages by earlier versions, zeros or garbage. A salvage that reports no loss must equal
 * the model. With ETCLITE_TEST_DAMAGES=Infinity, it tries every single fault.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { Prng } from "../../../../lib/testing/prng.ts";
import { trialsOf } from "../../../../lib/testing/share.ts";
import { BackendCorruptError } from "../../errors.ts";
import { MemoryBackend } from "../../memory/memory-backend.ts";
import { compareWith } from "../../testing/compare.ts";
import { type AgedStore, agedStore, endings, pageFaults, putStore } from "../../testing/stale-pages.ts";
import { Salvage } from "./salvage.ts";

const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);
/** For each store, which has about 850 faults. */
const trials = Number(process.env["ETCLITE_TEST_DAMAGES"] ?? trialsOf(60));
const root = mkdtempSync(join(tmpdir(), "etclite-salvage-sweep-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** Resolves with whether the salvage reports no loss. @throws AssertionError if that is wrong. */
async function isLossless(dir: string, { expected }: AgedStore): Promise<boolean> {
  const target = new MemoryBackend();
  const salvage = await Salvage.open(dir);
  const salvaged = await salvage
    .copyTo(target, { buckets: ["lease"], expendableBuckets: ["lease", "sqlite"] })
    .finally(() => salvage.close());

  const { placeholders, unidentified, incompleteBuckets, doubts, hasLostVersions } = salvaged;
  const lostKeys = placeholders.filter(
    ({ key, modRevision }) => target.latestMetadata(key)?.modRevision === modRevision,
  );
  if ([lostKeys, unidentified, incompleteBuckets, doubts].some(({ length }) => length > 0)) return false;

  if (!hasLostVersions) {
    compareWith(target, expected);
    return true;
  }

  const options = { atRevision: expected.revision, limit: 1e6, keysOnly: false };
  const rows = target.scan({ from: "", to: undefined }, options);
  assert.deepEqual(
    rows.map(({ key, modRevision }) => ({ key, modRevision })),
    expected.metadata,
  );
  return true;
}

for (const ending of endings) {
  it(`reports every loss after ${ending} (seed ${seed})`, { timeout: 600_000 }, async () => {
    const store = await agedStore(mkdtempSync(join(root, "store-")), seed, ending);
    const copy = join(root, "copy");
    putStore(copy, store);
    assert.ok(await isLossless(copy, store));

    const random = new Prng(seed);
    const faults = [...pageFaults(store, random)];
    for (const fault of faults.filter(() => random.chance(trials / faults.length))) {
      for (const applied of [[fault], [fault, faults[random.below(faults.length)]!]]) {
        putStore(copy, store, ...applied);
        await isLossless(copy, store).catch((error: Error) => {
          if (error instanceof BackendCorruptError) return;
          throw new Error(applied.map(({ name }) => name).join(" and "), { cause: error });
        });
      }
    }
  });
}
