import assert from "node:assert/strict";
import type { KeyObject } from "node:crypto";
import { before, describe, it } from "node:test";
import { type Issued, TestCa, type Usage } from "../testing/test-ca.ts";
import { certificatesIn } from "./read-pem.ts";
import { belowVersion1, version1Intermediate, version1Root } from "./testing/version-1.ts";
import { type ChainOptions, chainVerificationError, parseCertificate } from "./verify-chain.ts";

type Certificate = Pick<Issued, "cert">;

let root: TestCa;
let intermediate: TestCa;
let leaf: Issued;

before(async () => {
  root = await TestCa.create("root");
  intermediate = await TestCa.create("intermediate", { signer: root });
  leaf = await intermediate.issue({ commonName: "leaf" });
});

const allOf = (certificates: readonly Certificate[]) =>
  certificates.flatMap(({ cert }) => certificatesIn(cert));

/** Returns the verification error, or undefined if the chain is valid. `presented` starts with the leaf. */
function verifyChain(
  trustAnchors: readonly Certificate[],
  presented: readonly Certificate[],
  changes: Partial<ChainOptions> = {},
): string | undefined {
  const options = {
    trustAnchors: allOf(trustAnchors).map(parseCertificate),
    usage: "clientAuth",
    nowMs: Date.now(),
    ...changes,
  } as const;
  return chainVerificationError(allOf(presented), options);
}

const unknown = "x509: certificate signed by unknown authority";
const expiredError = "x509: certificate has expired or is not yet valid";
const incompatibleUsageError = "x509: certificate specifies an incompatible key usage";
const notAuthorizedError = "x509: certificate is not authorized to sign other certificates";

