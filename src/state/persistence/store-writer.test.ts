import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { emptyPutRequest } from "../../codec/put.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Revision, Term } from "../../lib/ids.ts";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import type { SealedMemtable } from "../../storage/backend/backend.ts";
import { BackendIoError } from "../../storage/backend/errors.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { MvccStore } from "../mvcc/store.ts";
import { StoreWriter, type StoreWriterLimits, type StoreWriterOptions } from "./store-writer.ts";

/** A backend whose writes complete or fail when the test calls `complete`. */
class HeldBackend extends MemoryBackend {
  complete: (error?: Error) => Promise<void> = async () => {};
  /** Applied index of the last memtable passed to `write`. */
  lastIndex = 0;
  /** Starts with the wait of an earlier bulk load. */
  commitWaitMs = 9000;

  override write(memtable: SealedMemtable): Promise<void> {
    this.lastIndex = memtable.appliedIndex;
    return new Promise((resolve, reject) => {
      this.complete = async (error) => {
        this.complete = async () => {};
        if (error) reject(error);
        else resolve(super.write(memtable));
        await new Promise((later) => setImmediate(later));
      };
    });
  }
}

const defaultLimits = { memtableBytes: 1000, memtableDelayMs: 50, overlayBytesMax: 10_000 };

function setUp(
  limits: StoreWriterLimits = defaultLimits,
  beforeWrite?: StoreWriterOptions["beforeWrite"],
  entriesMax = 5,
) {
  const backend = new HeldBackend({});
  const store = new MvccStore({ backend, leases: { has: () => false } });
  const clock = new FakeClock();
  const fatal: string[] = [];
  const commitSeconds: number[] = [];
  const writer = new StoreWriter({
    store,
    backend,
    clock,
    limits,
    entriesMax,
    isSoleVoter: () => false,
    ...(beforeWrite && { beforeWrite }),
    whenFull: async () => {},
    onFatal: (error) => fatal.push(error.message),
    onFull: () => {},
    onCapacity: () => {},
    onWritten: () => {},
    onCommitTime: (seconds) => commitSeconds.push(seconds),
    recordTimes: () => {},
  });
  const request = { ...emptyPutRequest(), key: new TextEncoder().encode("k") };
  let index = 0;
  const put = () => {
    store.applyPut(request, ++index as RaftIndex, 1 as Term);
    writer.applied();
  };
  const compact = (revision: number) => {
    store.applyCompaction(revision as Revision, ++index as RaftIndex, 1 as Term);
    writer.applied();
  };
  return { backend, store, writer, clock, fatal, commitSeconds, put, compact };
}

const entry: Entry = {
  type: EntryType.normal,
  term: 1 as Term,
  index: 1 as RaftIndex,
  data: new Uint8Array(100),
};
const full = new Error("no space left");

describe("a postponed write", () => {
  for (const end of ["is released", "runs out of time"]) {
    it(`starts once the postponement ${end}`, async () => {
      const { backend, writer, clock, put } = setUp();
      const release = writer.postpone(1000);
      for (let count = 0; count < 5; count++) put();
      await clock.advance(900);
      assert.notEqual(backend.lastIndex, 5);

      if (end === "is released") release();
      await clock.advance(end === "is released" ? 0 : 200);
      assert.equal(backend.lastIndex, 5);
    });
  }
});

describe("a memtable that may wait for a minute", () => {
  const limits = {
    memtableBytes: 1e6,
    memtableDelayMs: 5000,
    memtableDelayMsMax: 60_000,
    overlayBytesMax: 1e7,
  };

  /** Returns the seconds until the first write. Each second adds a row of `bytesAt` to `bucket`. */
  async function secondsUntilWrite(bytesAt: (second: number) => number, bucket = "lease"): Promise<number> {
    const { backend, store, writer, clock } = setUp(limits, undefined, Number.POSITIVE_INFINITY);
    let second = 0;
    for (; backend.lastIndex === 0 && second < 100; second++) {
      const change = { bucket, key: `${second}`, value: new Uint8Array(bytesAt(second)) };
      store.applyMeta([change], (second + 1) as RaftIndex, 1 as Term);
      writer.applied();
      await clock.advance(1000);
    }
    return second;
  }

  it("waits that long while it is small or keeps growing", async () => {
    assert.equal(await secondsUntilWrite(() => 10), 60);
    assert.equal(await secondsUntilWrite(() => 10_000), 60);
  });

  it("is written soon after a burst", async () => {
    assert.equal(await secondsUntilWrite((second) => (second === 0 ? 100_000 : 10)), 10);
  });

  it("is written after the first delay if a start would read it", async () => {
    assert.equal(await secondsUntilWrite(() => 10, "members"), 5);
  });
});

