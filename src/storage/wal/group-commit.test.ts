import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AssertionError } from "../../lib/assert.ts";
import type { DiskOperation } from "../../lib/testing/fault-disk.ts";
import { lazyWriteDelayMs } from "./group-commit.ts";
import {
  entries,
  entry,
  formatEntries,
  framesEnd,
  hardState,
  SmallLog,
  snapshotAt,
} from "./testing/small-log.ts";
import type { WalBatch } from "./wal.ts";

/** Records the WAL's writes and can block them. */
class Gate {
  readonly writes: DiskOperation[] = [];
  #waiting: (() => void)[] = [];
  #open = true;

  constructor(log: SmallLog) {
    log.disk.hook = async (operation) => {
      if (operation.kind !== "writeDurably" && operation.kind !== "write") return undefined;
      this.writes.push(operation);
      if (!this.#open) await new Promise<void>((resolve) => this.#waiting.push(resolve));
      return undefined;
    };
  }

  block(): void {
    this.#open = false;
  }

  open(): void {
    this.#open = true;
    for (const resume of this.#waiting.splice(0)) resume();
  }

  /** Unblocks the next blocked write. */
  async releaseOne(): Promise<void> {
    while (this.#waiting.length === 0) await nextIteration();
    this.#waiting.shift()!();
    await nextIteration();
  }
}

const nextIteration = () => new Promise<void>((resolve) => setImmediate(resolve));

function batch(overrides: Partial<WalBatch>): WalBatch {
  return { entries: [], mustSync: true, ...overrides };
}

async function openGated(): Promise<{ log: SmallLog; gate: Gate }> {
  const log = new SmallLog();
  await log.open();
  return { log, gate: new Gate(log) };
}

describe("save", () => {
  it("groups batches saved synchronously or during a write", async () => {
    const { log, gate } = await openGated();
    gate.block();
    const done: number[] = [];
    const save = (index: number) =>
      log.wal.save(batch({ entries: [entry(index)] }), (error) => {
        assert.equal(error, undefined);
        done.push(index);
      });
    for (let index = 1; index <= 3; index++) save(index);
    assert.equal(gate.writes.length, 0, "save does not write synchronously");
    await nextIteration();
    assert.equal(gate.writes.length, 1);
    for (let index = 4; index <= 50; index++) save(index);
    await nextIteration();
    assert.equal(gate.writes.length, 1, "one write at a time");
    assert.deepEqual(done, []);
    await gate.releaseOne();
    assert.deepEqual(done, [1, 2, 3]);
    assert.equal(gate.writes.length, 2);
    await gate.releaseOne();
    assert.equal(done.length, 50);
    assert.deepEqual(
      done,
      entries(1, 50).map((item) => item.index),
    );
    assert.equal((await log.reopen()).lastIndex, 50);
  });

  it("starts the next write before acknowledging the previous one", async () => {
    const { log, gate } = await openGated();
    gate.block();
    let writesAtAck = 0;
    log.wal.save(batch({ entries: [entry(1)] }), () => {
      writesAtAck = gate.writes.length;
    });
    await nextIteration();
    log.wal.save(batch({ entries: [entry(2)] }), () => {});
    await gate.releaseOne();
    assert.equal(writesAtAck, 2);
    await gate.releaseOne();
    await log.close();
  });

  it("can be called from a callback", async () => {
    const { log } = await openGated();
    const last = await new Promise<number>((resolve) => {
      const next = (index: number): void => {
        log.wal.save(batch({ entries: [entry(index)] }), () =>
          index < 20 ? next(index + 1) : resolve(index),
        );
      };
      next(1);
    });
    assert.equal(last, 20);
    assert.equal((await log.reopen()).lastIndex, 20);
  });

  it("never calls back synchronously", async () => {
    const { log } = await openGated();
    for (const overrides of [{ entries: [entry(1)] }, { mustSync: false }, { mustSync: true }]) {
      let inside = true;
      const acknowledged = new Promise<void>((resolve) => {
        log.wal.save(batch(overrides), () => {
          assert.equal(inside, false);
          resolve();
        });
      });
      inside = false;
      await acknowledged;
    }
    await log.close();
  });

  it("splits a large batch into several frames", async () => {
    const { log, gate } = await openGated();
    const many = entries(1, 40, 1, 300_000);
    await log.save({ entries: many, hardState: hardState(1, 1n, 40) });
    assert.equal(gate.writes.length, 3);
    assert.ok(gate.writes.every((write) => write.length < 5 * 1024 * 1024));
    const contents = await log.reopen();
    assert.equal(contents.lastIndex, 40);
    assert.deepEqual(contents.entries[39], many[39]);
    assert.equal(contents.hardState?.commit, 40);
  });

  it("accepts an entry larger than a frame and a segment", async () => {
    const log = new SmallLog();
    await log.open(0, { segmentBytes: 64 * 1024 });
    const large = entry(2, 1, 9 * 1024 * 1024);
    for (const item of [entry(1), large, entry(3)]) await log.save({ entries: [item] });
    const contents = await log.reopen(0, { segmentBytes: 64 * 1024 });
    assert.deepEqual(contents.entries, [entry(1), large, entry(3)]);
    assert.equal(log.files().length, 3);
  });

  it("rejects an inconsistent batch and remains usable", async () => {
    const { log, gate } = await openGated();
    await log.save({ entries: entries(1, 5), hardState: hardState(1, 1n, 3) });
    const invalidBatches: [Partial<WalBatch>, RegExp][] = [
      [{ entries: [entry(7)] }, /entry 7 does not follow entry 5/],
      [{ entries: [entry(0)] }, /entry 0 does not follow/],
      [{ entries: [entry(6), entry(8)] }, /entry 8 does not follow entry 6/],
      [{ entries: [entry(6), entry(6)] }, /entry 6 does not follow entry 6/],
      [{ hardState: hardState(1, 1n, 6) }, /commit index 6 is beyond the last entry 5/],
      [{ entries: [entry(2)], hardState: hardState(1, 1n, 3) }, /commit index 3 is beyond the last entry 2/],
      [{ snapshot: snapshotAt(9, 1), entries: [entry(11)] }, /entry 11 does not follow entry 9/],
    ];
    const { length } = gate.writes;
    for (const [overrides, message] of invalidBatches) {
      assert.throws(
        () => log.wal.save(batch(overrides), () => assert.fail("acknowledged")),
        (error) => error instanceof AssertionError && message.test(error.message),
      );
    }
    await nextIteration();
    assert.equal(gate.writes.length, length, "nothing was written");
    await log.save({ entries: [entry(6)] });
    assert.equal(formatEntries((await log.reopen()).entries), "1@1 2@1 3@1 4@1 5@1 6@1");
  });

  it("survives an exception in a callback and rethrows it", async () => {
    const { log } = await openGated();
    const thrown = new Error("from a callback");
    // An exception in a microtask is reported to the process, where tests cannot catch it on every runtime.
    const queued: (() => void)[] = [];
    const { queueMicrotask: original } = globalThis;
    let second: Promise<void>;
    try {
      second = new Promise((resolve) => {
        log.wal.save(batch({ entries: [entry(1)] }), () => {
          globalThis.queueMicrotask = (callback) => void queued.push(callback);
          throw thrown;
        });
        log.wal.save(batch({ entries: [entry(2)] }), () => {
          globalThis.queueMicrotask = original;
          resolve();
        });
      });
      await second;
    } finally {
      globalThis.queueMicrotask = original;
    }
    assert.equal(queued.length, 1);
    assert.throws(() => queued[0]!(), thrown);
    assert.equal((await log.reopen()).lastIndex, 2);
  });
});

describe("a commit index update", () => {
  it("is written with the next batch", async () => {
    const { log, gate } = await openGated();
    await log.save({ entries: entries(1, 3), hardState: hardState(1, 1n, 0) });
    const { length } = gate.writes;
    await log.save({ hardState: hardState(1, 1n, 2), mustSync: false });
    await log.save({ hardState: hardState(1, 1n, 3), mustSync: false });
    assert.equal(gate.writes.length, length);
    await log.save({ entries: [entry(4)] });
    assert.equal(gate.writes.length, length + 1);
    assert.equal(log.clock.timers.size, 0);
    log.disk = log.disk.afterKill();
    assert.deepEqual((await log.open()).hardState, hardState(1, 1n, 3));
  });

  it("is written once after a delay if no batch follows", async () => {
    const { log, gate } = await openGated();
    await log.save({ entries: entries(1, 3), hardState: hardState(1, 1n, 0) });
    const { length } = gate.writes;
    await log.save({ hardState: hardState(1, 1n, 3), mustSync: false });
    assert.deepEqual(
      [...log.clock.timers].map((timer) => timer.delayMs),
      [lazyWriteDelayMs],
    );
    log.clock.fire();
    await nextIteration();
    assert.equal(gate.writes.length, length + 1);
    // An unchanged hard state is not written again.
    await log.save({ hardState: hardState(1, 1n, 3), mustSync: false });
    await log.save({ hardState: hardState(1, 1n, 3), mustSync: true });
    assert.equal(log.clock.timers.size, 0);
    assert.equal(gate.writes.length, length + 1);
    log.disk = log.disk.afterKill();
    assert.deepEqual((await log.open()).hardState, hardState(1, 1n, 3));
  });

  it("is written on close", async () => {
    const { log } = await openGated();
    await log.save({ entries: entries(1, 3), hardState: hardState(1, 1n, 0) });
    await log.save({ hardState: hardState(1, 1n, 2), mustSync: false });
    assert.deepEqual((await log.reopen()).hardState, hardState(1, 1n, 2));
  });

  it("is acknowledged after earlier batches", async () => {
    const { log, gate } = await openGated();
    gate.block();
    const order: string[] = [];
    log.wal.save(batch({ entries: [entry(1)], hardState: hardState(1, 1n, 0) }), () => order.push("entry"));
    log.wal.save(batch({ hardState: hardState(1, 1n, 1), mustSync: false }), () => order.push("commit"));
    await nextIteration();
    log.wal.save(batch({ mustSync: false }), () => order.push("nothing"));
    await nextIteration();
    assert.deepEqual(order, []);
    await gate.releaseOne();
    assert.deepEqual(order, ["entry", "commit", "nothing"]);
    gate.open();
    await log.close();
  });
});

describe("a vote or a new term", () => {
  it("is durable before it is acknowledged, even without mustSync", async () => {
    const { log, gate } = await openGated();
    for (const state of [hardState(1, 0n, 0), hardState(1, 5n, 0), hardState(2, 5n, 0)]) {
      const { length } = gate.writes;
      await log.save({ hardState: state, mustSync: false });
      assert.equal(gate.writes.length, length + 1);
    }
    log.disk = log.disk.afterKill();
    assert.deepEqual((await log.open()).hardState, hardState(2, 5n, 0));
  });
});

describe("after a failed write", () => {
  const faults = [
    { code: "ENOSPC", writtenBytes: 40 },
    { code: "EIO", writtenBytes: 1 },
    { code: "EROFS", writtenBytes: 20 },
    { code: "EIO", writtenBytes: 55 },
  ];
  for (const fault of faults) {
    const { code } = fault;
    it(`(${code} after ${fault.writtenBytes} bytes) all batches fail and nothing more is written`, async () => {
      const { log, gate } = await openGated();
      await log.save({ entries: [entry(1)] });
      const hook = log.disk.hook!;
      log.disk.hook = async (operation) => {
        await hook(operation);
        if (operation.kind !== "writeDurably") return undefined;
        // The write starts with the existing contents of its first sector.
        const held = framesEnd(log.disk.contentOf(operation.path)) - operation.position;
        return { code, writtenBytes: held + fault.writtenBytes };
      };
      const errors: (Error | undefined)[] = [];
      const recordError = (error?: Error): void => void errors.push(error);
      log.wal.save(batch({ entries: [entry(2)] }), recordError);
      await nextIteration();
      log.wal.save(batch({ entries: [entry(3)] }), recordError);
      while (errors.length < 2) await nextIteration();
      log.disk.hook = hook;
      const { length } = gate.writes;
      log.wal.save(batch({ entries: [entry(4)] }), recordError);
      log.wal.save(batch({ mustSync: false }), recordError);
      log.wal.release(1 as never, 1);
      await nextIteration();
      assert.equal(errors.length, 4);
      for (const error of errors) {
        assert.equal(error?.name, "WalIoError");
        assert.equal((error as { code?: string }).code, code);
        assert.match(error!.message, new RegExp(`cannot write /d/log/.*wal: .*\\(${code}\\)`));
      }
      assert.equal(gate.writes.length, length);
      await log.close();
      // The acknowledged entry survives and the partially written one does not.
      assert.equal(formatEntries((await log.open()).entries), "1@1");
      assert.match(log.warnings.join(), /repaired a torn write/);
      await log.save({ entries: [entry(2, 2)] });
      assert.equal(formatEntries((await log.reopen()).entries), "1@1 2@2");
    });
  }

  it("to a new segment, the WAL also fails", async () => {
    const log = new SmallLog();
    await log.open(0, { segmentBytes: 4096 });
    log.disk.hook = ({ kind }) => (kind === "rename" ? { code: "EIO" } : undefined);
    let acknowledged = 0;
    await assert.rejects(
      async () => {
        for (let index = 1; index <= 20; index++) {
          await log.save({ entries: [entry(index, 1, 500)] });
          acknowledged = index;
        }
      },
      { name: "WalIoError", code: "EIO" },
    );
    await log.close();
    log.disk.hook = undefined;
    assert.equal((await log.open()).lastIndex, acknowledged);
  });
});

describe("an idle WAL", () => {
  it("writes nothing", async () => {
    const { log } = await openGated();
    await log.save({ entries: [entry(1)], hardState: hardState(1, 1n, 0) });
    const seen: string[] = [];
    log.disk.hook = ({ kind }) => {
      seen.push(kind);
      return undefined;
    };
    log.clock.fire();
    await nextIteration();
    await log.save({ mustSync: false });
    await log.save({ mustSync: true });
    assert.deepEqual(seen, []);
    assert.equal(log.clock.timers.size, 0);
    await log.close();
    assert.deepEqual(seen, ["close"]);
  });
});

describe("close", () => {
  it("waits for pending batches, is idempotent, and rejects later batches", async () => {
    const { log, gate } = await openGated();
    gate.block();
    let saved = false;
    log.wal.save(batch({ entries: [entry(1)] }), () => {
      saved = true;
    });
    const closing = log.close();
    await nextIteration();
    assert.equal(saved, false);
    await gate.releaseOne();
    await closing;
    assert.equal(saved, true);
    await log.close();
    await assert.rejects(log.save({ entries: [entry(2)] }), /the log is closed/);
  });
});

describe("sync latency", () => {
  it("is reported for each durable write, with a warning if it is slow", async () => {
    const { log } = await openGated();
    const hook = log.disk.hook!;
    let tookMs = 2;
    log.disk.hook = (operation) => {
      if (operation.kind === "persist") log.clock.nowMs += tookMs;
      return hook(operation);
    };
    await log.save({ entries: [entry(1)] });
    tookMs = 1500;
    await log.save({ entries: [entry(2)] });
    assert.deepEqual(log.syncs, [0.002, 1.5]);
    assert.deepEqual(log.warnings, ['slow fdatasync {"took":"1.5s","expected-duration":"1s"}']);
    await log.close();
  });
});

describe("each write", () => {
  it("covers complete sectors and preserves the first sector's contents, also after reopening", async () => {
    const { log, gate } = await openGated();
    for (let index = 1; index <= 100; index++) {
      if (index % 30 === 0) await log.reopen(0, { segmentBytes: 8192 });
      await log.save({ entries: [entry(index, 1, 5 * index)] });
    }
    assert.ok(gate.writes.length >= 100);
    for (const { path, position, length } of gate.writes) {
      // A segment's header and first frame are written to a temporary file, which is then renamed.
      if (!path.endsWith(".tmp")) assert.deepEqual([position % 512, length % 512], [0, 0]);
    }
    assert.equal((await log.reopen()).lastIndex, 100);
  });
});

describe("preallocation", () => {
  it("applies only to small writes, covers several at a time, and stays within the segment size", async () => {
    const { log, gate } = await openGated();
    for (let index = 1; index <= 400; index++) await log.save({ entries: [entry(index, 1, 300)] });
    const small = gate.writes.map((write) => write.length);
    const filling = small.filter((length) => length > 60_000);
    assert.equal(filling.length, 3);
    assert.ok(small.filter((length) => length <= 1024).length === 397);
    await log.save({ entries: entries(401, 900, 1, 500) });
    assert.ok(gate.writes.at(-1)!.length < 500 * 540);
    await log.reopen(0, { segmentBytes: 8192 });
    for (let index = 901; index <= 960; index++) await log.save({ entries: [entry(index, 1, 300)] });
    for (const path of log.disk.paths().slice(1)) assert.ok(log.disk.contentOf(path).length <= 8192, path);
    assert.equal((await log.reopen()).lastIndex, 960);
  });
});
