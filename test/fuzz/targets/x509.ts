/**
 * Certificate chain validation. The first byte of an input selects the presented certificate that the rest of
 * the input replaces.
 */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { hostnameError } from "../../../src/transport/tls/certificate-names.ts";
import { chainVerificationError, parseCertificate } from "../../../src/transport/tls/verify-chain.ts";
import { catchExpected, type Target } from "../target.ts";

export async function open(): Promise<Target> {
  const root = await TestCa.create("root");
  const middle = await TestCa.create("middle", { signer: root, pathLength: 0, usage: "both" });
  const leaf = await middle.issue({
    commonName: "leaf",
    dns: ["a.test", "*.a.test"],
    ips: ["127.0.0.1", "::1"],
  });
  const genuine = [leaf, middle].map(({ cert }) => new X509Certificate(cert));
  const trustAnchors = [parseCertificate(new X509Certificate(root.cert))];
  const options = { trustAnchors, usage: "clientAuth", nowMs: Date.now() } as const;
  assert.equal(chainVerificationError(genuine, options), undefined);
  return {
    seeds: genuine.map(({ raw }, at) => Buffer.concat([Uint8Array.of(at), raw])),
    run(input) {
      const at = (input[0] ?? 0) % genuine.length;
      // The runtime parses certificates during the handshake. What it rejects never reaches etclite.
      const changed = catchExpected([Error], () => withKey(new X509Certificate(input.subarray(1))));
      if (changed === undefined) return;
      const presented = genuine.with(at, changed);
      let isTrusted = false;
      try {
        for (const host of ["b.a.test", "::1"]) hostnameError(changed, host);
        isTrusted = chainVerificationError(presented, options) === undefined;
      } catch (error) {
        if (!(error as Error).message.startsWith("x509: ")) throw error;
      }
      // The genuine intermediate is itself a valid leaf.
      const isSigned = genuine.some((certificate) => signedPart(certificate).equals(signedPart(changed)));
      assert.ok(!isTrusted || isSigned, "a certificate that no CA signed is trusted");
    },
  };
}

/** Throws if the runtime cannot load the public key. */
const withKey = (certificate: X509Certificate) => (certificate.publicKey ? certificate : undefined);

/**
 * Returns the TBSCertificate. Assumes that it and the enclosing certificate have two-byte DER lengths, as in
 * the seeds.
 */
const signedPart = ({ raw }: X509Certificate): Buffer =>
  Buffer.from(raw.subarray(4, 8 + ((raw[6]! << 8) | raw[7]!)));
