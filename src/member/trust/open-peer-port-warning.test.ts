import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { configFromObject } from "../../config/from-object.ts";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { TestCa } from "../../transport/testing/test-ca.ts";
import { TlsDir } from "../../transport/tls/testing/tls-fixtures.ts";
import { startUnsupervised } from "../testing/start-unsupervised.ts";

let files: TlsDir;
before(async () => {
  files = await TlsDir.create();
  const authority = await TestCa.create();
  await files.put("ca.crt", authority.cert);
  await files.putPair("server", await authority.issue({ commonName: "server", dns: ["localhost"] }));
  await files.put("password", "secret");
});
after(() => files?.remove());

/** Starts a server, and returns how many warnings about the peer port it has logged once it is ready. */
async function countWarnings(listenPeerUrls: string, settings: object): Promise<number> {
  const url = "http://127.0.0.1:0";
  const base = { listenClientUrls: url, advertiseClientUrls: url, bcryptCost: 4 };
  const config = configFromObject({ storageBackend: "memory", ...base, listenPeerUrls, ...settings });
  const logger = recordingLogger();
  const running = await startUnsupervised({ config, logger, peers: true });
  try {
    await running.started;
    return logger.lines.filter(({ message }) => message.includes("peer port does not require")).length;
  } finally {
    await running.stop();
  }
}

describe("the warning about an open peer port", { timeout: 120_000 }, () => {
  const password = () => ({ enableAuthorization: true, rootPasswordFile: files.path("password") });
  const peerTls = () => ({ peerCertFile: files.path("server.crt"), peerKeyFile: files.path("server.key") });
  const peerCa = () => ({ ...peerTls(), peerTrustedCaFile: files.path("ca.crt"), peerClientCertAuth: true });
  const clientCertificates = () => ({
    listenClientUrls: "https://127.0.0.1:0",
    certFile: files.path("server.crt"),
    keyFile: files.path("server.key"),
    trustedCaFile: files.path("ca.crt"),
  });

  it("is logged when authentication is enabled and the peer port accepts anyone", async () => {
    assert.equal(await countWarnings("http://0.0.0.0:0", password()), 1);
    assert.equal(await countWarnings("http://0.0.0.0:0", clientCertificates()), 1);
    assert.equal(await countWarnings("https://0.0.0.0:0", { ...password(), ...peerTls() }), 1);
    assert.equal(await countWarnings("http://0.0.0.0:0", { ...password(), ...peerCa() }), 1, "unused TLS");
  });

  it("is not logged without authentication, on loopback, or with mutual TLS", async () => {
    assert.equal(await countWarnings("http://0.0.0.0:0", {}), 0);
    assert.equal(await countWarnings("http://127.0.0.1:0", password()), 0);
    assert.equal(await countWarnings("https://0.0.0.0:0", { ...password(), ...peerCa() }), 0);
  });
});
