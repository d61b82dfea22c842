import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { Revision } from "../../../lib/ids.ts";
import { finish, finishAsync } from "../../../lib/steps.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import { openLocally } from "../../../storage/backend/testing/local-client.ts";
import { MvccStore } from "../store.ts";
import { deleteRequest, indexes, putRequest, term } from "../testing/requests.ts";
import { HashSpans } from "./hash-spans.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-hash-spans-"));
after(() => rmSync(root, { recursive: true, force: true }));

async function openStore() {
  const backend = await openLocally(mkdtempSync(join(root, "store-")));
  const store = new MvccStore({ backend, leases: { has: () => true } });
  const next = indexes();
  return {
    backend,
    store,
    put: (key: string, value: string) => store.applyPut(putRequest(key, value), next(), term),
    remove: (key: string, end: string) =>
      finish(store.applyDeleteRange(deleteRequest(key, end), next(), term)),
    /** Applies a compaction, and returns a function that computes its hash. */
    async compact(revision: number) {
      const previous = store.compactRevision;
      store.applyCompaction(revision as Revision, next(), term);
      await backend.write(store.seal()!);
      store.dropSealed();
      return (spans?: HashSpans) => finishAsync(store.hashByRevision(revision, previous, spans));
    },
  };
}

function writeRandomly(random: Prng, { put, remove }: Awaited<ReturnType<typeof openStore>>): void {
  put("first", "");
  for (let count = random.pick([1, 3, 40]); count > 0; count--) {
    const key = `k${random.below(100)}`;
    if (random.chance(0.2)) remove(key, `${key}~`);
    else put(key, "v".repeat(random.pick([0, 10, 3000])));
  }
  if (random.chance(0.05)) remove("a", "z");
}

describe("the hash of a compaction that reuses spans", () => {
  for (const seed of [1, 2, 3, 4]) {
    it(`equals that of a complete pass, seed ${seed}`, async () => {
      const random = new Prng(seed);
      const opened = await openStore();
      const { backend, store, compact } = opened;
      const spans = new HashSpans({ spanRows: seed, spansMax: seed % 2 === 0 ? 8 : 1000, scrubRows: 0 });
      for (let round = 0; round < 60; round++) {
        writeRandomly(random, opened);

        const revision = Math.max(store.revision - random.below(3), store.compactRevision + 1, 1);
        const hash = await compact(revision);
        if (random.chance(0.95)) assert.deepEqual(await hash(spans), await hash(), `round ${round}`);
        if (random.chance(0.8)) await backend.compact(revision as Revision);
      }
      await backend.close();
    });
  }

  it("reads few rows each time, and every row eventually", async () => {
    const { backend, store, put, compact } = await openStore();
    const spans = new HashSpans({ spanRows: 10, spansMax: 1000, scrubRows: 100 });
    for (let at = 0; at < 1000; at++) put(`k${at}`, "v");
    await (await compact(store.revision))(spans);

    const read: string[] = [];
    const encodedHistory = backend.encodedHistory.bind(backend);
    backend.encodedHistory = (...query) => {
      const versions = encodedHistory(...query);
      read.push(...versions.map(({ key }) => key));
      return versions;
    };
    for (let round = 1; round <= 11; round++) {
      put("k500", "changed");
      await (await compact(store.revision))(spans);
      assert.ok(read.length < 150 * round, `${read.length} rows in ${round} compactions`);
    }
    assert.equal(new Set(read).size, 1000);
    await backend.close();
  });
});
