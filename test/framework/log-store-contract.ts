/** The contract of `LogStore`, as checks that run against any implementation. */
import assert from "node:assert/strict";
import type { LogPosition } from "../../src/codec/raftpb/entry.ts";
import type { ClusterId, RaftIndex, Term } from "../../src/lib/ids.ts";
import {
  CorruptLogError,
  type LogRecord,
  type LogStore,
  LogStoreError,
  type NewSnapshot,
  type StoredSnapshot,
} from "../../src/replication/shared-log/log-store.ts";

/** Opens another connection to the same log. */
type Connect = () => LogStore | Promise<LogStore>;

export interface ContractCheck {
  readonly name: string;
  /**
   * Rejects if the contract is violated. `connect` must refer to a location without a log. Closes the stores
   * that it opens.
   */
  run(connect: Connect): Promise<void>;
}

export const testClusterId = 0xffff_ffff_ffff_fffen as ClusterId;

export const positionAt = (index: number, term = 1): LogPosition => ({
  index: index as RaftIndex,
  term: term as Term,
});

/** Bytes in which every value occurs, given a length of at least 256. */
export function testBytes(length: number, seed = 0): Uint8Array {
  const bytes = new Uint8Array(length);
  for (let at = 0; at < length; at++) bytes[at] = at + (at >> 8) + seed;
  return bytes;
}

export const testRecord = (
  first: number,
  last = first,
  term = 1,
  data = testBytes(10, first),
): LogRecord => ({
  firstIndex: first as RaftIndex,
  lastIndex: last as RaftIndex,
  term: term as Term,
  data,
});

/** An element of `parts` that is a function is awaited at that point of the upload. */
export function testSnapshot(
  position: LogPosition,
  parts: readonly (Uint8Array | (() => unknown))[] = [testBytes(5, position.index)],
): NewSnapshot {
  async function* generate(): AsyncIterable<Uint8Array> {
    for (const part of parts) {
      if (typeof part === "function") await part();
      else yield part;
    }
  }
  return { position, parts: generate() };
}

export const appendTo = (store: LogStore, record: LogRecord, previousTerm = 1): Promise<boolean> =>
  store.append(record, previousTerm as Term);

export async function readFrom(store: LogStore, index: number, bytesMax = 1 << 30) {
  const { clusterId, records, end } = await store.read(index as RaftIndex, bytesMax);
  return { clusterId, records, end };
}

/** The first index of each record that a read returns. */
export const firstIndexes = async (store: LogStore, index: number, bytesMax?: number): Promise<number[]> =>
  (await readFrom(store, index, bytesMax)).records.map(({ firstIndex }) => firstIndex);

async function partsOf(snapshot: StoredSnapshot, skipped = 0): Promise<Uint8Array[]> {
  const parts: Uint8Array[] = [];
  for await (const part of snapshot.parts(skipped)) parts.push(part);
  return parts;
}

/** The parts of the newest snapshot. */
export async function newestParts(store: LogStore): Promise<Uint8Array[]> {
  return partsOf((await store.inspect())!.snapshots[0]!);
}

export const isTransient = (cause: unknown): boolean => cause instanceof LogStoreError && !cause.isPermanent;

/** Creates a log in term 1 whose records are 1, 2 to 4, 5 to 7, 8 to 10 and 11 to 13. */
export async function createTestLog(store: LogStore): Promise<void> {
  assert.equal(await store.create(testClusterId, testRecord(1)), true);
  for (const first of [2, 5, 8, 11]) assert.equal(await appendTo(store, testRecord(first, first + 2)), true);
}

function check(name: string, body: (store: LogStore, connect: Connect) => Promise<void>): ContractCheck {
  async function run(connect: Connect): Promise<void> {
    const opened: LogStore[] = [];
    const open = async () => {
      const store = await connect();
      opened.push(store);
      return store;
    };
    try {
      await body(await open(), open);
    } finally {
      await Promise.all(opened.map((store) => store.close()));
    }
  }
  return { name, run };
}

