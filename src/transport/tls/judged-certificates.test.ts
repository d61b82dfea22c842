/** Certificates that etcd accepts but some runtimes reject must work, without admitting invalid ones. */
import assert from "node:assert/strict";
import type { X509Certificate } from "node:crypto";
import { after, before, describe, it } from "node:test";
import type { ConnectionOptions } from "node:tls";
import { type CertificateSpec, type Issued, TestAuthority } from "../testing/make-certificates.ts";
import { connectVerified, verified } from "./connect-verified.ts";
import { loadMaterial } from "./load-material.ts";
import { certificatesIn } from "./read-pem.ts";
import { TlsDir, TlsPort } from "./testing/tls-world.ts";
import type { TlsSettings } from "./tls-settings.ts";

const host = { dns: ["localhost"], ips: ["127.0.0.1"] };
const expired = { fromDays: -9, untilDays: -1 };

let dir: TlsDir;
let root: TestAuthority;
let middle: TestAuthority;

before(async () => {
  dir = await TlsDir.make();
  root = await TestAuthority.make("root");
  middle = await TestAuthority.make("middle", { signer: root });
  await dir.putPair("server", await root.issue({ commonName: "server", ...host }));
});
after(() => dir.remove());

const withChain = (leaf: Issued, ...signers: readonly { readonly cert: string }[]): Issued => ({
  ...leaf,
  cert: [leaf, ...signers].map(({ cert }) => cert).join("\n"),
});

describe("a port that requires client certificates", () => {
  /** Returns the server's response to each presented certificate, over TLS 1.2 and 1.3. */
  async function answers(
    authorities: readonly { readonly cert: string }[],
    shown: readonly Issued[],
    changes: Partial<TlsSettings> = {},
  ): Promise<(string | undefined)[]> {
    const trustedCaFile = await dir.put("ca.crt", authorities.map(({ cert }) => cert).join("\n"));
    const port = await TlsPort.open(dir.settings({ trustedCaFile, clientCertAuth: true, ...changes }));
    const found = [];
    for (const { cert, key } of shown) {
      for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
        found.push((await port.attempt({ ca: root.cert, cert, key, maxVersion })).answer);
      }
    }
    port.close();
    return found;
  }

  const twice = <T>(...values: readonly T[]) => values.flatMap((value) => [value, value]);

  it("accepts certificates issued by a trusted intermediate CA", async () => {
    const alice = await middle.issue({ commonName: "alice" });
    const shown = [alice, withChain(alice, middle), withChain(alice, middle, root)];
    assert.deepEqual(await answers([middle], shown), Array(6).fill("secure alice"));
    const late = await middle.issue({ commonName: "late", ...expired });
    const foreign = await (await TestAuthority.make("middle")).issue({ commonName: "foreign" });
    const wrong = await middle.issue({ commonName: "wrong", usage: "server" });
    const other = await root.issue({ commonName: "other" });
    assert.deepEqual(await answers([middle], [late, foreign, wrong, other]), Array(8).fill(undefined));
  });

  it("accepts a leaf that is in the CA file, but not other leaves", async () => {
    const alice = await middle.issue({ commonName: "alice" });
    const bob = await middle.issue({ commonName: "bob" });
    assert.deepEqual(await answers([alice], [alice, bob]), twice("secure alice", undefined));
    const late = await middle.issue({ commonName: "late", ...expired });
    assert.deepEqual(await answers([late], [late]), twice(undefined));
  });

  it('accepts the "any" extended key usage and still applies all other checks', async () => {
    const issue = (spec: CertificateSpec) => root.issue({ commonName: "any", usage: "any", ...spec });
    const revoked = await issue({});
    const plain = await root.issue({});
    const crlFile = await dir.put("crl", await root.revoke([revoked.serialNumber, plain.serialNumber]));
    const short = await TestAuthority.make("root", { keysOf: root, pathLength: 0 });
    const stranger = await TestAuthority.make("root");
    const below = withChain(await middle.issue({ commonName: "below", usage: "any" }), middle);
    const bad = [revoked, await issue(expired), await stranger.issue({ usage: "any" }), below];
    assert.deepEqual(await answers([short], [await issue({})]), twice("secure any"));
    assert.deepEqual(await answers([short], bad, { crlFile }), Array(8).fill(undefined));
    // A rejected client does not affect later ones.
    assert.deepEqual(
      await answers([short], [plain, await issue({})], { crlFile }),
      twice(undefined, "secure any"),
    );
  });

  it("rejects certificates issued by a revoked CA", async () => {
    const [{ serialNumber }] = certificatesIn(middle.cert) as [X509Certificate];
    const crlFile = await dir.put("crl", await root.revoke([serialNumber.toLowerCase()]));
    const any = withChain(await middle.issue({ usage: "any" }), middle);
    assert.deepEqual(await answers([root], [any], { crlFile }), twice(undefined));
    // Node 24 discards a client's intermediates when it accepts the chain itself (nodejs/node#65579).
    if (!("bun" in process.versions || "deno" in process.versions)) return;
    assert.deepEqual(
      await answers([root], [withChain(await middle.issue({}), middle)], { crlFile }),
      twice(undefined),
    );
  });

  it("accepts other certificates when a revoked one shares a serial number with the CA", async () => {
    const [{ serialNumber }] = certificatesIn(middle.cert) as [X509Certificate];
    const crlFile = await dir.put("crl", await middle.revoke([serialNumber.toLowerCase()]));
    const alice = await middle.issue({ serialNumber });
    const bob = await middle.issue({ commonName: "bob" });
    assert.deepEqual(
      await answers([root, middle], [alice, bob, withChain(bob, middle)], { crlFile }),
      twice(undefined, "secure bob", "secure bob"),
    );
  });

  it("ignores the intermediates of an oversized chain on runtimes where reading them is slow", async () => {
    const [direct, below] = [await root.issue({ usage: "any" }), await middle.issue({ usage: "any" })];
    const heap = Array<TestAuthority>(60).fill(middle);
    const shown = [withChain(below, middle), withChain(below, ...heap), withChain(direct, ...heap)];
    const heaped = "bun" in process.versions ? undefined : "secure anonymous";
    assert.deepEqual(await answers([root], shown), twice("secure anonymous", heaped, "secure anonymous"));
  });

  it("does not resume sessions, whose verification could be stale", async () => {
    const [alice, bob] = [await root.issue({ commonName: "alice" }), await root.issue({ commonName: "bob" })];
    const trustedCaFile = await dir.put("ca.crt", root.cert);
    const port = await TlsPort.open(dir.settings({ trustedCaFile, clientCertAuth: true }));
    for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
      const options = { ca: root.cert, maxVersion };
      const first = await port.attempt({ ...options, cert: alice.cert, key: alice.key });
      assert.equal(first.answer, "secure alice");
      const session = first.session && { session: first.session };
      // A resumed session would still identify the client as alice.
      const next = await port.attempt({ ...options, cert: bob.cert, key: bob.key, ...session });
      assert.equal(next.answer, "secure bob");
    }
    port.close();
  });

  it("accepts certificates without the digital signature usage, except on Bun, which cannot load them", async () => {
    const alice = await root.issue({ commonName: "alice", keyUsage: ["keyEncipherment"], ...host });
    if ("bun" in process.versions) {
      await dir.putPair("alice", alice);
      const [certFile, keyFile] = [dir.path("alice.crt"), dir.path("alice.key")];
      const reason = /lacks "digital signature", .* reissue it with keyUsage = .*alice\.crt/;
      await assert.rejects(loadMaterial(dir.settings({ certFile, keyFile })), reason);
    } else assert.deepEqual(await answers([root], [alice]), twice("secure alice"));
  });
});

