/**
 * The keys of `client-transport-security` for which etcd has no flag, and the address check of an https
 * metrics port.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { Etcd, type EtcdOptions } from "../../../src/embed/etcd.ts";
import { type CertificateSpec, TestCa } from "../../../src/transport/testing/test-ca.ts";
import { freePort } from "../../framework/ports.ts";

const slow = { timeout: 120_000 };
const dir = mkdtempSync(join(tmpdir(), "etclite-names-"));
after(() => rmSync(dir, { recursive: true, force: true }));

function write(name: string, text: string): string {
  writeFileSync(join(dir, name), text);
  return join(dir, name);
}

/** Resolves with whether the client port and the metrics port admit each certificate. */
async function admissions(options: EtcdOptions, specs: readonly CertificateSpec[]): Promise<boolean[][]> {
  const authority = await TestCa.create();
  const own = await authority.issue({ ips: ["127.0.0.1"] });
  const urls = [`https://127.0.0.1:${await freePort()}`, `https://127.0.0.1:${await freePort()}`] as const;
  await using _ = await Etcd.start({
    memory: true,
    listenClientUrls: urls[0],
    listenMetricsUrls: urls[1],
    certFile: write("server.crt", own.cert),
    keyFile: write("server.key", own.key),
    trustedCaFile: write("ca.crt", authority.cert),
    ...options,
  });

  const results: boolean[][] = [];
  for (const spec of specs) {
    const { cert, key } = await authority.issue({ ...spec, usage: "client" });
    const admits = (url: string) =>
      new Promise<boolean>((resolve) => {
        const tls = { ca: authority.cert, cert, key, agent: false };
        get(`${url}/health`, tls, (response) => resolve(response.resume().statusCode === 200)).on(
          "error",
          () => resolve(false),
        );
      });
    results.push(await Promise.all(urls.map(admits)));
  }
  return results;
}

const elsewhere = { commonName: "app", ips: ["192.0.2.1"] };

it(
  "admits only the allowed common names, and on the metrics port only from the certificate's address",
  slow,
  async () => {
    const specs = [
      { commonName: "app", ips: ["127.0.0.1"] },
      { commonName: "app" },
      { commonName: "other" },
      elsewhere,
    ];
    assert.deepEqual(await admissions({ clientCertAllowedCn: ["app"] }, specs), [
      [true, true],
      [true, true],
      [false, false],
      [true, false],
    ]);
  },
);

it("admits any address with skip-client-san-verification", slow, async () => {
  assert.deepEqual(await admissions({ clientSkipClientSanVerification: true }, [elsewhere]), [[true, true]]);
});
