import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Round, shortfalls } from "./comparison.ts";
import { type ClientRecord, countClient, type Measure, sumCounts } from "./counts.ts";
import type { Observation } from "./workload.ts";

const key = "key";
const lock = { key, kind: "lock", startMs: 0, endMs: 1 } as const;
const put = { key, kind: "put", value: "a", startMs: 2, endMs: 3 } as const;
const event = { key, kind: "event", revision: 2, endMs: 4 } as const;
const change = { key, value: "a", revision: 2, lease: 0n };

/** Returns the counts that are not zero. */
function problemsOf(observations: Observation[], more: Partial<ClientRecord> = {}) {
  const record = { observations, applied: [change], wasLockDeleted: false, ...more };
  const counts = Object.entries(countClient(record, { fromMs: 100, toMs: 200 }));
  return Object.fromEntries(counts.filter(([name, count]) => name !== "calls" && count > 0));
}

describe("the availability suite's counts", () => {
  it("are zero if all is well", () => {
    assert.deepEqual(problemsOf([lock, put, event]), {});
  });

  it("include errors and late responses", () => {
    const slowGet = { key, kind: "get", startMs: 100, endMs: 6_000 } as const;
    assert.deepEqual(problemsOf([{ ...put, error: "timeout" }, event]), { "failed writes": 1 });
    assert.deepEqual(problemsOf([put, event, slowGet]), { "failed reads": 1, "failed once noticed": 1 });
  });

  it("include a put that was applied twice", () => {
    const applied = [change, { ...change, revision: 3 }];
    assert.deepEqual(problemsOf([put, event, { ...event, revision: 3 }], { applied }), { duplicates: 1 });
  });

  it("include repeated, late and missed events", () => {
    assert.deepEqual(problemsOf([put, event, event]), { duplicates: 1 });
    assert.deepEqual(problemsOf([put, { ...event, endMs: 6_000 }]), { "late events": 1 });
    assert.deepEqual(problemsOf([put]), { "missed events": 1 });
  });

  it("include a lease that only the cluster or only the client considers lost", () => {
    assert.deepEqual(problemsOf([lock, put, event], { wasLockDeleted: true }), { "lost leases": 1 });
    assert.deepEqual(problemsOf([lock, put, event, { key, kind: "lost", endMs: 5 }]), { "lost leases": 1 });
  });

  it("include a failed wait, apart from the failed calls", () => {
    const wait = { key, kind: "failed wait", error: "compacted", endMs: 5 } as const;
    assert.deepEqual(problemsOf([lock, put, event, wait]), { "failed waits": 1 });
  });
});

describe("the availability suite's verdict", () => {
  function round(etcd: number, etclite: number, measure: Measure = "failed writes"): Round {
    const library = { name: "clientv3", command: [""], followsRedirects: true } as const;
    const trial = (count: number) => [
      { library, records: [], counts: { ...sumCounts([]), [measure]: count } },
    ];
    return { etcd: trial(etcd), etclite: trial(etclite) };
  }

  it("reports a single failure that recurs in every round", () => {
    assert.deepEqual(shortfalls({}, [round(0, 1), round(0, 1)]), [
      "clientv3, failed writes: 1,1 (etcd: 0,0)",
    ]);
  });

  it("reports a worse median, even if one round is as good as etcd's", () => {
    assert.equal(shortfalls({}, [round(0, 20), round(0, 0), round(1, 20)]).length, 1);
    assert.equal(shortfalls({}, [round(0, 20), round(0, 0), round(1, 0)]).length, 0);
  });

  it("accepts counts within etcd's own variation", () => {
    assert.deepEqual(shortfalls({}, [round(58, 60), round(60, 61)]), []);
  });

  it("does not excuse a sick member because etcd fails too", () => {
    const rounds = [round(60, 1, "failed once noticed")];
    assert.equal(shortfalls({}, rounds).length, 0);
    assert.equal(shortfalls({ isSickState: true }, rounds).length, 1);
  });

  it("does not excuse a watch that has lost its position, or a failed wait", () => {
    assert.equal(shortfalls({}, [round(0, 1, "missed events")]).length, 1);
    assert.equal(shortfalls({}, [round(0, 1, "failed waits")]).length, 1);
  });
});