describe("StoreWriter", () => {
  it("halts while it waits for disk space, and writes nothing afterwards", async () => {
    const space = Promise.withResolvers<void>();
    const { backend, writer, clock, fatal, put } = setUp(defaultLimits, () => space.promise);
    put();
    clock.advance(defaultLimits.memtableDelayMs);
    const later = () => new Promise((resolve) => setImmediate(resolve, "waiting"));
    assert.equal(await Promise.race([writer.halt(), later()]), undefined);
    space.resolve();
    await later();
    assert.deepEqual([backend.lastIndex, fatal], [0, []]);
  });

  it("writes larger memtables while writes follow each other closely", async () => {
    // Each put adds 201 bytes.
    const limits = {
      ...defaultLimits,
      memtableBytes: 400,
      busyMemtableBytes: 800,
      memtableDelayMs: 5000,
    };
    const { backend, clock, writer, put } = setUp(limits);
    const putsUntilWrite = async () => {
      const before = backend.lastIndex;
      for (let i = 0; i < 10 && backend.lastIndex === before; i++) put();
      await backend.complete();
      await writer.flush();
      return backend.lastIndex - before;
    };
    assert.deepEqual([await putsUntilWrite(), await putsUntilWrite()], [2, 4]);
    clock.advance(500);
    assert.equal(await putsUntilWrite(), 2);
  });

  it("releases waiters when a memtable cannot be written", async () => {
    const { backend, writer, fatal, put } = setUp();
    put();
    const flushed = assert.rejects(writer.flush(), full);
    const stopped = writer.stop();
    await backend.complete(full);
    await flushed;
    await stopped;
    assert.deepEqual(fatal, ["no space left"]);
    await assert.rejects(writer.hold(), full);
    await writer.halt();
  });

  it("delays a small memtable unless a compaction or log trimming needs it", async () => {
    const { backend, clock, put, compact } = setUp();
    const written = async () => {
      await backend.complete();
      while (backend.position.appliedIndex < backend.lastIndex)
        await new Promise((later) => setImmediate(later));
      return backend.lastIndex;
    };
    for (let i = 0; i < 4; i++) put();
    await clock.advance(49);
    assert.equal(await written(), 0);
    put();
    assert.equal(await written(), 5);
    put();
    assert.equal(await written(), 5);
    compact(3);
    assert.equal(await written(), 7);
    put();
    await clock.advance(50);
    assert.equal(await written(), 8);
  });

  it("writes immediately if the overlay limit is below the memtable size", () => {
    const { backend, put } = setUp({ ...defaultLimits, overlayBytesMax: 100 });
    put();
    assert.equal(backend.lastIndex, 1);
  });

  it("paces proposals when the overlay is more than half full", async () => {
    const { backend, writer, clock, put } = setUp();
    const waiting = Array.from({ length: 1000 }, () => entry);
    const overlayOf = (puts: number) => {
      for (let i = 0; i < puts; i++) put();
    };
    assert.equal(writer.admit(waiting), 1000, "nothing is being written");
    overlayOf(10);
    await clock.advance(1000);
    await backend.complete();
    overlayOf(10);
    assert.equal(writer.admit(waiting), 1000, "the overlay has capacity");
    overlayOf(20);
    await clock.advance(5);
    const few = writer.admit(waiting);
    assert.ok(few < 20, `${few} of 1000`);
    overlayOf(20);
    assert.equal(writer.admit(waiting), 0, "the overlay is full");
    await writer.halt();
    await backend.complete();
  });

  it("admits a bounded amount of further proposals after a single large entry", async () => {
    const { backend, writer, store, put } = setUp();
    const waiting = Array.from({ length: 1000 }, () => entry);
    const large = () => {
      for (let i = 0; i < 200; i++)
        store.applyPut({ ...emptyPutRequest(), key: Uint8Array.of(i) }, 1 as RaftIndex, 1 as Term);
      writer.applied();
    };
    large();
    assert.ok(store.overlayBytes > 2 * defaultLimits.overlayBytesMax);
    assert.equal(writer.admit(waiting), 1000);
    assert.equal(writer.beforeApply(), undefined);
    for (let i = 0; i < 100 && writer.hasCapacity; i++) put();
    assert.equal(writer.hasCapacity, false);
    assert.equal(writer.admit(waiting), 0);
    const halted = writer.halt();
    await backend.complete();
    await halted;
  });

  it("waits for more space only after an attempt that had waited for space has failed", async () => {
    const demands: number[] = [];
    let isDiskFull = false;
    const { backend, writer, put } = setUp(defaultLimits, (bytes) => {
      demands.push(bytes);
      return isDiskFull ? Promise.resolve() : undefined;
    });
    const noSpace = new BackendIoError("store.db", "no space left", true);
    put();
    const flushed = writer.flush();

    // Each of these failures releases a step of the reserve.
    for (let step = 0; step < 16; step++) await backend.complete(noSpace);
    isDiskFull = true;
    await backend.complete(noSpace);
    assert.equal(demands.at(-1), demands[0]);

    await backend.complete(noSpace);
    assert.ok(demands.at(-1)! > demands[0]!);
    await backend.complete();
    await flushed;
  });

  it("grants holds immediately once halted", async () => {
    const { backend, writer, put } = setUp();
    put();
    const before = writer.hold();
    put();
    const halted = writer.halt();
    const after = writer.hold();
    await backend.complete();
    await halted;
    for (const release of [await before, await after]) release();
  });
});

