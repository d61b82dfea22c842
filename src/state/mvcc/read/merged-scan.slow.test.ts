/**
 * Ranges over deleted keys: their results, and that their cost does not depend on the number of tombstones.
 */
import assert from "node:assert/strict";
import { it } from "node:test";
import { noLease, type Revision } from "../../../lib/ids.ts";
import { finish } from "../../../lib/steps.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import type { KeySpan, SealedMemtable, Version } from "../../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../../storage/backend/errors.ts";
import { MemoryBackend } from "../../../storage/backend/memory/memory-backend.ts";
import { Layers } from "../overlay/layers.ts";
import { bytes, indexes, term } from "../testing/requests.ts";
import { countLive } from "./count.ts";
import { MergedScan } from "./merged-scan.ts";
import { ReadView } from "./read-view.ts";

const firstSeed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);
const name = (i: number) => `/q/${String(i).padStart(5, "0")}`;
const prefix: KeySpan = { from: "/q/", to: "/q0" };

class Fixture {
  readonly backend = new MemoryBackend({ pause: () => Promise.resolve() });
  readonly layers = new Layers(this.backend);
  readonly #next = indexes();
  #sealed: SealedMemtable | undefined;

  /** Applies one transaction. `isRolledBack` makes it fail after its changes. */
  write(puts: readonly string[], deletes: readonly string[], isRolledBack = false): void {
    const { layers } = this;
    const index = this.#next();
    layers.begin(index);
    for (const key of deletes) layers.remove(key, bytes(key));
    for (const key of puts) layers.put(key, bytes(key), bytes("v"), noLease);
    if (isRolledBack) layers.cancel(index, term, new BackendCorruptError("file", "row", "injected"));
    else layers.commit(index, term);
  }

  /** Seals the active memtable, or writes and drops the sealed one. */
  async advanceFlush(): Promise<void> {
    const { appliedIndex, appliedTerm, revision } = this.layers;
    if (this.#sealed === undefined) {
      const position = { appliedIndex, appliedTerm, revision, compactRevision: 0 as Revision };
      this.#sealed = this.layers.seal().toSealed(position);
      return;
    }
    await this.backend.write(this.#sealed);
    this.layers.dropSealed();
    this.#sealed = undefined;
  }

  /** Returns the first `limit` keys, and the number of steps that the scan took. */
  first(limit: number, descending: boolean, revision: number = this.layers.revision) {
    const view = new ReadView(this.layers, revision as Revision);
    const scan = new MergedScan(view, prefix, { descending, expectedRows: limit });
    const rows: Version[] = [];
    let steps = 0;
    for (; !scan.done && rows.length < limit; steps++) scan.fill(rows, limit);
    return { keys: rows.map(({ key }) => key), steps };
  }
}

for (const [flushSteps, layer] of ["the active memtable", "the sealed memtable"].entries()) {
  it(`reads the head of a queue in constant time if its keys are in ${layer}`, async () => {
    for (const descending of [false, true]) {
      const store = new Fixture();
      const keys = Array.from({ length: 1000 }, (_, i) => name(i));
      if (descending) keys.reverse();
      store.write(keys, []);
      for (let step = 0; step < flushSteps; step++) await store.advanceFlush();
      for (let i = 0; i < 900; i++) {
        store.write([], [keys[i]!]);
        assert.deepEqual(store.first(1, descending), { keys: [keys[i + 1]], steps: 1 });
        const earlier = store.first(1, descending, store.layers.revision - 1);
        assert.deepEqual(earlier, { keys: [keys[i]], steps: 1 });
      }
    }
  });
}

it("passes backend rows that the overlay has deleted in few steps", async () => {
  const store = new Fixture();
  const keys = Array.from({ length: 2000 }, (_, i) => name(i));
  store.write(keys, []);
  await store.advanceFlush();
  await store.advanceFlush();
  store.write([], keys.toSpliced(1000, 1));
  for (const descending of [false, true]) {
    const { keys: found, steps } = store.first(1, descending);
    assert.deepEqual(found, [keys[1000]]);
    assert.ok(steps <= 8, `${steps} steps`);
  }
});

/** A scan in progress and the rows that it must return. */
interface OpenScan {
  readonly scan: MergedScan;
  readonly rows: Version[];
  readonly expected: string;
}

function openScan(layers: Layers, states: readonly ReadonlyMap<string, number>[], random: Prng): OpenScan {
  const revision = Math.max(1, layers.revision - random.below(random.chance(0.5) ? 2 : 12)) as Revision;
  const [low, high] = [random.below(400), random.below(400)].sort((a, b) => a - b);
  const span = {
    from: random.chance(0.4) ? "" : name(low!),
    to: random.chance(0.4) ? undefined : name(high!),
  };
  const descending = random.chance(0.5);
  const live = [...states[revision]!].filter(([key]) => key >= span.from && (!span.to || key < span.to));
  const lines = live.map(([key, modRevision]) => `${key}@${modRevision}`).sort();
  const view = new ReadView(layers, revision);
  assert.equal(finish(countLive(view, span)), lines.length);
  const scan = new MergedScan(view, span, { descending, expectedRows: 1 + random.below(40) });
  return { scan, rows: [], expected: (descending ? lines.reverse() : lines).join() };
}

/** Reads more rows of each scan, and checks the scans that complete. Returns the others. */
function advanceScans(scans: readonly OpenScan[], random: Prng): OpenScan[] {
  for (const { scan, rows, expected } of scans) {
    scan.fill(rows, rows.length + 1 + random.below(100));
    if (scan.done) assert.equal(rows.map(({ key, modRevision }) => `${key}@${modRevision}`).join(), expected);
  }
  return scans.filter(({ scan }) => !scan.done);
}

for (let seed = firstSeed; seed < firstSeed + 3; seed++) {
  it(`returns a snapshot while keys are deleted, re-created, rolled back and flushed (seed ${seed})`, async () => {
    const random = new Prng(seed);
    const store = new Fixture();
    const states: ReadonlyMap<string, number>[] = [new Map(), new Map()];
    let scans: OpenScan[] = [];
    for (let round = 0; round < 300; round++) {
      const state = new Map(states.at(-1));
      const start = random.below(400);
      const run = Array.from({ length: 1 + random.below(80) }, (_, i) => name(start + i));
      const puts = random.chance(0.4) ? run.filter(() => random.chance(0.9)) : [];
      const deletes = puts.length > 0 ? [] : run.filter((key) => state.has(key) && random.chance(0.98));
      store.write(puts, deletes, random.chance(0.1));
      for (const key of deletes) state.delete(key);
      for (const key of puts) state.set(key, store.layers.revision);
      states[store.layers.revision] ??= state;

      if (random.chance(0.15)) await store.advanceFlush();
      scans.push(openScan(store.layers, states, random), openScan(store.layers, states, random));
      scans = advanceScans(scans, random);
    }
  });
}
