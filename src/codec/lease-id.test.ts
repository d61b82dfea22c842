import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  expiryMsOf,
  isInPayloadRange,
  isLeaseOf,
  isLeaseOfOwner,
  LeaseKind,
  leaseIdOf,
  ownerLeaseIdOf,
  pastTest,
  timedPayloadOf,
} from "./lease-id.ts";

const key = Uint8Array.of(0x61);

describe("the layout of lease IDs", () => {
  it("keeps the IDs that stores already hold", () => {
    assert.equal(leaseIdOf(LeaseKind.key, key, 1), 0x1e50c2abfn);
    assert.equal(leaseIdOf(LeaseKind.timedKey, key, 1), 0x180734cafn);
    assert.equal(expiryMsOf(0x180734cafn), Date.UTC(2025, 0, 1, 0, 0, 1));
  });

  it("counts an ID as past from its time of expiry on, whatever its checksum", () => {
    for (const id of [77n << 32n, (78n << 32n) - 1n]) {
      const results = [-1, 0, 999].map((afterMs) => pastTest(expiryMsOf(id) + afterMs)(id));
      assert.deepEqual(results, [false, true, true]);
    }
    assert.deepEqual([1n, -1n].map(pastTest(Date.UTC(2030, 0))), [false, false]);
  });

  it("recognizes an ID only with its kind and its subject", () => {
    const id = leaseIdOf(LeaseKind.timedKey, key, 77);
    assert.equal(isLeaseOf(LeaseKind.timedKey, key, id), true);
    assert.equal(isLeaseOf(LeaseKind.key, key, id), false);
    assert.equal(isLeaseOf(LeaseKind.timedKey, Uint8Array.of(0x62), id), false);
    for (let bit = 0n; bit < 63n; bit++)
      assert.equal(isLeaseOf(LeaseKind.timedKey, key, id ^ (1n << bit)), false);
  });

  it("recognizes the leases of an owner, also after its count has wrapped around", () => {
    const isOwn = isLeaseOfOwner(key);
    for (const count of [0, 1, 2 ** 20 - 1, 2 ** 20, 2 ** 40]) {
      const id = ownerLeaseIdOf(key, count);
      assert.equal(isOwn(id), true);
      assert.equal(isLeaseOfOwner(Uint8Array.of(0x62))(id), false);
      assert.ok(id > 0n && expiryMsOf(id) > Date.UTC(2059, 0));
    }

    // The checksum alone does not suffice.
    assert.equal(isOwn(leaseIdOf(LeaseKind.owner, key, 1)), false);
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
