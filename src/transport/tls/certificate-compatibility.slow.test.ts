/** Certificates that etcd accepts but some runtimes reject must work, without admitting invalid ones. */
import assert from "node:assert/strict";
import type { X509Certificate } from "node:crypto";
import { after, before, describe, it } from "node:test";
import type { ConnectionOptions } from "node:tls";
import { type CertificateSpec, type Issued, TestCa } from "../testing/test-ca.ts";
import { connectVerified, verified } from "./connect-verified.ts";
import { loadMaterial } from "./load-material.ts";
import { certificatesIn } from "./read-pem.ts";
import { TlsDir, TlsPort } from "./testing/tls-fixtures.ts";
import type { TlsSettings } from "./tls-settings.ts";

const host = { dns: ["localhost"], ips: ["127.0.0.1"] };
const expired = { fromDays: -9, untilDays: -1 };

let dir: TlsDir;
let root: TestCa;
let intermediate: TestCa;

before(async () => {
  dir = await TlsDir.create();
  root = await TestCa.create("root");
  intermediate = await TestCa.create("intermediate", { signer: root });
  await dir.putPair("server", await root.issue({ commonName: "server", ...host }));
});
after(() => dir?.remove());

const withChain = (leaf: Issued, ...signers: readonly { readonly cert: string }[]): Issued => ({
  ...leaf,
  cert: [leaf, ...signers].map(({ cert }) => cert).join("\n"),
});

describe("a port that requires client certificates", () => {
  /** Returns the server's response to each presented certificate, over TLS 1.2 and 1.3. */
  async function responses(
    trustAnchors: readonly { readonly cert: string }[],
    presented: readonly Issued[],
    changes: Partial<TlsSettings> = {},
  ): Promise<(string | undefined)[]> {
    const trustedCaFile = await dir.put("ca.crt", trustAnchors.map(({ cert }) => cert).join("\n"));
    const port = await TlsPort.open(dir.settings({ trustedCaFile, clientCertAuth: true, ...changes }));
    const found = [];
    for (const { cert, key } of presented) {
      for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
        found.push((await port.attempt({ ca: root.cert, cert, key, maxVersion })).response);
      }
    }
    port.close();
    return found;
  }

  const twice = <T>(...values: readonly T[]) => values.flatMap((value) => [value, value]);

  it("accepts certificates issued by a trusted intermediate CA", async () => {
    const alice = await intermediate.issue({ commonName: "alice" });
    const presented = [alice, withChain(alice, intermediate), withChain(alice, intermediate, root)];
    assert.deepEqual(await responses([intermediate], presented), Array(6).fill("secure alice"));
    const late = await intermediate.issue({ commonName: "late", ...expired });
    const foreign = await (await TestCa.create("intermediate")).issue({ commonName: "foreign" });
    const wrong = await intermediate.issue({ commonName: "wrong", usage: "server" });
    const other = await root.issue({ commonName: "other" });
    assert.deepEqual(
      await responses([intermediate], [late, foreign, wrong, other]),
      Array(8).fill(undefined),
    );
  });

  it("accepts a leaf that is in the CA file, but not other leaves", async () => {
    const alice = await intermediate.issue({ commonName: "alice" });
    const bob = await intermediate.issue({ commonName: "bob" });
    assert.deepEqual(await responses([alice], [alice, bob]), twice("secure alice", undefined));
    const late = await intermediate.issue({ commonName: "late", ...expired });
    assert.deepEqual(await responses([late], [late]), twice(undefined));
  });

  it('accepts the "any" extended key usage and still applies all other checks', async () => {
    const issue = (spec: CertificateSpec) => root.issue({ commonName: "any", usage: "any", ...spec });
    const revoked = await issue({});
    const plain = await root.issue({});
    const crlFile = await dir.put("crl", await root.revoke([revoked.serialNumber, plain.serialNumber]));
    const short = await TestCa.create("root", { keysOf: root, pathLength: 0 });
    const untrusted = await TestCa.create("root");
    const below = withChain(await intermediate.issue({ commonName: "below", usage: "any" }), intermediate);
    const bad = [revoked, await issue(expired), await untrusted.issue({ usage: "any" }), below];
    assert.deepEqual(await responses([short], [await issue({})]), twice("secure any"));
    assert.deepEqual(await responses([short], bad, { crlFile }), Array(8).fill(undefined));
    // A rejected client does not affect later ones.
    assert.deepEqual(
      await responses([short], [plain, await issue({})], { crlFile }),
      twice(undefined, "secure any"),
    );
  });

  it("rejects certificates issued by a revoked CA", async () => {
    const [{ serialNumber }] = certificatesIn(intermediate.cert) as [X509Certificate];
    const crlFile = await dir.put("crl", await root.revoke([serialNumber.toLowerCase()]));
    const any = withChain(await intermediate.issue({ usage: "any" }), intermediate);
    assert.deepEqual(await responses([root], [any], { crlFile }), twice(undefined));
  });

  it("rejects an ordinary certificate issued by a revoked CA", {
    skip:
      !(process.versions.bun || process.versions["deno"]) &&
      "Node 24 discards the intermediates of a chain that it accepts (nodejs/node#65579)",
  }, async () => {
    const [{ serialNumber }] = certificatesIn(intermediate.cert) as [X509Certificate];
    const crlFile = await dir.put("crl", await root.revoke([serialNumber.toLowerCase()]));
    assert.deepEqual(
      await responses([root], [withChain(await intermediate.issue({}), intermediate)], { crlFile }),
      twice(undefined),
    );
  });

  it("accepts other certificates when a revoked one shares a serial number with the CA", async () => {
    const [{ serialNumber }] = certificatesIn(intermediate.cert) as [X509Certificate];
    const crlFile = await dir.put("crl", await intermediate.revoke([serialNumber.toLowerCase()]));
    const alice = await intermediate.issue({ serialNumber });
    const bob = await intermediate.issue({ commonName: "bob" });
    assert.deepEqual(
      await responses([root, intermediate], [alice, bob, withChain(bob, intermediate)], { crlFile }),
      twice(undefined, "secure bob", "secure bob"),
    );
  });

  it("ignores the intermediates of an oversized chain on runtimes where reading them is slow", async () => {
    const [direct, below] = [await root.issue({ usage: "any" }), await intermediate.issue({ usage: "any" })];
    const padding = Array<TestCa>(60).fill(intermediate);
    const presented = [
      withChain(below, intermediate),
      withChain(below, ...padding),
      withChain(direct, ...padding),
    ];
    const paddedResponse = "bun" in process.versions ? undefined : "secure anonymous";
    assert.deepEqual(
      await responses([root], presented),
      twice("secure anonymous", paddedResponse, "secure anonymous"),
    );
  });

  it("does not resume sessions, whose verification could be stale", async () => {
    const [alice, bob] = [await root.issue({ commonName: "alice" }), await root.issue({ commonName: "bob" })];
    const trustedCaFile = await dir.put("ca.crt", root.cert);
    const port = await TlsPort.open(dir.settings({ trustedCaFile, clientCertAuth: true }));
    for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
      const options = { ca: root.cert, maxVersion };
      const first = await port.attempt({ ...options, cert: alice.cert, key: alice.key });
      assert.equal(first.response, "secure alice");
      const session = first.session && { session: first.session };
      // A resumed session would still identify the client as alice.
      const next = await port.attempt({ ...options, cert: bob.cert, key: bob.key, ...session });
      assert.equal(next.response, "secure bob");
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
    } else assert.deepEqual(await responses([root], [alice]), twice("secure alice"));
  });
});

