import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Prng } from "../../lib/testing/prng.ts";
import type { MetaChange } from "../../storage/backend/backend.ts";
import {
  asRevoked,
  certificatesMax,
  countFacts,
  type KnownCertificate,
  retiredMax,
  revokedMax,
  type TrustFacts,
  TrustState,
} from "./trust-state.ts";

const idOf = (number: number) => number.toString(16).padStart(12, "0");
const certificateOf = (number: number): KnownCertificate => ({
  serial: idOf(number),
  user: "app",
  secretId: idOf(0),
  expiresMs: number,
  status: "valid",
});
const listing = (...certificates: KnownCertificate[]): TrustFacts => ({ retired: [], certificates });
const retire = (trust: TrustState, id: number, successor: number) =>
  trust.merge(trust.retirementOf([idOf(id)], idOf(successor)));

function loaded(changes: readonly MetaChange[]): TrustState {
  const rows = new Map<string, Uint8Array>();
  for (const { key, value } of changes) {
    if (value === undefined) rows.delete(key);
    else rows.set(key, value);
  }

  const trust = new TrustState();
  trust.load(new Map([...rows].reverse()));
  return trust;
}

function summaryOf(trust: TrustState): string[] {
  const { retired, certificates } = trust.facts();
  return [
    ...retired.map(({ id }) => id),
    ...certificates.map(({ serial, status }) => `${serial} ${status}`),
  ].sort();
}

describe("merging", () => {
  function randomFacts(random: Prng): TrustFacts {
    if (random.chance(0.1))
      return { retired: [{ id: idOf(random.below(3)), successor: idOf(9) }], certificates: [] };

    const number = random.below(8);
    const certificate = { ...certificateOf(number), secretId: idOf(number % 4) };
    return listing(
      random.pick([certificate, { ...certificate, status: "restored" }, asRevoked(certificate)]),
    );
  }

  it("gives the same state in any order, also after a reload, and then finds no news", () => {
    for (let seed = 1; seed <= 200; seed++) {
      const random = new Prng(seed);
      const all = Array.from({ length: 15 }, () => randomFacts(random));
      const forwards = new TrustState();
      const backwards = new TrustState();
      const rows = all.flatMap((facts) => forwards.merge(facts));
      for (const facts of all.toReversed()) backwards.merge(facts);

      assert.deepEqual(summaryOf(backwards), summaryOf(forwards), `seed ${seed}`);
      assert.deepEqual(summaryOf(loaded(rows)), summaryOf(forwards), `seed ${seed}`);
      for (const facts of all) assert.equal(countFacts(forwards.newsIn(facts)), 0, `seed ${seed}`);
    }
  });

  it("never lists a revoked certificate again, and neither does `add`", () => {
    const trust = new TrustState();
    trust.add(certificateOf(1));
    trust.revokeAllOf("app");
    trust.merge(listing(certificateOf(1)));

    assert.throws(() => trust.add(certificateOf(1)), /is revoked: issue a new one/);
    assert.deepEqual(trust.certificates(), []);
  });

  it("skips what is malformed", () => {
    const trust = new TrustState();
    const unknownStatus = { ...certificateOf(1), status: "other" as "valid" };
    const certificates = [unknownStatus, { ...certificateOf(2), user: "a\nb" }];
    assert.deepEqual(trust.merge({ retired: [{ id: "x", successor: idOf(1) }], certificates }), []);
  });
});

it("never retires the last secret, even if two members retire each other's", () => {
  const trust = new TrustState();
  const opposite = trust.retirementOf([idOf(2)], idOf(1));
  retire(trust, 1, 2);

  assert.equal(trust.accepts(opposite, idOf(1)), false);
  assert.equal(trust.accepts(opposite, idOf(2)), false);
  assert.throws(() => retire(trust, 2, 1), /is retired: use a host that has the secret 0+2/);
});

it("drops the oldest retired secret at the limit, also after a reload", () => {
  const trust = new TrustState();
  const rows: MetaChange[] = [];
  for (let number = retiredMax; number > 0; number--) rows.push(...retire(trust, number, 0));
  const reloaded = loaded(rows);

  assert.deepEqual(retire(reloaded, 5000, 0), retire(trust, 5000, 0));
  assert.deepEqual(
    [retiredMax, 1, 5000].map((number) => trust.isRetired(idOf(number))),
    [false, true, true],
  );
});

it("limits the number of certificates, and accepts a repeated request at the limit", () => {
  const trust = new TrustState();
  for (let number = 0; number < certificatesMax; number++) trust.add(certificateOf(number));

  assert.throws(() => trust.add(certificateOf(certificatesMax)), /the maximum: revoke one/);
  assert.deepEqual(trust.add(certificateOf(0)), []);
  assert.deepEqual(trust.merge(listing(certificateOf(certificatesMax))), []);
});

it("drops the revocation that expires first at the limit, and no old record lists that certificate again", () => {
  const trust = new TrustState();
  for (let number = 0; number <= revokedMax; number++) {
    trust.add(certificateOf(number));
    trust.merge(trust.revocationOf(idOf(number)));
  }
  assert.deepEqual(
    [0, 1, revokedMax].map((number) => trust.isRevoked(certificateOf(number))),
    [false, true, true],
  );

  assert.deepEqual(trust.merge(listing(certificateOf(0), asRevoked(certificateOf(0)))), []);
});
