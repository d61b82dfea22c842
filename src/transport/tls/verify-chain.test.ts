import assert from "node:assert/strict";
import type { KeyObject } from "node:crypto";
import { before, describe, it } from "node:test";
import { type Issued, TestAuthority, type Usage } from "../testing/make-certificates.ts";
import { certificatesIn } from "./read-pem.ts";
import { belowVersion1, version1Middle, version1Root } from "./testing/version-1.ts";
import { type ChainOptions, linkOf, whyNotTrusted } from "./verify-chain.ts";

type Certificate = Pick<Issued, "cert">;

let root: TestAuthority;
let middle: TestAuthority;
let leaf: Issued;

before(async () => {
  root = await TestAuthority.make("root");
  middle = await TestAuthority.make("middle", { signer: root });
  leaf = await middle.issue({ commonName: "leaf" });
});

const allOf = (certificates: readonly Certificate[]) =>
  certificates.flatMap(({ cert }) => certificatesIn(cert));

/** Returns the verification error, or undefined if the chain is valid. `presented` starts with the leaf. */
function verdict(
  authorities: readonly Certificate[],
  shown: readonly Certificate[],
  changes: Partial<ChainOptions> = {},
): string | undefined {
  const options = {
    authorities: allOf(authorities).map(linkOf),
    usage: "clientAuth",
    nowMs: Date.now(),
    ...changes,
  } as const;
  return whyNotTrusted(allOf(shown), options);
}

const unknown = "x509: certificate signed by unknown authority";
const outOfDate = "x509: certificate has expired or is not yet valid";
const otherUse = "x509: certificate specifies an incompatible key usage";
const noSigner = "x509: certificate is not authorized to sign other certificates";

