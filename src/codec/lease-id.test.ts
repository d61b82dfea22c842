import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { expiryMsOf, isInPayloadRange, isLeaseOf, LeaseKind, leaseIdOf, timedPayloadOf } from "./lease-id.ts";

const key = Uint8Array.of(0x61);

describe("the layout of lease IDs", () => {
  it("keeps the IDs that stores already hold", () => {
    assert.equal(leaseIdOf(LeaseKind.key, key, 1), 0x1e50c2abfn);
    assert.equal(leaseIdOf(LeaseKind.timedKey, key, 1), 0x180734cafn);
    assert.equal(expiryMsOf(0x180734cafn), Date.UTC(2025, 0, 1, 0, 0, 1));
  });

  it("recognizes an ID only with its kind and its subject", () => {
    const id = leaseIdOf(LeaseKind.timedKey, key, 77);
    assert.equal(isLeaseOf(LeaseKind.timedKey, key, id), true);
    assert.equal(isLeaseOf(LeaseKind.key, key, id), false);
    assert.equal(isLeaseOf(LeaseKind.timedKey, Uint8Array.of(0x62), id), false);
    for (let bit = 0n; bit < 63n; bit++)
      assert.equal(isLeaseOf(LeaseKind.timedKey, key, id ^ (1n << bit)), false);
  });

  it("rounds a time of expiry up", () => {
    const id = leaseIdOf(LeaseKind.timedKey, key, timedPayloadOf(Date.UTC(2030, 0) + 1));
    assert.equal(expiryMsOf(id), Date.UTC(2030, 0) + 1000);
  });

  it("holds the times from 2025 to 2093", () => {
    const years = [1970, 2024, 2026, 2093, 2094];
    assert.deepEqual(
      years.filter((year) => isInPayloadRange(Date.UTC(year, 0))),
      [2026, 2093],
    );
  });
});
