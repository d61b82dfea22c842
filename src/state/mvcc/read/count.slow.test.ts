import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { SortOrder } from "../../../codec/kv.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import type { Revision } from "../../../lib/ids.ts";
import { finish, type Steps } from "../../../lib/steps.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import type { KeySpan, SealedMemtable } from "../../../storage/backend/backend.ts";
import { LiveCounts } from "../overlay/live-counts.ts";
import { MvccStore } from "../store.ts";
import { decodedRange } from "../testing/decode.ts";
import { PlainBackend } from "../testing/plain-backend.ts";
import { deleteRequest, indexes, putRequest, rangeRequest, term, txnRequest } from "../testing/requests.ts";
import { ReadView } from "./read-view.ts";

/** Counts three rows at a time, so that a few keys produce as many segments as millions do in production. */
class SmallCountBackend extends PlainBackend {
  override count(span: KeySpan, atRevision: Revision, limit: number) {
    return super.count(span, atRevision, Math.min(limit, 3));
  }
}

const letters = "abcdefgh";

/** A store together with a reference set of its keys at each revision. */
class CountedStore {
  readonly random: Prng;
  readonly backend = new SmallCountBackend();
  readonly store = new MvccStore({
    backend: this.backend,
    leases: { has: () => false },
    countSegmentsMax: 12,
  });
  readonly keysAt: ReadonlySet<string>[] = [new Set(), new Set()];
  readonly #next = indexes();
  #sealed: SealedMemtable | undefined;

  constructor(seed: number) {
    this.random = new Prng(seed);
  }

  name(): string {
    const { random } = this;
    return letters[random.below(8)]! + letters[random.below(8)]!.repeat(random.below(3));
  }

  put(...names: string[]): void {
    const success = names.map((name) => ({ kind: "put" as const, put: putRequest(name) }));
    this.#record(
      finish(this.store.applyTxn(txnRequest({ success }), this.#next(), term)).revision,
      (keys) => {
        for (const name of names) keys.add(name);
      },
    );
  }

  /** `pause` is called between steps, while only some of the keys are deleted. */
  remove(from: string, to: string, pause: () => void): void {
    const { store } = this;
    const before = store.revision;
    const steps = store.applyDeleteRange(deleteRequest(from, to), this.#next(), term);
    while (!steps.next().done) pause();
    if (store.revision === before) return;
    this.#record(store.revision, (keys) => {
      for (const key of keys) if (key >= from && key < to) keys.delete(key);
    });
  }

  /** Performs the next of the three flush phases: seal, write to the backend, drop. */
  flush(): void {
    const sealed = this.#sealed;
    if (sealed === undefined) {
      this.#sealed = this.store.seal();
    } else if (this.backend.position.revision < sealed.revision) {
      this.backend.writeNow(sealed);
    } else {
      this.store.dropSealed();
      this.#sealed = undefined;
    }
  }

  #record(revision: number, change: (keys: Set<string>) => void): void {
    const keys = new Set(this.keysAt.at(-1));
    change(keys);
    assert.equal(revision, this.keysAt.length);
    this.keysAt.push(keys);
  }

  /** Returns a count that can be finished later, and its expected result. */
  count(revision = 0): { steps: Steps<{ count: number }>; expected: number } {
    const from = this.name();
    const to = this.random.chance(0.1) ? "\0" : this.name();
    const keys = [...this.keysAt.at(revision === 0 ? -1 : revision)!];
    const expected = keys.filter((key) => key >= from && (to === "\0" || key < to)).length;
    return {
      steps: this.store.range(rangeRequest(from, to, { countOnly: true, revision })),
      expected,
    };
  }
}

