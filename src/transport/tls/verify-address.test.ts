import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { before, describe, it } from "node:test";
import { TestCa } from "../testing/test-ca.ts";
import { addressMismatchError, type Resolver } from "./verify-address.ts";

let authority: TestCa;

before(async () => {
  authority = await TestCa.create();
});

const failingResolver: Resolver = {
  reverse: (address) => Promise.reject(new Error(`lookup ${address}: no such host`)),
  lookup: (name) => Promise.reject(new Error(`lookup ${name}: no such host`)),
};

async function certificate(spec: { dns?: string[]; ips?: string[] }): Promise<X509Certificate> {
  return new X509Certificate((await authority.issue({ commonName: "m", ...spec })).cert);
}

describe("the address of a connecting member", () => {
  it("is not checked if the certificate has no alternative names", async () => {
    assert.equal(await addressMismatchError("10.0.0.1", await certificate({}), failingResolver), undefined);
  });

  it("may match an IP address in the certificate", async () => {
    const presented = await certificate({ ips: ["10.0.0.1", "::1"] });
    assert.equal(await addressMismatchError("10.0.0.1", presented, failingResolver), undefined);
    assert.equal(await addressMismatchError("::1", presented, failingResolver), undefined);
    assert.match(
      (await addressMismatchError("10.0.0.2", presented, failingResolver)) ?? "",
      /^x509: certificate is valid for 10\.0\.0\.1, .*, not 10\.0\.0\.2$/,
    );
  });

  it("may reverse-resolve to a DNS name in the certificate", async () => {
    const presented = await certificate({ dns: ["m1.example", "*.other.example"], ips: ["10.0.0.9"] });
    const reverseResolver = (names: string[]): Resolver => ({
      ...failingResolver,
      reverse: async () => names,
    });
    assert.equal(
      await addressMismatchError("10.0.0.1", presented, reverseResolver(["m1.example."])),
      undefined,
    );
    assert.equal(
      await addressMismatchError("10.0.0.1", presented, reverseResolver(["a.other.example"])),
      undefined,
    );
    assert.equal(
      await addressMismatchError(
        "10.0.0.1",
        await certificate({ dns: ["m1.example"] }),
        reverseResolver(["m2.example"]),
      ),
      'tls: "10.0.0.1" does not match any of DNSNames ["m1.example"] (lookup m1.example: no such host)',
    );
  });

  it("may be an address that a DNS name in the certificate resolves to", async () => {
    const presented = await certificate({ dns: ["m1.example", "m2.example"] });
    const resolver = (address: string): Resolver => ({
      reverse: async () => [],
      lookup: async (name) => (name === "m2.example" ? [address] : ["10.9.9.9"]),
    });
    assert.equal(await addressMismatchError("10.0.0.1", presented, resolver("10.0.0.1")), undefined);
    assert.equal(
      await addressMismatchError("10.0.0.1", presented, resolver("10.0.0.2")),
      'tls: "10.0.0.1" does not match any of DNSNames ["m1.example" "m2.example"]',
    );
  });
});