describe("committed entries that wait for the backend", () => {
  /** Applies puts until the next one must wait. `hasResumed` is set when that wait ends. */
  function fill({ writer, store, put }: ReturnType<typeof setUp>) {
    for (let i = 0; i < 1000 && writer.beforeApply() === undefined; i++) put();
    assert.ok(store.overlayBytes > 2 * defaultLimits.overlayBytesMax, "entries in flight do not wait");

    const wait = { hasResumed: false };
    void writer.beforeApply()!.then(() => {
      wait.hasResumed = true;
    });
    return wait;
  }

  it("continue if the write fails", async () => {
    const subject = setUp();
    const wait = fill(subject);
    await subject.backend.complete(new Error("I/O error"));
    assert.ok(wait.hasResumed);
    assert.equal(subject.writer.beforeApply(), undefined);
  });

  it("continue while the disk is full", async () => {
    let whenSpaceIsFree: Promise<void> | undefined;
    const subject = setUp(defaultLimits, () => whenSpaceIsFree);
    const wait = fill(subject);
    whenSpaceIsFree = new Promise(() => {});
    await subject.backend.complete(new BackendIoError("store.db", "no space left", true));
    assert.ok(wait.hasResumed);
    assert.equal(subject.writer.beforeApply(), undefined);
  });

  it("continue if a snapshot replaces the store", async () => {
    const subject = setUp();
    const wait = fill(subject);
    void subject.writer.halt();
    await settle();
    assert.ok(wait.hasResumed);
    assert.equal(subject.writer.beforeApply(), undefined);
  });
});

describe("the commit time", () => {
  it("is the backend's wait for the disk, however long the write takes", async () => {
    const { backend, writer, clock, commitSeconds, put } = setUp();
    for (const waitMs of [0, 400, 0]) {
      put();
      await clock.advance(2000);
      backend.commitWaitMs += waitMs;
      await backend.complete();
      await writer.flush();
    }
    assert.deepEqual(commitSeconds, [0, 0.4, 0]);
  });
});
