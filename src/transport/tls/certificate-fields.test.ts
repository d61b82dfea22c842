import assert from "node:assert/strict";
import { webcrypto, X509Certificate } from "node:crypto";
import { describe, it } from "node:test";
import type { Extension } from "@peculiar/x509";
import { Prng } from "../../lib/testing/prng.ts";
import { randomSeed } from "../../lib/testing/random-seed.ts";
import { fieldsOf } from "./certificate-fields.ts";
import { alternativeNamesOf, isValidForHost } from "./certificate-names.ts";
import { loadX509 } from "./load-x509.ts";

const x509 = await loadX509();

async function certificateWith(extensions: Extension[]): Promise<X509Certificate> {
  const signingAlgorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const keys = await webcrypto.subtle.generateKey(signingAlgorithm, true, ["sign", "verify"]);
  const generated = await x509.X509CertificateGenerator.createSelfSigned({
    name: "CN=odd",
    keys,
    signingAlgorithm,
    extensions,
  });
  return new X509Certificate(generated.toString("pem"));
}

describe("certificate parsing", () => {
  it("matches hosts only against DNS and IP names", async () => {
    const names = new x509.SubjectAlternativeNameExtension([
      { type: "url", value: "spiffe://a.example/DNS:b.example" },
      { type: "email", value: "DNS:c.example" },
      { type: "dns", value: "d.example, DNS:e.example" },
      { type: "dns", value: "f.example" },
      { type: "ip", value: "10.0.0.1" },
      { type: "ip", value: "fe80::1:0:0:2" },
    ]);
    const certificate = await certificateWith([names]);
    const hosts = ["a", "b", "c", "d", "e", "f"].map((name) => `${name}.example`);
    assert.deepEqual(
      hosts.filter((host) => isValidForHost(certificate, host)),
      ["f.example"],
    );
    assert.deepEqual(alternativeNamesOf(certificate), {
      dns: ["d.example, DNS:e.example", "f.example"],
      ips: ["10.0.0.1", "fe80::1:0:0:2"],
    });
  });

  it("ignores a trailing dot in the host name, but not in the certificate", async () => {
    const dns = ["a.example", "b.example."].map((value) => ({ type: "dns", value }) as const);
    const certificate = await certificateWith([new x509.SubjectAlternativeNameExtension(dns)]);
    const hosts = ["a.example", "a.example.", "b.example", "b.example."];
    assert.deepEqual(
      hosts.filter((host) => isValidForHost(certificate, host)),
      ["a.example", "a.example.", "b.example."],
    );
  });

  it("rejects duplicate extensions", async () => {
    const [no, yes] = [false, true].map((isCa) => new x509.BasicConstraintsExtension(isCa));
    assert.equal(fieldsOf(await certificateWith([yes!])).isCa, true);
    const both = await certificateWith([no!, yes!]);
    assert.throws(() => fieldsOf(both), /x509: certificate contains duplicate extensions/);
  });

  it("throws only x509 errors for truncated or corrupt input", async () => {
    const names = new x509.SubjectAlternativeNameExtension([{ type: "dns", value: "a.example" }]);
    const { raw } = await certificateWith([new x509.BasicConstraintsExtension(true, 1), names]);
    const intact = Buffer.from(raw);
    for (let length = 0; length < intact.length; length++) {
      assert.throws(
        () => fieldsOf({ raw: intact.subarray(0, length) }),
        /^Error: x509: malformed certificate$/,
      );
    }
    const seed = randomSeed();
    const prng = new Prng(seed);
    for (let round = 0; round < 5_000; round++) {
      const corrupt = Buffer.from(intact);
      for (let left = 1 + prng.below(3); left > 0; left--)
        corrupt[prng.below(intact.length)] = prng.below(256);
      try {
        fieldsOf({ raw: corrupt });
      } catch (cause) {
        assert.match(String(cause), /^Error: x509: /, `seed ${seed}, round ${round}`);
      }
    }
  });
});
