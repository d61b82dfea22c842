import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Revision } from "../../../lib/ids.ts";
import { emptySize, LargestEntries, type Size } from "../../../lib/level-sizes.ts";
import { finish } from "../../../lib/steps.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import { randomSeed } from "../../../lib/testing/random-seed.ts";
import type { Backend } from "../../../storage/backend/backend.ts";
import { MvccStore } from "../store.ts";
import { backendsUnderTest } from "../testing/backends.ts";
import { deleteRequest, indexes, putRequest, term } from "../testing/requests.ts";
import type { MeasuredLevel } from "./sizes.ts";

/** A put, which was current from revision `from` until just before `until`. */
interface Put {
  readonly key: string;
  readonly bytes: number;
  readonly from: number;
  until: number;
}

/** A store, and a list of all its puts. */
class World {
  readonly store: MvccStore;
  readonly #backend: Backend;
  readonly #puts: Put[] = [];
  readonly #next = indexes();
  /** Whether each scan has used up its time. */
  isLate = false;

  constructor(backend: Backend) {
    this.#backend = backend;
    this.store = new MvccStore({ backend, leases: { has: () => false } });
  }

  put(key: string, valueBytes: number): void {
    this.store.applyPut(putRequest(key, "v".repeat(valueBytes)), this.#next(), term);
    this.#end((other) => other === key);
    this.#puts.push({ key, bytes: key.length + valueBytes, from: this.store.revision, until: Infinity });
  }

  remove(prefix: string): void {
    finish(this.store.applyDeleteRange(deleteRequest(prefix, `${prefix}~`), this.#next(), term));
    this.#end((key) => key.startsWith(prefix));
  }

  #end(isEnded: (key: string) => boolean): void {
    for (const put of this.#puts) {
      if (isEnded(put.key)) put.until = Math.min(put.until, this.store.revision);
    }
  }

  compact(revision: number): void {
    if (revision <= this.store.compactRevision) return;
    this.store.applyCompaction(revision as Revision, this.#next(), term);
  }

  /** Also removes what the compactions and the running reads allow. */
  async flush(): Promise<void> {
    const memtable = this.store.seal();
    if (memtable === undefined) return;
    await this.#backend.write(memtable);
    this.store.dropSealed();

    const revision = Math.min(this.store.compactRevision, this.store.oldestReadRevision) as Revision;
    if (revision > 0) await this.#backend.compact(revision);
  }

  expected(prefix: string, revision: number): Map<string, Size> {
    const sizes = new Map<string, Size>();
    for (const { key, bytes, from, until } of this.#puts) {
      if (!key.startsWith(prefix) || from > revision || until <= this.store.compactRevision) continue;

      const name = key.slice(0, key.indexOf("/", prefix.length) + 1 || key.length);
      const size = sizes.get(name) ?? emptySize();
      sizes.set(name, size);
      size.versions++;
      size.historyBytes += bytes;
      if (until <= revision) continue;
      size.keys++;
      size.bytes += bytes;
    }
    return sizes;
  }

  measure(prefix: string, from: string, revision: number, scannedMax: number, resumeRevision = 0) {
    const span = { from, to: `${prefix}~` };
    const request = { span, prefixLength: prefix.length, separator: "/", scannedMax, resumeRevision };
    return this.store.measureLevel({ ...request, isLate: () => this.isLate }, revision);
  }

  measureInPages(prefix: string, revision: number, scannedMax: number): Map<string, Size> {
    const all = new LargestEntries();
    let page: Pick<MeasuredLevel, "next" | "resumeRevision"> = { next: prefix, resumeRevision: 0 };
    while (page.next !== undefined) {
      const level = finish(this.measure(prefix, page.next, revision, scannedMax, page.resumeRevision));
      for (const entry of level.entries) all.add(entry);
      page = level;
    }
    return byName(all.result().entries);
  }
}

const byName = (entries: readonly { key: string; size: Size }[]) =>
  new Map(entries.map(({ key, size }) => [key, size]));

async function changeRandomly(world: World, random: Prng): Promise<void> {
  const names = ["a", "b", "c", `long${"g".repeat(300)}`];
  const key = Array.from({ length: 1 + random.below(3) }, () => names[random.below(4)]).join("/");
  const choice = random.below(40);
  if (choice < 3) world.remove(key);
  else if (choice < 5) await world.flush();
  else if (choice < 6) world.compact(world.store.revision - random.below(30));
  else world.put(key, random.below(8) === 0 ? 3_000 : random.below(50));
}

for (const [name, open] of Object.entries(backendsUnderTest)) {
  describe(`measureLevel on the ${name} backend`, () => {
    async function withWorld(run: (world: World) => Promise<void>): Promise<void> {
      const { backend, dispose } = await open();
      await run(new World(backend)).finally(dispose);
    }

    it("matches a list of all puts, for any page size and revision", () =>
      withWorld(async (world) => {
        const seed = randomSeed();
        const random = new Prng(seed);
        for (let step = 0; step < 600; step++) {
          await changeRandomly(world, random);
          const oldest = Math.max(1, world.store.compactRevision);
          const revision = Math.max(oldest, world.store.revision - random.below(2) * random.below(40));
          const prefix = ["", "a/", "b/c"][random.below(3)]!;
          const measured = world.measureInPages(prefix, revision, [1, 5, 1_000][random.below(3)]!);
          assert.deepEqual(measured, world.expected(prefix, revision), `seed ${seed}, step ${step}`);
        }
      }));

    it("is unaffected by writes, flushes and compactions between its steps", () =>
      withWorld(async (world) => {
        const seed = randomSeed();
        const random = new Prng(seed);
        for (let round = 0; round < 30; round++) {
          const expected = world.expected("", world.store.revision);
          const steps = world.measure("", "", 0, Infinity);
          let step = steps.next();
          for (let changes = 0; changes < 30; changes++) await changeRandomly(world, random);
          while (!step.done) step = steps.next();
          assert.deepEqual(byName(step.value.entries), expected, `seed ${seed}, round ${round}`);
        }
      }));

    it("omits the keys of a large deletion as soon as it is compacted", () =>
      withWorld(async (world) => {
        for (let n = 0; n < 1_500; n++) world.put(`gone/${n}`, 10);
        await world.flush();
        world.remove("gone/");
        world.compact(world.store.revision);
        assert.deepEqual(world.measureInPages("", 0, Infinity), new Map());
      }));

    it("ends a page after the step in which its time has run out", () =>
      withWorld(async (world) => {
        for (let n = 0; n < 1_500; n++) world.put(`keys/${n}`, 10);
        for (let n = 0; n < 1_200; n++) world.put("hot", 5);
        await world.flush();
        world.isLate = true;

        assert.notEqual(finish(world.measure("keys/", "keys/", 0, Infinity)).next, undefined);
        assert.equal(finish(world.measure("hot", "hot", 0, Infinity)).next, "hot");
        assert.deepEqual(world.measureInPages("", 0, Infinity), world.expected("", world.store.revision));
      }));

    it("measures many live and deleted keys, and a long history, in several steps", () =>
      withWorld(async (world) => {
        for (let n = 0; n < 1_500; n++) world.put(`${["gone", "kept", "mixed"][n % 3]}/${n}`, 10);
        for (let n = 0; n < 700; n++) world.put(`gone/more/${n}`, 1);
        for (let n = 0; n < 1_200; n++) world.put("hot", 5);
        world.remove("gone/");
        world.remove("mixed/1");

        for (const where of ["overlay", "backend"]) {
          const expected = world.expected("", world.store.revision);
          assert.equal(expected.get("gone/")?.keys, 0);
          assert.deepEqual(world.measureInPages("", 0, Infinity), expected, where);
          assert.ok([...world.measure("hot", "hot", 0, Infinity)].length >= 2, where);
          assert.deepEqual(world.measureInPages("", 0, 300), expected, where);
          await world.flush();
        }
        assert.equal(finish(world.measure("hot", "hot", 0, 300)).next, "hot");
      }));
  });
}