describe("a certificate chain", () => {
  it("is valid up to any trusted certificate, self-signed or not", () => {
    assert.equal(verdict([root], [leaf, middle]), undefined);
    assert.equal(verdict([root], [leaf, middle, root]), undefined);
    assert.equal(verdict([middle], [leaf]), undefined);
    assert.equal(verdict([middle], [leaf, middle]), undefined);
    assert.equal(verdict([leaf], [leaf]), undefined);
    assert.equal(verdict([root, middle], [leaf]), undefined);
  });

  it("is rejected without a path to a trusted certificate", async () => {
    const stranger = await TestAuthority.make("root");
    assert.equal(verdict([root], [leaf]), unknown);
    assert.equal(verdict([], [leaf, middle, root]), unknown);
    assert.equal(verdict([leaf], [middle]), unknown);
    assert.equal(verdict([root], []), unknown);
    // This CA has the same name as the real root, but a different key.
    assert.equal(verdict([stranger], [leaf, middle]), unknown);
    assert.equal(verdict([root], [await stranger.issue({ commonName: "leaf" })]), unknown);
    assert.equal(verdict([stranger, root], [leaf, middle]), undefined);
  });

  it("is built through cross-signed CAs", async () => {
    const old = await TestAuthority.make("old");
    const next = await TestAuthority.make("next");
    const crossed = await TestAuthority.make("next", { signer: old, keysOf: next });
    const back = await TestAuthority.make("old", { signer: next, keysOf: old });
    const one = await next.issue({ commonName: "one" });
    assert.equal(verdict([old], [one, crossed]), undefined);
    assert.equal(verdict([old], [one, back, crossed]), undefined);
    assert.equal(verdict([next], [one, crossed]), undefined);
    assert.equal(verdict([old], [one, next]), unknown);
    assert.equal(verdict([middle], [one, back, crossed]), unknown);
  });

  it("is rejected only if a certificate on its path is outside its validity period", async () => {
    const late = { fromDays: -9, untilDays: -1 };
    const early = { fromDays: 1 };
    for (const times of [late, early]) {
      const expired = await TestAuthority.make("root", { ...times, keysOf: root });
      const between = await TestAuthority.make("middle", { ...times, signer: root, keysOf: middle });
      assert.equal(verdict([root], [await root.issue(times)]), outOfDate);
      assert.equal(verdict([expired], [leaf, middle]), outOfDate);
      assert.equal(verdict([between], [leaf]), outOfDate);
      assert.equal(verdict([root], [leaf, between]), outOfDate);
      const pinned = await root.issue(times);
      assert.equal(verdict([pinned], [pinned]), outOfDate);
      // A valid alternative path exists.
      assert.equal(verdict([expired, middle], [leaf]), undefined);
    }
  });

  it("is rejected if an issuer is not authorized to sign certificates", async () => {
    const isAuthority = false;
    const signer = await TestAuthority.make("middle", { signer: root, keysOf: middle, isAuthority });
    const keyUsage = ["digitalSignature", "keyEncipherment"] as const;
    const encipherer = await TestAuthority.make("middle", { signer: root, keysOf: middle, keyUsage });
    for (const one of [signer, encipherer]) {
      assert.equal(verdict([root], [leaf, one]), noSigner);
      assert.equal(verdict([one], [leaf]), noSigner);
    }
  });

  it("is valid under a trusted X.509 version 1 certificate, which has no CA flag", () => {
    const [old, between, shown] = [version1Root, version1Middle, belowVersion1].map((cert) => ({ cert }));
    assert.equal(verdict([between!], [shown!]), undefined);
    assert.equal(verdict([old!], [shown!, between!]), noSigner);
  });

  it("is rejected if it violates a path length constraint", async () => {
    const short = await TestAuthority.make("root", { keysOf: root, pathLength: 0 });
    const enough = await TestAuthority.make("root", { keysOf: root, pathLength: 1 });
    assert.equal(verdict([short], [leaf, middle]), "x509: too many intermediates for path length constraint");
    assert.equal(verdict([short], [await root.issue({})]), undefined);
    assert.equal(verdict([enough], [leaf, middle]), undefined);
  });

  it("is rejected unless every certificate allows the required usage or any usage", async () => {
    const uses: [Usage, string | undefined, string | undefined][] = [
      ["both", undefined, undefined],
      ["any", undefined, undefined],
      ["client", undefined, otherUse],
      ["server", otherUse, undefined],
    ];
    for (const [usage, asClient, asServer] of uses) {
      const chains: [readonly Certificate[], readonly Certificate[]][] = [
        [[root], [await root.issue({ usage })]],
        [[root], [leaf, await TestAuthority.make("middle", { signer: root, keysOf: middle, usage })]],
        [[await TestAuthority.make("root", { keysOf: root, usage })], [leaf, middle]],
      ];
      for (const [authorities, shown] of chains) {
        assert.equal(verdict(authorities, shown), asClient, usage);
        assert.equal(verdict(authorities, shown, { usage: "serverAuth" }), asServer, usage);
      }
    }
  });

  it("is valid regardless of the leaf's key usage", async () => {
    for (const use of ["keyEncipherment", "keyCertSign"] as const) {
      assert.equal(verdict([root], [await root.issue({ keyUsage: [use] })]), undefined);
    }
  });

  it("is valid with other key types", async () => {
    for (const keyType of ["P-384", "P-521", "Ed25519", "RSA"] as const) {
      assert.equal(verdict([root], [await root.issue({ keyType })]), undefined);
    }
  });

  it("with name constraints is rejected unless the runtime has verified them", async () => {
    const narrow = await TestAuthority.make("middle", {
      signer: root,
      keysOf: middle,
      permitted: ["example.com"],
    });
    assert.match(verdict([root], [leaf, narrow]) ?? "", /name or policy constraints cannot be checked/);
    assert.equal(verdict([root], [leaf, narrow], { areConstraintsKept: true }), undefined);
  });

  it("is found by key identifier when many CAs share a name", async () => {
    const others: TestAuthority[] = [];
    for (let i = 0; i < 20; i++) others.push(await TestAuthority.make("root"));
    assert.equal(verdict([...others, root], [leaf, middle]), undefined);
    const strangers = [];
    for (const other of others) strangers.push(await TestAuthority.make("middle", { signer: other }));
    assert.equal(verdict([root], [leaf, ...strangers, middle]), undefined);
  });

  it("is rejected once the signature check limit is reached", async () => {
    const many: TestAuthority[] = [];
    for (let i = 0; i < 40; i++) many.push(await TestAuthority.make("middle", { signer: root }));
    assert.match(verdict([root], [leaf, ...many, middle]) ?? "", /attempts limit reached/);
  });

  it("is never verified with an untrusted key", async () => {
    const stranger = await TestAuthority.make("root");
    const shown = allOf([await stranger.issue({}), stranger]);
    const used: KeyObject[] = [];
    for (const certificate of shown) {
      const { verify } = certificate;
      certificate.verify = (key) => {
        used.push(key);
        return verify.call(certificate, key);
      };
    }
    const options = {
      authorities: allOf([root]).map(linkOf),
      usage: "clientAuth",
      nowMs: Date.now(),
    } as const;
    assert.equal(whyNotTrusted(shown, options), unknown);
    const strange = shown[1]!.publicKey;
    assert.deepEqual(
      used.map((key) => key.equals(strange)),
      [false, false],
    );
  });
});
