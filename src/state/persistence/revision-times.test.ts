import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { Revision } from "../../lib/ids.ts";
import { finish } from "../../lib/steps.ts";
import { MvccStore } from "../mvcc/store.ts";
import { storeFixture } from "../mvcc/testing/fixture.ts";
import { putRequest, term } from "../mvcc/testing/requests.ts";
import { RevisionTimes, timesBucket } from "./revision-times.ts";

/** A store that records the times of its puts as the server does. */
function setUp() {
  const fixture = storeFixture();
  let nowMs = 1_000_000;
  const clock = { wallMs: () => nowMs };
  let isBehind = false;
  const timesOf = (of: MvccStore) => new RevisionTimes(of, clock, () => isBehind, 1_000_000);
  let store = fixture.store;
  let times = timesOf(store);
  return {
    fixture,
    at: (ms: number) => times.at(ms),
    of: (...revisions: number[]) => finish(times.of(revisions as Revision[])),
    setTime: (ms: number) => {
      nowMs = ms;
    },
    setBehind: (value: boolean) => {
      isBehind = value;
    },
    /** Puts a key at time `ms` and returns the revision. */
    put: (ms: number) => {
      nowMs = ms;
      store.applyPut(putRequest("k", String(ms)), fixture.next(), term);
      times.record();
      return store.revision;
    },
    compact: (revision: number) => fixture.compact(revision),
    flush: () => fixture.flush(),
    rows: () => finish(store.readMeta(timesBucket)).size,
    /** Restarts from the backend's contents. A real server would also replay what was only in the overlay. */
    restart: () => {
      store = new MvccStore({ backend: fixture.backend, leases: { has: () => false } });
      times = timesOf(store);
    },
  };
}

const errorContaining = (text: string) => (error: unknown) =>
  error instanceof EtcdError && error.message.includes(text);

