/** A member does not stop for a repair because of the value that the check names, so that must be lost. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { Prng } from "../../../../lib/testing/prng.ts";
import { trialsOf } from "../../../../lib/testing/share.ts";
import { BackendCorruptError, type VersionId } from "../../errors.ts";
import {
  type AgedStore,
  agedStore,
  flippedBit,
  type PageFault,
  pageFaults,
  pageSize,
  putStore,
} from "../../testing/stale-pages.ts";
import { fileName } from "../format/schema.ts";
import { checkOnce } from "./check.ts";
import { Salvage } from "./salvage.ts";

const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);
const trials = Math.min(10_000, Number(process.env["ETCLITE_TEST_DAMAGES"] ?? trialsOf(40)));
const options = { timeout: 600_000 };
const root = mkdtempSync(join(tmpdir(), "etclite-lost-values-"));
const copy = join(root, "copy");
after(() => rmSync(root, { recursive: true, force: true }));

const logLeafType = 13;

/** The revisions of the versions that a salvage copies without a value. Undefined if it has no result. */
async function revisionsWithoutValue(): Promise<number[] | undefined> {
  let salvage: Salvage | undefined;
  try {
    salvage = await Salvage.open(copy);
    const target = { write: async () => {} };
    const { placeholders } = await salvage.copyTo(target, { buckets: [], expendableBuckets: [] });
    return placeholders.map(({ modRevision }) => modRevision);
  } catch (error) {
    if (error instanceof BackendCorruptError) return undefined;
    throw error;
  } finally {
    salvage?.close();
  }
}

/** Returns what the check names, and asserts that a salvage cannot read it. */
async function oldestLostAfter(store: AgedStore, fault: PageFault): Promise<VersionId | undefined> {
  putStore(copy, store, fault);
  const { result } = await checkOnce(copy);
  const lost = result.kind === "unreadable" ? result.oldestLost : undefined;
  if (lost === undefined) return undefined;

  const revisions = await revisionsWithoutValue();
  assert.ok(revisions?.includes(lost.modRevision) ?? true, `${fault.name}: revision ${lost.modRevision}`);
  return lost;
}

describe(`the oldest lost value (seed ${seed})`, () => {
  let built: Promise<AgedStore> | undefined;
  const prepare = async () => {
    built ??= agedStore(mkdtempSync(join(root, "store-")), seed, "a compaction");
    const store = await built;
    const random = new Prng(seed);
    const zeroed = [...pageFaults(store, random)].filter(({ kind }) => kind === "zeros");
    const database = store.files.get(fileName)!;
    const isLogLeaf = ({ file, offset }: PageFault) => file === fileName && database[offset] === logLeafType;
    return { store, random, database, zeroed, logLeaves: zeroed.filter(isLogLeaf) };
  };

  async function countNamed(store: AgedStore, faults: readonly PageFault[]): Promise<number> {
    let count = 0;
    for (const fault of faults) {
      if (await oldestLostAfter(store, fault)) count++;
    }
    return count;
  }

  it("is named for a zeroed page of the history", options, async () => {
    const { store, logLeaves } = await prepare();
    assert.ok((await countNamed(store, logLeaves.slice(-trials))) > 0);
  });

  it("is named for a torn page of the history", options, async () => {
    const { store, logLeaves } = await prepare();
    const half = pageSize / 2;
    const torn = logLeaves.map((leaf) => ({
      ...leaf,
      offset: leaf.offset + half,
      bytes: Buffer.alloc(half),
    }));
    assert.ok((await countNamed(store, torn.slice(-trials))) > 0);
  });

  it("is named for a zeroed block of the value file", options, async () => {
    const { store, zeroed } = await prepare();
    const blocks = zeroed.filter(({ file }) => file !== fileName);
    assert.ok((await countNamed(store, blocks.slice(-trials))) > 0);
  });

  it("is in no malformed page whose rows SQLite can read", options, async () => {
    const { store, database, logLeaves } = await prepare();
    // These bytes of a page's header describe its free space.
    const flips = logLeaves.slice(-trials / 4).flatMap((leaf) =>
      [2, 5, 6, 7].map((at) => {
        const offset = leaf.offset + at;
        return { ...leaf, name: `byte ${offset}`, offset, bytes: Buffer.of(database[offset]! ^ 1) };
      }),
    );
    await countNamed(store, flips);
  });

  it("is lost for a salvage after any flipped bit", options, async () => {
    const { store, random } = await prepare();
    const flips = Array.from({ length: trials }, () => flippedBit(store, random));
    await countNamed(store, flips);
  });
});