const creation = [
  check("creates a log once", async (store, connect) => {
    assert.equal(await store.inspect(), undefined);
    assert.equal(await store.create(testClusterId, testRecord(7, 7, 3)), true);
    const other = await connect();
    assert.equal(await other.create(1n as ClusterId, testRecord(1), testSnapshot(positionAt(1))), false);
    const summary = await other.inspect();
    assert.deepEqual([summary?.clusterId, summary?.snapshots[0]], [testClusterId, undefined]);
    const expected = { clusterId: testClusterId, records: [testRecord(7, 7, 3)], end: positionAt(7, 3) };
    assert.deepEqual(await readFrom(other, 7), expected);
    assert.deepEqual(await firstIndexes(other, 6), []);
  }),

  check("shows each read by a leader, and no other read, to other connections", async (store, connect) => {
    await createTestLog(store);
    const other = await connect();
    const pulses = new Set<string>();
    for (const isLeader of [false, false, true, false, true]) {
      await store.read(13 as RaftIndex, 0, true, isLeader);
      pulses.add((await other.read(13 as RaftIndex, 0)).pulse);
    }
    assert.equal(pulses.size, 3);
  }),

  check("settles a log with or without a record, one caller at a time", async (store, connect) => {
    await createTestLog(store);
    assert.equal((await store.read(13 as RaftIndex, 0)).move, undefined);
    await store.settle(() => undefined);
    const stores = [store, await connect(), await connect()];
    await Promise.all(
      stores.map((one) => one.settle(({ end }) => testRecord(end.index + 1, end.index + 1, end.term + 1))),
    );
    const { end, move } = await store.read(13 as RaftIndex, 0);
    assert.deepEqual([end, move], [positionAt(16, 4), undefined]);
  }),

  check("lets one of several simultaneous creators win", async (store, connect) => {
    const stores = [store, await connect(), await connect()];
    const results = await Promise.all(
      stores.map((one, at) => {
        const snapshot = testSnapshot(positionAt(1, at + 1), [testBytes(3, at)]);
        return one.create(BigInt(at + 1) as ClusterId, testRecord(1, 1, at + 1), snapshot);
      }),
    );
    assert.deepEqual(results.toSorted(), [false, false, true]);
    const winner = results.indexOf(true);
    const { clusterId, end } = await readFrom(store, 1);
    assert.deepEqual([clusterId, end], [BigInt(winner + 1), positionAt(1, winner + 1)]);
    assert.deepEqual(await newestParts(store), [testBytes(3, winner)]);
  }),

  check("creates nothing if the snapshot's source fails", async (store) => {
    const failure = new Error("the source failed");
    const snapshot = testSnapshot(positionAt(1), [testBytes(3), () => Promise.reject(failure)]);
    await assert.rejects(store.create(testClusterId, testRecord(1), snapshot), (cause) => cause === failure);
    assert.equal(await store.inspect(), undefined);
    assert.equal(await store.create(testClusterId, testRecord(1)), true);
  }),

  check("rejects calls once it is closed", async (store) => {
    await store.create(testClusterId, testRecord(1));
    const pending = assert.rejects(readFrom(store, 1), LogStoreError);
    await store.close();
    await pending;
    await assert.rejects(appendTo(store, testRecord(2)), LogStoreError);
    await assert.rejects(store.inspect(), LogStoreError);
  }),
];