describe("connectVerified", () => {
  /** Returns the connection error, or undefined if the connection succeeds. */
  async function whyNot(shown: Issued, options: ConnectionOptions): Promise<string | undefined> {
    await dir.putPair("shown", shown);
    const files = { certFile: dir.path("shown.crt"), keyFile: dir.path("shown.key") };
    const port = await TlsPort.open(dir.settings(files));
    const socket = connectVerified({ port: port.port, host: "127.0.0.1", ...options });
    const outcome = await new Promise<string | undefined>((resolve) => {
      socket.on("error", ({ message }) => resolve(message));
      socket.on(verified, () => resolve(undefined));
    });
    socket.destroy();
    port.close();
    return outcome;
  }

  it("succeeds if etcd would accept the certificate", async () => {
    const below = await middle.issue({ ...host });
    assert.equal(await whyNot(below, { ca: middle.cert }), undefined);
    assert.equal(await whyNot(withChain(below, middle), { ca: [root.cert] }), undefined);
    assert.equal(await whyNot(below, { ca: Buffer.from(below.cert) }), undefined);
    const any = await root.issue({ usage: "any", ...host });
    assert.equal(await whyNot(any, { ca: root.cert }), undefined);
    assert.equal(await whyNot(any, { ca: root.cert, servername: "localhost" }), undefined);
  });

  it("fails with Go's message if the certificate is invalid", async () => {
    const unknown = /^tls: failed to verify certificate: x509: certificate signed by unknown authority/;
    const below = await middle.issue({ ...host });
    assert.match((await whyNot(below, { ca: root.cert })) ?? "", unknown);
    assert.match((await whyNot(below, {})) ?? "", unknown);
    for (const usage of ["both", "any"] as const) {
      const named = await root.issue({ usage, dns: ["localhost", "a.example"], ips: ["10.9.8.7"] });
      const ca = root.cert;
      assert.match(
        (await whyNot(named, { ca })) ?? "",
        /x509: certificate is valid for 10.9.8.7, not 127.0.0.1$/,
      );
      const servername = "b.example";
      assert.match(
        (await whyNot(named, { ca, servername })) ?? "",
        /x509: certificate is valid for localhost, a.example, not b.example$/,
      );
      const late = await root.issue({ usage, ...host, ...expired });
      assert.match((await whyNot(late, { ca })) ?? "", /x509: certificate has expired or is not yet valid$/);
      const plain = await root.issue({ usage, commonName: "127.0.0.1" });
      const legacy = /x509: certificate relies on legacy Common Name field/;
      assert.match((await whyNot(plain, { ca })) ?? "", legacy);
      const local = await root.issue({ usage, commonName: "localhost" });
      assert.match((await whyNot(local, { ca, servername: "localhost" })) ?? "", legacy);
    }
    const client = await root.issue({ usage: "client", ...host });
    assert.match((await whyNot(client, { ca: root.cert })) ?? "", /specifies an incompatible key usage$/);
  });

  it("accepts any certificate if rejectUnauthorized is false", async () => {
    const stranger = await TestAuthority.make("stranger");
    const shown = await stranger.issue({});
    assert.equal(await whyNot(shown, { ca: root.cert, rejectUnauthorized: false }), undefined);
  });
});
