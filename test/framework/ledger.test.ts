import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { assertNothingLost, Ledger, type Observation, revisionsOf } from "./ledger.ts";

/** Confirms 100 writes, after `change` has replaced each of their observations by any number of others. */
function confirmWith(change: (observation: Observation) => Observation[]): Promise<void> {
  const ledger = new Ledger();
  const confirmed = ledger.confirm();
  for (let revision = 2; revision < 102; revision++) {
    for (const kind of ["acknowledged", "watched put"] as const)
      for (const changed of change({ kind, key: `/app/${revision}`, revision })) ledger.add(changed);
  }
  return confirmed;
}

/** Replaces only the event of revision 50. */
const confirmWithEvent = (change: (event: Observation) => Observation[]) =>
  confirmWith((seen) => (seen.kind === "watched put" && seen.revision === 50 ? change(seen) : [seen]));

describe("the ledger of a load", () => {
  it("accepts a complete history", () => confirmWith((seen) => [seen]));

  it("rejects a missing or repeated event", async () => {
    const [missing, repeated] = [() => [], (event: Observation) => [event, event]];
    await assert.rejects(confirmWithEvent(missing), /got revision 51, expected 50/);
    await assert.rejects(confirmWithEvent(repeated), /got revision 50, expected 51/);
  });

  it("rejects a revision that was issued twice", async () => {
    const confirmed = confirmWithEvent((event) => [{ ...event, key: "/app/other" }]);
    await assert.rejects(confirmed, /lacks the acknowledged write of \/app\/50/);
  });

  it("rejects the loss of the renewed lease", async () => {
    const confirmed = confirmWithEvent((event) => [{ ...event, kind: "watched delete", key: "/app/leased" }]);
    await assert.rejects(confirmed, /leased was deleted/);
  });

  it("expects only the writes up to a restore's revision, and those after the restore", () => {
    const ledger = new Ledger();
    for (const revision of [2, 4, 3]) ledger.acknowledge(`key ${revision}`, revision);
    assert.equal(ledger.lastRevision, 4);

    assert.equal(ledger.rollBackTo(3), 1);
    ledger.acknowledge("later", 9);
    assert.deepEqual(ledger.permanent, { "key 2": 2, "key 3": 3, later: 9 });
  });

  it("does not take earlier writes for progress", async () => {
    const ledger = new Ledger();
    ledger.acknowledge("earlier", 2);
    await assert.rejects(ledger.progress(1, { timeoutMs: 0 }), /timed out/);
  });

  it("reads revisions from JSON", () => {
    assert.deepEqual(revisionsOf({ kvs: [{ key: "YQ==", mod_revision: "7" }] }), { a: 7 });
    assert.deepEqual(revisionsOf({}), {});
  });

  it("rejects a store that lacks a write, or has another revision of it", () => {
    assertNothingLost({ a: 2, b: 3 }, { a: 2 });
    for (const stored of [{}, { a: 3 }]) assert.throws(() => assertNothingLost(stored, { a: 2 }), /is lost/);
  });
});
