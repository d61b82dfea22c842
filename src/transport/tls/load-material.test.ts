import assert from "node:assert/strict";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { after, before, describe, it } from "node:test";
import { TestCa } from "../testing/test-ca.ts";
import { loadMaterial } from "./load-material.ts";
import { TlsDir } from "./testing/tls-fixtures.ts";

let dir: TlsDir;
let authority: TestCa;

before(async () => {
  dir = await TlsDir.create();
  authority = await TestCa.create();
  await dir.putPair("server", await authority.issue({ dns: ["localhost"] }));
  await dir.putPair("client", await authority.issue({ commonName: "c" }));
  await dir.put("ca.crt", authority.cert);
  await dir.put("garbage", "garbage");
  await dir.put("bad.key", "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n");
});
after(() => dir?.remove());

describe("loadMaterial", () => {
  it("rejects unusable files and gives the reason", async () => {
    const { path } = dir;
    const at = path.bind(dir);
    const cases: [object, RegExp][] = [
      [{ keyFile: "" }, /^Error: KeyFile and CertFile must both be present\[key: , cert: .*server\.crt\]$/],
      [{ certFile: "" }, /KeyFile and CertFile must both be present/],
      [
        { clientCertFile: at("client.crt") },
        /ClientKeyFile and ClientCertFile must both be present or both absent/,
      ],
      [{ certFile: at("none") }, /open .*none: no such file or directory$/],
      [{ certFile: dir.dir }, /is a directory$/],
      [{ keyFile: at("none") }, /open .*none: no such file or directory$/],
      [{ keyFile: at("client.key") }, /private key does not match public key/],
      [{ certFile: at("garbage") }, /failed to find any PEM data in certificate input/],
      [{ keyFile: at("garbage") }, /failed to find any PEM data in key input/],
      [{ keyFile: at("bad.key") }, /failed to parse private key/],
      [{ trustedCaFile: at("garbage") }, /no CA certificates in /],
      [{ trustedCaFile: at("none") }, /no such file or directory/],
      [{ crlFile: at("garbage") }, /x509: malformed crl/],
      [{ crlFile: at("none") }, /no such file or directory/],
      [{ clientCertFile: at("client.crt"), clientKeyFile: at("server.key") }, /does not match/],
    ];
    for (const [changes, reason] of cases) {
      await assert.rejects(loadMaterial(dir.settings(changes)), reason);
    }
  });

  it("names what a file has in place of the expected PEM block", async () => {
    const { cert, key } = await authority.issue({ dns: ["localhost"] });
    const cipher = { cipher: "aes-128-cbc", passphrase: "secret" };
    const encrypted = createPrivateKey(key).export({ type: "pkcs8", format: "pem", ...cipher });
    const cases: [string, string | Uint8Array, RegExp][] = [
      ["certFile", key, /it has a PRIVATE KEY; the files may have been switched/],
      ["keyFile", cert, /it has a CERTIFICATE; the files may have been switched/],
      ["keyFile", encrypted, /it is encrypted/],
      ["certFile", cert.slice(0, 100), /its CERTIFICATE is truncated/],
      ["trustedCaFile", Buffer.from(`\ufeff${cert}`, "utf16le"), /it is UTF-16/],
      ["certFile", new X509Certificate(cert).raw, /it is DER/],
    ];
    for (const [field, contents, reason] of cases) {
      await assert.rejects(loadMaterial(dir.settings({ [field]: await dir.put("odd", contents) })), reason);
    }
  });

  it("names the file of a certificate with a malformed extension", {
    skip: !process.versions.bun && "only on Bun are the extensions read here",
  }, async () => {
    const { cert, key } = await authority.issue({ dns: ["localhost"] });
    const der = Buffer.from(new X509Certificate(cert).raw);
    const nameLengthAt = der.lastIndexOf("localhost") - 1;
    der[nameLengthAt]++;

    const file = await dir.put("extension.pem", `${new X509Certificate(der)}\n${key}`);
    await assert.rejects(
      loadMaterial(dir.settings({ certFile: file, keyFile: file })),
      /malformed certificate \(.*extension\.pem\)/,
    );
  });

  it("accepts a combined PEM file and legacy OpenSSL key formats", async () => {
    const { cert, key } = await authority.issue({ dns: ["localhost"] });
    const older = createPrivateKey(key).export({ type: "sec1", format: "pem" });
    const parameters = "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n";
    const all = await dir.put("all.pem", `Bag Attributes\n${parameters}${older}\n${cert}\n${authority.cert}`);
    const { server } = await loadMaterial(dir.settings({ certFile: all, keyFile: all }));
    assert.equal(String(server.cert).match(/BEGIN CERTIFICATE/g)?.length, 2);
    assert.match(String(server.key), /^-----BEGIN EC PRIVATE KEY-----/);
  });

  it("requests client certificates if a CA file or clientCertAuth is set", async () => {
    const requestsCert = async (changes: object) =>
      (await loadMaterial(dir.settings(changes))).server.requestCert;
    assert.equal(await requestsCert({}), false);
    assert.equal(await requestsCert({ clientCertAuth: true }), true);
    assert.equal(await requestsCert({ trustedCaFile: dir.path("ca.crt") }), true);
  });

  it("uses the client certificate for outgoing connections, or else the server's", async () => {
    const same = await loadMaterial(dir.settings());
    assert.equal(same.client.cert, same.server.cert);
    assert.equal(same.client.rejectUnauthorized, true);
    const other = await loadMaterial(
      dir.settings({
        clientCertFile: dir.path("client.crt"),
        clientKeyFile: dir.path("client.key"),
      }),
    );
    assert.notEqual(other.client.cert, other.server.cert);
    const self = await loadMaterial(dir.settings({ selfSigned: true }));
    assert.equal(self.client.rejectUnauthorized, false);
  });
});
