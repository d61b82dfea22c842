import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { versionOverheadBytes } from "../mvcc/overlay/memtable.ts";
import { WritePace } from "./write-pace.ts";

const entryBytes = 300;
const bytesEach = entryBytes + versionOverheadBytes;

const entries = (count: number, length = entryBytes): Entry[] =>
  Array.from({ length: count }, (_, i) => ({
    type: EntryType.normal,
    term: 1 as Term,
    index: i as RaftIndex,
    data: new Uint8Array(length),
  }));

/** The previous memtable was 1 MB and took one second. The next, of equal size, starts at 1000 ms. */
function setUp() {
  const pace = new WritePace();
  pace.start(1_000_000, 0);
  pace.end(1000);
  pace.start(1_000_000, 1000);
  return pace;
}

describe("WritePace", () => {
  it("spreads the remaining capacity over the remaining write time", () => {
    const pace = setUp();
    const waiting = entries(10_000);
    let capacityBytes = 1_000_000;
    const admitted: number[] = [];
    for (let nowMs = 1000; nowMs < 2000; nowMs += 5) {
      const count = pace.admit(waiting, capacityBytes, nowMs);
      admitted.push(count);
      capacityBytes -= count * bytesEach;
    }
    const firstHalf = admitted.slice(0, 100).reduce((sum, count) => sum + count, 0);
    const all = admitted.reduce((sum, count) => sum + count, 0);
    const fits = 1_000_000 / bytesEach;
    assert.ok(firstHalf > 0.4 * fits && firstHalf < 0.6 * fits, `${firstHalf} of ${fits} in half the time`);
    assert.ok(all > 0.8 * fits && all <= fits + 1, `${all} of ${fits}`);
    assert.ok(Math.max(...admitted) <= 50, "a burst is limited to 20 ms of credit");
  });

  it("admits less and less when a write takes longer than expected", () => {
    const pace = setUp();
    const waiting = entries(10_000);
    let capacityBytes = 1_000_000;
    for (let nowMs = 3000; nowMs < 9000; nowMs += 5) {
      capacityBytes -= pace.admit(waiting, capacityBytes, nowMs) * bytesEach;
    }
    assert.ok(capacityBytes > -bytesEach);
  });

  it("ignores an empty memtable when estimating throughput", () => {
    const pace = setUp();
    pace.end(2000);
    pace.start(0, 2000);
    pace.end(2003);
    pace.start(1_000_000, 2003);
    assert.ok(pace.admit(entries(100), 1_000_000, 2010) > 0);
  });

  it("admits a large entry and delays later ones in proportion to its size", () => {
    const pace = setUp();
    const waiting = [...entries(1, 100_000), ...entries(100)];
    assert.equal(pace.admit(waiting, 1_000_000, 1005), 1);
    assert.equal(pace.admit(entries(100), 900_000, 1010), 0);
    let waitedMs = 10;
    while (pace.admit(entries(1), 900_000, 1000 + waitedMs) === 0) waitedMs += 5;
    assert.ok(waitedMs > 70 && waitedMs < 130, `${waitedMs} ms`);
  });
});