describe("connectVerified", () => {
  /** Returns the connection error, or undefined if the connection succeeds. */
  async function connectError(presented: Issued, options: ConnectionOptions): Promise<string | undefined> {
    await dir.putPair("presented", presented);
    const files = { certFile: dir.path("presented.crt"), keyFile: dir.path("presented.key") };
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
    const below = await intermediate.issue({ ...host });
    assert.equal(await connectError(below, { ca: intermediate.cert }), undefined);
    assert.equal(await connectError(withChain(below, intermediate), { ca: [root.cert] }), undefined);
    assert.equal(await connectError(below, { ca: Buffer.from(below.cert) }), undefined);
    const any = await root.issue({ usage: "any", ...host });
    assert.equal(await connectError(any, { ca: root.cert }), undefined);
    assert.equal(await connectError(any, { ca: root.cert, servername: "localhost" }), undefined);
  });

  it("fails with Go's message if the certificate is invalid", async () => {
    const unknown = /^tls: failed to verify certificate: x509: certificate signed by unknown authority/;
    const below = await intermediate.issue({ ...host });
    assert.match((await connectError(below, { ca: root.cert })) ?? "", unknown);
    assert.match((await connectError(below, {})) ?? "", unknown);
    for (const usage of ["both", "any"] as const) {
      const named = await root.issue({ usage, dns: ["localhost", "a.example"], ips: ["10.9.8.7"] });
      const ca = root.cert;
      assert.match(
        (await connectError(named, { ca })) ?? "",
        /x509: certificate is valid for 10.9.8.7, not 127.0.0.1$/,
      );
      const servername = "b.example";
      assert.match(
        (await connectError(named, { ca, servername })) ?? "",
        /x509: certificate is valid for localhost, a.example, not b.example$/,
      );
      const late = await root.issue({ usage, ...host, ...expired });
      assert.match(
        (await connectError(late, { ca })) ?? "",
        /x509: certificate has expired or is not yet valid$/,
      );
      const plain = await root.issue({ usage, commonName: "127.0.0.1" });
      const legacy = /x509: certificate relies on legacy Common Name field/;
      assert.match((await connectError(plain, { ca })) ?? "", legacy);
      const local = await root.issue({ usage, commonName: "localhost" });
      assert.match((await connectError(local, { ca, servername: "localhost" })) ?? "", legacy);
    }
    const client = await root.issue({ usage: "client", ...host });
    assert.match(
      (await connectError(client, { ca: root.cert })) ?? "",
      /specifies an incompatible key usage$/,
    );
  });

  it("accepts any certificate if rejectUnauthorized is false", async () => {
    const untrusted = await TestCa.create("untrusted");
    const presented = await untrusted.issue({});
    assert.equal(await connectError(presented, { ca: root.cert, rejectUnauthorized: false }), undefined);
  });
});