const appending = [
  check("appends only after the last index and term", async (store) => {
    await createTestLog(store);
    for (const first of [1, 11, 12, 13, 15])
      assert.equal(await appendTo(store, testRecord(first, 20, 2)), false);
    assert.equal(await appendTo(store, testRecord(14, 14, 2), 2), false);
    assert.deepEqual((await readFrom(store, 14)).end, positionAt(13));
    assert.equal(await appendTo(store, testRecord(14, 14, 2)), true);
    assert.equal(await appendTo(store, testRecord(14, 14, 2)), false);
    assert.equal(await appendTo(store, testRecord(15)), false);
    assert.deepEqual((await readFrom(store, 1)).end, positionAt(14, 2));
  }),

  check("gives each position to one of several simultaneous appends", async (store, connect) => {
    await store.create(testClusterId, testRecord(1));
    const stores = [store, await connect(), await connect()];
    let end = positionAt(1);
    for (let round = 1; round <= 20; round++) {
      const records = stores.map((_, at) => testRecord(end.index + 1, end.index + 1 + at, round * 10 + at));
      const results = await Promise.all(stores.map((one, at) => appendTo(one, records[at]!, end.term)));
      assert.deepEqual(results.toSorted(), [false, false, true]);
      const read = await readFrom(stores[round % 3]!, end.index + 1);
      assert.deepEqual(read.records, [records[results.indexOf(true)]]);
      end = read.end;
    }
  }),

  check("runs overlapping calls in order", async (store) => {
    await store.create(testClusterId, testRecord(1));
    // The first read on a connection may take several statements.
    await readFrom(store, 1);
    const calls = [appendTo(store, testRecord(2)), firstIndexes(store, 1), appendTo(store, testRecord(3))];
    assert.deepEqual(await Promise.all(calls), [true, [1, 2], true]);
  }),

  check("preserves every byte value, large records and large numbers", async (store) => {
    const max = Number.MAX_SAFE_INTEGER;
    const records = [
      testRecord(max - 3, max - 3, max - 1, testBytes(300).subarray(7, 290)),
      testRecord(max - 2, max, max, testBytes(1_600_000)),
    ];
    await store.create(testClusterId, records[0]!);
    assert.equal(await appendTo(store, records[1]!, max), false);
    assert.equal(await appendTo(store, records[1]!, max - 1), true);
    assert.deepEqual(await readFrom(store, max - 3), {
      clusterId: testClusterId,
      records,
      end: positionAt(max, max),
    });
  }),

  check("reads from the record that holds the index, up to the byte limit", async (store) => {
    await createTestLog(store);
    assert.deepEqual(await firstIndexes(store, 1), [1, 2, 5, 8, 11]);
    for (const index of [5, 6, 7]) assert.deepEqual(await firstIndexes(store, index), [5, 8, 11]);
    for (const index of [13, 14, 1000]) assert.deepEqual(await firstIndexes(store, index), [11]);
    for (const bytesMax of [0, 1, 10]) assert.deepEqual(await firstIndexes(store, 3, bytesMax), [2]);
    for (const bytesMax of [11, 20]) assert.deepEqual(await firstIndexes(store, 3, bytesMax), [2, 5]);
    assert.deepEqual((await readFrom(store, 1, 1)).end, positionAt(13));
  }),

  check("omits the data of a record that ends at or before the index, on request", async (store) => {
    await createTestLog(store);
    const read = async (index: number) => (await store.read(index as RaftIndex, 10, true)).records;
    const omitted = (first: number) => testRecord(first, first + 2, 1, new Uint8Array(0));
    assert.deepEqual(await read(3), [testRecord(2, 4)]);
    assert.deepEqual(await read(4), [omitted(2), testRecord(5, 7)]);
    for (const index of [13, 1000]) assert.deepEqual(await read(index), [omitted(11)]);
  }),
];

const snapshots = [
  check("stores a snapshot and reports the size of the log after it", async (store, connect) => {
    await createTestLog(store);
    await appendTo(store, testRecord(14, 14, 1, testBytes(100_000)));
    await appendTo(store, testRecord(15, 15, 1, testBytes(10_000)));
    assert.ok((await store.inspect())!.bytesAfterSnapshot >= 110_000);
    const parts = [testBytes(1 << 20), ...Array.from({ length: 11 }, (_, at) => testBytes(1, at))];
    assert.equal(await store.putSnapshot(testSnapshot(positionAt(14), parts)), true);
    assert.equal(await store.putSnapshot(testSnapshot(positionAt(9))), true);
    const other = await connect();
    const {
      snapshots: [newestSnapshot],
      bytesAfterSnapshot,
    } = (await other.inspect())!;
    assert.deepEqual([newestSnapshot?.position, newestSnapshot?.bytes], [positionAt(14), (1 << 20) + 11]);
    assert.ok(newestSnapshot!.ageMs >= 0 && newestSnapshot!.ageMs < 600_000);
    assert.ok(bytesAfterSnapshot >= 10_000 && bytesAfterSnapshot < 20_000, `${bytesAfterSnapshot} bytes`);
    assert.deepEqual(await newestParts(other), parts);
    assert.deepEqual(await partsOf(newestSnapshot!, 5), parts.slice(5));
  }),

  check("publishes only a complete snapshot of a position in the log", async (store) => {
    await createTestLog(store);
    assert.equal(await store.putSnapshot(testSnapshot(positionAt(14))), false);
    assert.equal(await store.putSnapshot(testSnapshot(positionAt(6, 2))), false);
    const failure = new Error("the source failed");
    const failing = testSnapshot(positionAt(6), [testBytes(3), () => Promise.reject(failure)]);
    await assert.rejects(store.putSnapshot(failing), (cause) => cause === failure);
    assert.equal((await store.inspect())?.snapshots[0], undefined);
    assert.equal(await store.putSnapshot(testSnapshot(positionAt(6), [testBytes(4, 9)])), true);
    assert.deepEqual(await newestParts(store), [testBytes(4, 9)]);
  }),

  check("keeps simultaneous uploads of one index apart", async (store, connect) => {
    await createTestLog(store);
    const other = await connect();
    const parts = [testBytes(2, 7), testBytes(2, 8)];
    const overtake = async () =>
      assert.equal(await other.putSnapshot(testSnapshot(positionAt(6), parts)), true);
    assert.equal(
      await store.putSnapshot(testSnapshot(positionAt(6), [testBytes(3), overtake, testBytes(4)])),
      false,
    );
    assert.equal(await store.putSnapshot(testSnapshot(positionAt(3))), true);
    assert.deepEqual(await newestParts(store), parts);
  }),
];