describe("the key count of a span", () => {
  for (let seed = 1; seed <= 30; seed++) {
    it(`is correct at every revision despite concurrent writes (seed ${seed})`, () => {
      const tested = new CountedStore(seed);
      const { random } = tested;
      const check = ({ steps, expected }: ReturnType<CountedStore["count"]>) =>
        assert.equal(finish(steps).count, expected, `seed ${seed}`);
      const open: ReturnType<CountedStore["count"]>[] = [];
      const startCount = () => {
        const started = tested.count();
        if (!started.steps.next().done) open.push(started);
      };
      const checkPast = () => check(tested.count(1 + random.below(tested.keysAt.length - 1)));
      // An action that is listed several times is that much more likely.
      const actions: (() => unknown)[] = [
        ...Array(5).fill(() => tested.put(tested.name())),
        () => tested.put(...new Set([tested.name(), tested.name(), tested.name()])),
        ...Array(2).fill(() => tested.remove(tested.name(), tested.name(), () => check(tested.count()))),
        startCount,
        () => (open.length > 0 ? check(open.shift()!) : checkPast()),
        checkPast,
        ...Array(2).fill(() => tested.flush()),
      ];

      for (let i = 0; i < 400; i++) {
        random.pick(actions)();
        check(tested.count());
      }
    });
  }

  it("needs no backend read for a repeated span, and few for a new one", () => {
    const backend = new PlainBackend();
    const store = new MvccStore({ backend, leases: { has: () => false } });
    const next = indexes();
    const name = (i: number) => `k${String(i).padStart(6, "0")}`;
    for (let i = 0; i < 20_000; i++) store.applyPut(putRequest(name(i)), next(), term);
    backend.writeNow(store.seal()!);
    store.dropSealed();
    const count = (from: number, to: number) =>
      finish(store.range(rangeRequest(name(from), name(to), { countOnly: true }))).count;
    assert.equal(count(100, 19_000), 18_900);
    const { reads } = backend;
    reads.count = 0;
    assert.equal(count(100, 19_000), 18_900);
    assert.equal(reads.count, 0);
    store.applyPut(putRequest(`${name(500)} more`), next(), term);
    assert.equal(count(100, 19_000), 18_901);
    assert.equal(reads.count, 0);
    assert.equal(count(200, 18_000), 17_801);
    assert.equal(reads.count, 2);
  });
});

describe("a count after writes", () => {
  const many = Array.from({ length: 5000 }, (_, i) => `k${String(i).padStart(6, "0")}`);
  const few = many.filter((_, i) => i % 5 === 0).map((key) => `${key}+`);

  /** The keys of the backend and of the two memtables. */
  type Shape = Readonly<Record<"stored" | "sealed" | "active", readonly string[]>>;

  function checkCount(backend: PlainBackend, { stored, sealed, active }: Shape): void {
    const store = new MvccStore({ backend, leases: { has: () => false } });
    const next = indexes();
    const put = (keys: readonly string[]) => {
      for (const key of keys) store.applyPut(putRequest(key), next(), term);
    };
    put(stored);
    backend.writeNow(store.seal()!);
    store.dropSealed();
    put(sealed);
    store.seal();
    put(active);

    const { count } = finish(store.range(rangeRequest("k", "l", { countOnly: true })));
    assert.equal(count, new Set([...stored, ...sealed, ...active]).size);
  }

  const shapes: Record<string, Shape> = {
    backend: { stored: many, sealed: [], active: few },
    "sealed memtable": { stored: ["k"], sealed: many, active: few },
    "active memtable": { stored: few, sealed: few, active: many },
  };
  for (const [layer, shape] of Object.entries(shapes)) {
    it(`examines each key of the overlay once if most keys are in the ${layer}`, (context) => {
      // `context.mock` would take seconds, because it records a stack trace for each call.
      const { overlayVersionAt } = ReadView.prototype;
      let examined = 0;
      ReadView.prototype.overlayVersionAt = function (key) {
        examined++;
        return overlayVersionAt.call(this, key);
      };
      context.after(() => {
        ReadView.prototype.overlayVersionAt = overlayVersionAt;
      });

      checkCount(new PlainBackend(), shape);
      assert.equal(examined, shape.sealed.length + shape.active.length);
    });
  }

  it("discards at most one count of the backend if the overlay's keys come first", () => {
    let counted = 0;
    class MeteredBackend extends PlainBackend {
      override count(span: KeySpan, atRevision: Revision, limit: number) {
        const result = super.count(span, atRevision, limit);
        counted += result.count;
        return result;
      }
    }

    const stored = few.map((key) => `kz${key}`);
    checkCount(new MeteredBackend(), { stored, sealed: [], active: many });
    assert.ok(counted <= 2 * stored.length, `${counted} rows`);
  });

  it("is correct if the backend covers less of a span at the second attempt", () => {
    /** Every second count ends early, as it may on a slow disk. */
    class UnevenBackend extends PlainBackend {
      override count(span: KeySpan, atRevision: Revision, limit: number) {
        return super.count(span, atRevision, this.reads.count % 2 === 0 ? limit : 100);
      }
    }
    checkCount(new UnevenBackend(), { stored: few, sealed: [], active: many });
  });
});