describe("a certificate chain", () => {
  it("is valid up to any trusted certificate, self-signed or not", () => {
    assert.equal(verifyChain([root], [leaf, intermediate]), undefined);
    assert.equal(verifyChain([root], [leaf, intermediate, root]), undefined);
    assert.equal(verifyChain([intermediate], [leaf]), undefined);
    assert.equal(verifyChain([intermediate], [leaf, intermediate]), undefined);
    assert.equal(verifyChain([leaf], [leaf]), undefined);
    assert.equal(verifyChain([root, intermediate], [leaf]), undefined);
  });

  it("is rejected without a path to a trusted certificate", async () => {
    const untrusted = await TestCa.create("root");
    assert.equal(verifyChain([root], [leaf]), unknown);
    assert.equal(verifyChain([], [leaf, intermediate, root]), unknown);
    assert.equal(verifyChain([leaf], [intermediate]), unknown);
    assert.equal(verifyChain([root], []), unknown);
    // This CA has the same name as the real root, but a different key.
    assert.equal(verifyChain([untrusted], [leaf, intermediate]), unknown);
    assert.equal(verifyChain([root], [await untrusted.issue({ commonName: "leaf" })]), unknown);
    assert.equal(verifyChain([untrusted, root], [leaf, intermediate]), undefined);
  });

  it("is built through cross-signed CAs", async () => {
    const old = await TestCa.create("old");
    const next = await TestCa.create("next");
    const crossed = await TestCa.create("next", { signer: old, keysOf: next });
    const back = await TestCa.create("old", { signer: next, keysOf: old });
    const one = await next.issue({ commonName: "one" });
    assert.equal(verifyChain([old], [one, crossed]), undefined);
    assert.equal(verifyChain([old], [one, back, crossed]), undefined);
    assert.equal(verifyChain([next], [one, crossed]), undefined);
    assert.equal(verifyChain([old], [one, next]), unknown);
    assert.equal(verifyChain([intermediate], [one, back, crossed]), unknown);
  });

  it("is rejected only if a certificate on its path is outside its validity period", async () => {
    const late = { fromDays: -9, untilDays: -1 };
    const early = { fromDays: 1 };
    for (const times of [late, early]) {
      const expired = await TestCa.create("root", { ...times, keysOf: root });
      const between = await TestCa.create("intermediate", { ...times, signer: root, keysOf: intermediate });
      assert.equal(verifyChain([root], [await root.issue(times)]), expiredError);
      assert.equal(verifyChain([expired], [leaf, intermediate]), expiredError);
      assert.equal(verifyChain([between], [leaf]), expiredError);
      assert.equal(verifyChain([root], [leaf, between]), expiredError);
      const pinned = await root.issue(times);
      assert.equal(verifyChain([pinned], [pinned]), expiredError);
      // A valid alternative path exists.
      assert.equal(verifyChain([expired, intermediate], [leaf]), undefined);
    }
  });

  it("is rejected if an issuer is not authorized to sign certificates", async () => {
    const isCa = false;
    const signer = await TestCa.create("intermediate", { signer: root, keysOf: intermediate, isCa });
    const keyUsage = ["digitalSignature", "keyEncipherment"] as const;
    const encipherer = await TestCa.create("intermediate", { signer: root, keysOf: intermediate, keyUsage });
    for (const one of [signer, encipherer]) {
      assert.equal(verifyChain([root], [leaf, one]), notAuthorizedError);
      assert.equal(verifyChain([one], [leaf]), notAuthorizedError);
    }
  });

  it("is valid under a trusted X.509 version 1 certificate, which has no CA flag", () => {
    const [old, between, presented] = [version1Root, version1Intermediate, belowVersion1].map((cert) => ({
      cert,
    }));
    assert.equal(verifyChain([between!], [presented!]), undefined);
    assert.equal(verifyChain([old!], [presented!, between!]), notAuthorizedError);
  });

  it("is rejected if it violates a path length constraint", async () => {
    const short = await TestCa.create("root", { keysOf: root, pathLength: 0 });
    const enough = await TestCa.create("root", { keysOf: root, pathLength: 1 });
    assert.equal(
      verifyChain([short], [leaf, intermediate]),
      "x509: too many intermediates for path length constraint",
    );
    assert.equal(verifyChain([short], [await root.issue({})]), undefined);
    assert.equal(verifyChain([enough], [leaf, intermediate]), undefined);
  });

  it("is rejected unless every certificate allows the required usage or any usage", async () => {
    const uses: [Usage, string | undefined, string | undefined][] = [
      ["both", undefined, undefined],
      ["any", undefined, undefined],
      ["client", undefined, incompatibleUsageError],
      ["server", incompatibleUsageError, undefined],
    ];
    for (const [usage, asClient, asServer] of uses) {
      const chains: [readonly Certificate[], readonly Certificate[]][] = [
        [[root], [await root.issue({ usage })]],
        [[root], [leaf, await TestCa.create("intermediate", { signer: root, keysOf: intermediate, usage })]],
        [[await TestCa.create("root", { keysOf: root, usage })], [leaf, intermediate]],
      ];
      for (const [trustAnchors, presented] of chains) {
        assert.equal(verifyChain(trustAnchors, presented), asClient, usage);
        assert.equal(verifyChain(trustAnchors, presented, { usage: "serverAuth" }), asServer, usage);
      }
    }
  });

  it("is valid regardless of the leaf's key usage", async () => {
    for (const use of ["keyEncipherment", "keyCertSign"] as const) {
      assert.equal(verifyChain([root], [await root.issue({ keyUsage: [use] })]), undefined);
    }
  });

  it("is valid with other key types", async () => {
    for (const keyType of ["P-384", "P-521", "Ed25519", "RSA"] as const) {
      assert.equal(verifyChain([root], [await root.issue({ keyType })]), undefined);
    }
  });

  it("with name constraints is rejected unless the runtime has verified them", async () => {
    const narrow = await TestCa.create("intermediate", {
      signer: root,
      keysOf: intermediate,
      permitted: ["example.com"],
    });
    assert.match(verifyChain([root], [leaf, narrow]) ?? "", /name or policy constraints cannot be checked/);
    assert.equal(verifyChain([root], [leaf, narrow], { areConstraintsVerified: true }), undefined);
  });

  it("is found by key identifier when many CAs share a name", async () => {
    const others: TestCa[] = [];
    for (let i = 0; i < 20; i++) others.push(await TestCa.create("root"));
    assert.equal(verifyChain([...others, root], [leaf, intermediate]), undefined);
    const untrustedCas = [];
    for (const other of others) untrustedCas.push(await TestCa.create("intermediate", { signer: other }));
    assert.equal(verifyChain([root], [leaf, ...untrustedCas, intermediate]), undefined);
  });

  it("is rejected once the signature check limit is reached", async () => {
    const many: TestCa[] = [];
    for (let i = 0; i < 40; i++) many.push(await TestCa.create("intermediate", { signer: root }));
    assert.match(verifyChain([root], [leaf, ...many, intermediate]) ?? "", /attempts limit reached/);
  });

  it("is never verified with an untrusted key", async () => {
    const untrusted = await TestCa.create("root");
    const presented = allOf([await untrusted.issue({}), untrusted]);
    const used: KeyObject[] = [];
    for (const certificate of presented) {
      const { verify } = certificate;
      certificate.verify = (key) => {
        used.push(key);
        return verify.call(certificate, key);
      };
    }
    const options = {
      trustAnchors: allOf([root]).map(parseCertificate),
      usage: "clientAuth",
      nowMs: Date.now(),
    } as const;
    assert.equal(chainVerificationError(presented, options), unknown);
    const untrustedKey = presented[1]!.publicKey;
    assert.deepEqual(
      used.map((key) => key.equals(untrustedKey)),
      [false, false],
    );
  });
});