const trimming = [
  check("trims up to the record of the second-newest snapshot", async (store) => {
    await createTestLog(store);
    await store.trim();
    await store.putSnapshot(testSnapshot(positionAt(6)));
    await store.trim();
    assert.deepEqual(await firstIndexes(store, 1), [1, 2, 5, 8, 11]);
    await store.putSnapshot(testSnapshot(positionAt(13)));
    await store.trim();
    assert.deepEqual(await readFrom(store, 4), {
      clusterId: testClusterId,
      records: [],
      end: positionAt(13),
    });
    assert.deepEqual(await firstIndexes(store, 5), [5, 8, 11]);
    assert.deepEqual(await newestParts(store), [testBytes(5, 13)]);
    assert.equal(await appendTo(store, testRecord(2, 2, 2)), false, "a trimmed position is not free");
    assert.equal(await store.putSnapshot(testSnapshot(positionAt(3))), false);
    assert.equal(await appendTo(store, testRecord(14)), true);
  }),

  check("keeps two snapshots, and fails the download of an older one", async (store) => {
    await createTestLog(store);
    const stored = [];
    for (const index of [3, 6, 9]) {
      await store.putSnapshot(testSnapshot(positionAt(index)));
      stored.push((await store.inspect())!.snapshots[0]!);
    }
    await store.trim();
    await assert.rejects(partsOf(stored[0]!), CorruptLogError);
    assert.deepEqual(await partsOf(stored[1]!), [testBytes(5, 6)]);
  }),

  check("keeps what a suspect snapshot falls back to, and lets a new one replace it", async (store) => {
    await createTestLog(store);
    const listed = async () =>
      (await store.inspect())!.snapshots
        .map(({ position, isSuspect }) => `${position.index}${isSuspect ? "?" : ""}`)
        .join();
    const put = async (index: number) => {
      assert.equal(await store.putSnapshot(testSnapshot(positionAt(index))), true);
      await store.trim();
      assert.equal(await store.needsSnapshot(), false);
    };
    const report = async (index: number) => {
      await store.reportCorruption(index as RaftIndex);
      return store.needsSnapshot();
    };
    for (const index of [3, 6]) await put(index);
    assert.deepEqual([await report(14), await report(6), await listed()], [false, true, "3,6?"]);
    await put(9);
    assert.deepEqual([await listed(), await firstIndexes(store, 3)], ["9,3,6?", [2, 5, 8, 11]]);
    assert.deepEqual([await report(9), await report(11), await listed()], [true, true, "3,9?,6?"]);
    await put(11);
    assert.equal(await listed(), "11,3,9?");
    assert.deepEqual(await partsOf((await store.inspect())!.snapshots[1]!), [testBytes(5, 3)]);
  }),

  check("does not publish an upload that a trim has overtaken", async (store, connect) => {
    await createTestLog(store);
    const other = await connect();
    const overtake = async () => {
      for (const index of [6, 9]) await other.putSnapshot(testSnapshot(positionAt(index)));
      await other.trim();
    };
    // The record of index 5 stays, so only the missing part can prevent the publication.
    assert.equal(
      await store.putSnapshot(testSnapshot(positionAt(5), [testBytes(3), overtake, testBytes(4)])),
      false,
    );
  }),
];

/** With `node:test`: `for (const { name, run } of logStoreContract) it(name, () => run(newLocation()));` */
export const logStoreContract: readonly ContractCheck[] = [
  ...creation,
  ...appending,
  ...snapshots,
  ...trimming,
];