describe("a paginated list at a past revision", () => {
  /** Records how many keys the counts have found, as a measure of their work. */
  class MeteredBackend extends PlainBackend {
    counted = 0;
    override count(span: KeySpan, atRevision: Revision, limit: number) {
      const result = super.count(span, atRevision, limit);
      this.counted += result.count;
      return result;
    }
  }
  const keys = 600;
  const limit = 10;
  const name = (i: number) => `k${String(i).padStart(4, "0")}`;

  for (const sortOrder of [SortOrder.ascend, SortOrder.descend]) {
    it(`counts each key a constant number of times while keys change (sort order ${sortOrder})`, () => {
      const backend = new MeteredBackend();
      const store = new MvccStore({ backend, leases: { has: () => false } });
      const next = indexes();
      const flush = () => {
        backend.writeNow(store.seal()!);
        store.dropSealed();
      };
      for (let i = 0; i < keys; i++) store.applyPut(putRequest(name(i)), next(), term);
      const before = store.revision;
      finish(store.applyDeleteRange(deleteRequest(name(100), name(200)), next(), term));
      // Two interleaved lists of the same span at different revisions.
      const lists = [
        { revision: before, left: keys, from: "k", to: "l" },
        { revision: store.revision, left: keys - 100, from: "k", to: "l" },
      ];
      const readPage = (list: (typeof lists)[number]) => {
        const { revision, from, to } = list;
        const { kvs, count } = finish(
          decodedRange(store, rangeRequest(from, to, { revision, limit, sortOrder })),
        );
        assert.equal(count, list.left);

        list.left -= kvs.length;
        const last = toBinaryKey(kvs.at(-1)!.key);
        if (sortOrder === SortOrder.ascend) list.from = `${last}\0`;
        else list.to = last;
      };

      for (let page = 0; page < keys / limit; page++) {
        store.applyPut(putRequest(`${name(page * 7)} new`), next(), term);
        store.applyPut(putRequest(name(keys - 1 - page)), next(), term);
        finish(store.applyDeleteRange(deleteRequest(name(300 + page), ""), next(), term));
        flush();
        for (const list of lists.filter(({ left }) => left > 0)) readPage(list);
      }
      assert.ok(backend.counted <= 4 * keys, `${backend.counted} keys counted`);
    });
  }
});

describe("LiveCounts", () => {
  it("bounds the number of segments and the size of their keys", () => {
    const counts = new LiveCounts(100);
    const count = (from: string, to: string) => {
      let requests = 0;
      for (let sum = counts.sum({ from, to }); typeof sum !== "number"; sum = counts.sum({ from, to })) {
        counts.record(sum, 1);
        requests++;
      }
      return requests;
    };
    for (let i = 1000; i < 2000; i++) count(`${i}`, `${i}+`);
    assert.ok(counts.size <= 100, `${counts.size} segments`);
    const long = "x".repeat(1024 * 1024);
    for (let i = 0; i < 50; i++) count(`${i}${long}`, `${i}${long}+`);
    assert.ok(counts.keyBytes <= 8 * 1024 * 1024, `${counts.keyBytes} bytes`);
  });
});
