import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { mkdir, readdir, readFile, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { after, before, describe, it } from "node:test";
import { loadMaterial } from "./load-material.ts";
import { loadX509 } from "./load-x509.ts";
import { selfSigned } from "./self-signed.ts";
import { recordingLogger, TlsDir, TlsPort } from "./testing/tls-fixtures.ts";
import { TlsIdentity } from "./tls-identity.ts";

let tlsDir: TlsDir;
before(async () => {
  tlsDir = await TlsDir.create();
});
after(() => tlsDir?.remove());

const nowMs = Date.UTC(2026, 5, 1);

function generate(dir: string, validityYears = 2) {
  const { lines, logger } = recordingLogger();
  const options = { dir: tlsDir.path(dir), hosts: ["127.0.0.1", "::1", "localhost", "localhost", ""] };
  const files = selfSigned({ ...options, validityYears, logger, wallMs: () => nowMs });
  return { lines, files };
}

describe("a self-signed certificate", () => {
  it("covers the given hosts and validity period", async () => {
    const { lines, files } = generate("fixtures/client");
    const { certFile, keyFile } = await files;
    const certificate = new X509Certificate(await readFile(certFile));
    assert.match(certificate.subject, /O=etcd/);
    assert.equal(certificate.checkIP("127.0.0.1"), "127.0.0.1");
    assert.ok(certificate.checkIP("::1") !== undefined);
    assert.equal(certificate.checkHost("localhost"), "localhost");
    assert.equal(Date.parse(certificate.validTo) - Date.parse(certificate.validFrom), 2 * 365 * 86_400_000);
    assert.equal((await stat(keyFile)).mode & 0o777, 0o600);
    assert.equal(lines[0]?.msg, "automatically generate certificates");
    await loadMaterial(tlsDir.settings({ certFile, keyFile }));
  });

  it("has the key usages of etcd's", async () => {
    const x509 = await loadX509();
    const { certFile } = await generate("usages").files;
    const certificate = new x509.X509Certificate(await readFile(certFile, "utf8"));
    const { digitalSignature, keyEncipherment, cRLSign } = x509.KeyUsageFlags;
    assert.equal(
      certificate.getExtension(x509.KeyUsagesExtension)?.usages,
      digitalSignature | keyEncipherment | cRLSign,
    );
  });

  it("can be used to serve TLS clients", async () => {
    const { certFile, keyFile } = await selfSigned({
      dir: tlsDir.path("usable"),
      hosts: ["127.0.0.1"],
      validityYears: 1,
      logger: recordingLogger().logger,
      wallMs: Date.now,
    });
    const port = await TlsPort.open(tlsDir.settings({ certFile, keyFile }));
    assert.equal((await port.attempt({ rejectUnauthorized: false })).response, "secure anonymous");
    assert.equal((await port.attempt({ rejectUnauthorized: false })).organization, "etcd");
    port.close();
  });

  it("is reused", async () => {
    const first = await generate("again").files;
    const before = await readFile(first.certFile, "utf8");
    const { lines, files } = generate("again", 5);
    assert.equal((await files).certFile, first.certFile);
    assert.equal(await readFile(first.certFile, "utf8"), before);
    assert.deepEqual(lines, []);
  });

  it("is regenerated if one of its files is missing", async () => {
    const { certFile, keyFile } = await generate("half").files;
    const before = await readFile(keyFile, "utf8");
    await rm(certFile);
    await generate("half").files;
    assert.notEqual(await readFile(keyFile, "utf8"), before);
    assert.deepEqual((await readdir(dirname(keyFile))).toSorted(), ["cert.pem", "key.pem"]);
    await loadMaterial(tlsDir.settings({ certFile, keyFile }));
  });

  it("needs a nonzero validity period, which is capped at the year 9999", async () => {
    const { lines, files } = generate("never", 0);
    await assert.rejects(files, /^Error: selfSignedCertValidity is invalid,it should be greater than 0$/);
    assert.equal(lines[0]?.msg, "cannot generate cert");
    const { certFile } = await generate("for-ever", 100_000).files;
    assert.match(new X509Certificate(await readFile(certFile)).validTo, /9999/);
  });
});

describe("a self-signed certificate on a host whose clock jumps", () => {
  /**
   * Starts in the year `clock.year`. `period` returns the years of the certificate that a handshake would
   * get.
   */
  async function start(dir: string, clock: { year: number }) {
    const { lines, logger } = recordingLogger();
    const wallMs = () => Date.UTC(clock.year, 5);
    const files = await selfSigned({ dir: tlsDir.path(dir), hosts: [], validityYears: 1, logger, wallMs });
    const identity = await TlsIdentity.open(tlsDir.settings(files), logger);
    const loaded = () => {
      const { validFrom, validTo } = new X509Certificate(String(identity.serverOptions.cert));
      return [validFrom, validTo].map((date) => new Date(date).getUTCFullYear()).join("-");
    };
    const periodIn = async (year: number) => {
      clock.year = year;
      await identity.refresh();
      return loaded();
    };
    return { ...files, lines, loaded, periodIn };
  }

  it("is replaced at startup if it has expired or is not yet valid", async () => {
    await start("expired", { year: 1970 });
    assert.equal((await start("expired", { year: 2026 })).loaded(), "1970-2027");
    await start("future", { year: 2040 });
    assert.equal((await start("future", { year: 2026 })).loaded(), "2026-2041");
  });

  it("is replaced once while the server runs, and not by a clock that is not set", async () => {
    const { periodIn } = await start("running", { year: 2026 });
    assert.equal(await periodIn(1970), "2026-2027");
    assert.equal(await periodIn(2030), "2026-2031");
    assert.equal(await periodIn(2026), "2026-2031");
  });

  it("stays in use if the new files cannot be written", async () => {
    const { certFile, lines, periodIn } = await start("unwritable", { year: 2026 });
    await mkdir(`${certFile}.new`);
    assert.deepEqual([await periodIn(2030), await periodIn(2030)], ["2026-2027", "2026-2027"]);
    assert.equal(lines.filter(({ msg }) => msg === "cannot generate cert").length, 1);
    assert.equal((await start("unwritable", { year: 2030 })).loaded(), "2026-2027");
  });
});
