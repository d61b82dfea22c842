import assert from "node:assert/strict";
import { it } from "node:test";
import { testCertificates } from "../testing/certificates.ts";
import { readCaFiles } from "./default-cas.ts";
import { TlsDir } from "./testing/tls-fixtures.ts";

it("reads each CA of a bundle and of the directories once, and skips a malformed one", {
  skip: process.platform === "win32" && "a colon separates the directories",
}, async () => {
  const [inBundle, inDir] = [testCertificates.authority.trim(), testCertificates.client.cert.trim()];
  const malformed = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----";
  const files = await TlsDir.create();
  try {
    const SSL_CERT_FILE = await files.put("bundle", `# comment\n${malformed}\n${inBundle}\n`);
    await files.put("single", inDir);

    assert.deepEqual(readCaFiles({ SSL_CERT_FILE, SSL_CERT_DIR: files.path("missing") }), [inBundle]);
    const SSL_CERT_DIR = `${files.path("missing")}:${files.dir}`;
    assert.deepEqual(readCaFiles({ SSL_CERT_FILE, SSL_CERT_DIR }), [inBundle, inDir]);
  } finally {
    await files.remove();
  }
});
