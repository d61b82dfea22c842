import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { KnownCertificate } from "../../state/auth/trust-state.ts";
import type { TrustedConnection } from "../../transport/tls/trusted-connections.ts";
import { SecretUse } from "./secret-use.ts";

const dayMs = 86_400_000;

/** Each certificate is USER:SECRET:DAYS, and its serial number is its position. */
function secretUseOf(texts: string, connectedSerials: readonly string[] = []): SecretUse {
  const certificates = texts.split(" ").map((text, at): KnownCertificate => {
    const [user = "", secretId = "", days] = text.split(":");
    return { serial: String(at), user, secretId, expiresMs: Number(days) * dayMs, status: "valid" };
  });
  const connections = connectedSerials.map(
    (serial) => ({ serial, secretId: "new", address: "" }) as TrustedConnection,
  );
  return new SecretUse(
    { secretIds: ["new", "old"], isRetired: () => false, certificates: () => certificates },
    { list: () => connections },
  );
}

describe("a rotation", () => {
  it("waits for one new certificate for each old one that has not expired", () => {
    const report = secretUseOf("a:old:99 a:old:99 a:new:99 b:old:99 b:new:99 c:old:-1").report(0);
    assert.deepEqual(report?.oldUsers, ["a"]);
  });
});

describe("a client certificate with under 30 days left", () => {
  it("is a problem, which names no user", () => {
    const use = secretUseOf("billing:new:1 other:new:31");
    assert.deepEqual(use.report(0)?.expiringUsers, ["billing"]);
    assert.equal(use.expiryFault(0).text, "a client certificate expires on 1970-01-02");
  });

  it("is none after a renewal, unless a client still uses it", () => {
    assert.equal(secretUseOf("a:new:1 a:new:99").expiryFault(0).text, undefined);
    assert.deepEqual(secretUseOf("a:new:1 a:new:99", ["0"]).report(0)?.expiringUsers, ["a"]);
  });
});
