import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { assertNothingLost, Ledger, type Observation } from "./ledger.ts";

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

  it("rejects a store that lacks a write, or has another revision of it", () => {
    assertNothingLost({ a: 2, b: 3 }, { a: 2 });
    for (const stored of [{}, { a: 3 }]) assert.throws(() => assertNothingLost(stored, { a: 2 }), /is lost/);
  });
});