describe("RevisionTimes", () => {
  for (const where of ["the overlay", "the backend"]) {
    it(`finds the revision that was current at a time, in ${where}`, () => {
      const { put, at, flush, setTime } = setUp();
      const written: { ms: number; revision: number }[] = [];
      for (let ms = 2_000_000; ms < 2_200_000; ms += 1_700) written.push({ ms, revision: put(ms) });
      if (where === "the backend") flush();
      setTime(2_300_000);
      for (let i = 0; i < written.length; i++) {
        const { ms, revision } = written[i]!;
        for (const later of [0, 1, 1_699]) {
          assert.deepEqual(at(ms + later), { revision, latestRevision: revision, isUncertain: false });
        }
      }
      assert.equal(at(2_300_000).revision, written.at(-1)!.revision);
    });
  }

  it("returns a revision range if several were written within a second", () => {
    const { put, at, setTime, rows } = setUp();
    const first = put(5_000_000);
    const second = put(5_000_400);
    const third = put(5_001_100);
    setTime(6_000_000);
    assert.equal(rows(), 2);
    assert.deepEqual(at(5_000_500), { revision: first, latestRevision: second, isUncertain: false });
    assert.deepEqual(at(5_001_000), { revision: second, latestRevision: second, isUncertain: false });
    assert.equal(at(5_001_100).revision, third);
  });

  it("rejects times outside the index", () => {
    const { put, at, setTime } = setUp();
    assert.throws(() => at(900_000), errorContaining("no revision times"));
    put(2_000_000);
    assert.throws(() => at(1_999_999), errorContaining("before this member's record"));
    assert.throws(() => at(2_000_001), errorContaining("in the future"));
    setTime(2_000_001);
    assert.equal(at(2_000_001).revision, 2);
  });

  it("rejects compacted revisions and prunes their rows", () => {
    const { put, at, compact, rows, flush } = setUp();
    for (let i = 0; i < 20; i++) put(2_000_000 + 2_000 * i);
    flush();
    compact(15);
    put(3_000_000);
    assert.equal(rows(), 8);
    assert.throws(() => at(2_000_000), errorContaining("before this member's record"));
    assert.equal(at(2_000_000 + 2_000 * 13).revision, 15);
    assert.equal(at(2_000_000 + 2_000 * 14).revision, 16);
    compact(20);
    assert.throws(() => at(2_000_000 + 2_000 * 14), errorContaining("compacted"));
  });

  it("returns the times of revisions that the index covers", () => {
    const { put, of, compact, flush, restart } = setUp();
    const first = put(2_000_000);
    const second = put(2_000_400);
    for (let ms = 2_002_000; ms < 2_100_000; ms += 2_000) put(ms);
    flush();
    const times = of(second, first, first + 10, 0, 1_000_000).map(({ timeMs }) => timeMs);
    assert.deepEqual(times, [2_000_000, 2_000_000, 2_018_000, undefined, undefined]);
    compact(first + 10);
    put(2_100_000);
    assert.equal(of(first)[0]?.timeMs, undefined);
    assert.equal(of(first + 10)[0]?.timeMs, 2_018_000);
    flush();
    restart();
    const after = put(3_000_000);
    const [before, atStart] = of(after - 1, after);
    assert.deepEqual(before, { revision: after - 1, timeMs: 2_100_000, isUncertain: false });
    assert.deepEqual(atStart, { revision: after, timeMs: 3_000_000, isUncertain: false });
  });

  it("flags the time before the first revision after a restart as uncertain", () => {
    const { put, at, flush, restart, setTime } = setUp();
    const before = put(2_000_000);
    flush();
    restart();
    const after = put(3_000_000);
    assert.deepEqual(at(2_500_000), { revision: before, latestRevision: before, isUncertain: true });
    put(3_010_000);
    setTime(3_100_000);
    assert.deepEqual(at(3_005_000), { revision: after, latestRevision: after, isUncertain: false });
  });

  it("flags the first revision after a start only if the member is behind", () => {
    for (const isBehind of [false, true]) {
      const { put, of, flush, restart, setBehind } = setUp();
      setBehind(isBehind);
      const first = put(2_000_000);
      flush();
      restart();
      const second = put(3_000_000);
      assert.deepEqual(of(first, second), [
        { revision: first, timeMs: 2_000_000, isUncertain: isBehind },
        { revision: second, timeMs: 3_000_000, isUncertain: isBehind },
      ]);
    }
  });

  it("keeps the last row if the first revision after a restart has the same time", () => {
    const { put, of, flush, restart } = setUp();
    const before = put(2_000_000);
    flush();
    restart();
    const after = put(2_000_000);
    assert.deepEqual(of(before, after), [
      { revision: before, timeMs: 2_000_000, isUncertain: false },
      { revision: after, timeMs: 2_000_001, isUncertain: true },
    ]);
  });

  it("flags revisions applied while lagging as uncertain", () => {
    const { put, at, of, setBehind, setTime } = setUp();
    put(2_000_000);
    put(2_010_000);
    setBehind(true);
    const late = [put(2_020_000), put(2_021_500), put(2_023_000)];
    setBehind(false);
    const next = put(2_030_000);
    setTime(2_040_000);
    assert.deepEqual(
      of(...late, next).map(({ isUncertain }) => isUncertain),
      [true, true, true, false],
    );
    for (const ms of [2_015_000, 2_021_200, 2_022_800]) assert.equal(at(ms).isUncertain, true, `at ${ms}`);
    for (const ms of [2_005_000, 2_025_000, 2_035_000]) assert.equal(at(ms).isUncertain, false, `at ${ms}`);
  });

  it("discards later rows when the clock steps backwards", () => {
    const { put, at, rows, setTime } = setUp();
    put(2_000_000);
    for (let i = 0; i < 5; i++) put(9_000_000 + 2_000 * i);
    const revision = put(3_000_000);
    assert.equal(rows(), 2);
    setTime(3_000_500);
    assert.equal(at(3_000_000).revision, revision);
    assert.equal(at(2_500_000).isUncertain, true);
  });

  it("keeps its rows while the clock is unset, and resumes once it is set", () => {
    const { put, at, rows, setTime, flush, restart } = setUp();
    const first = put(2_000_000);
    const second = put(2_010_000);
    flush();
    restart();
    for (let ms = 10_000; ms < 20_000; ms += 1_500) put(ms);
    assert.equal(rows(), 2);
    const unset = put(20_000);
    const third = put(3_000_000);
    put(3_010_000);
    assert.equal(rows(), 5);
    setTime(3_020_000);
    assert.deepEqual(at(2_005_000), { revision: first, latestRevision: first, isUncertain: false });
    assert.deepEqual(at(2_500_000), { revision: unset, latestRevision: unset, isUncertain: true });
    assert.deepEqual(at(3_005_000), { revision: third, latestRevision: third, isUncertain: false });
    assert.ok(second < unset);
  });
});
