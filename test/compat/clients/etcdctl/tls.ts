/**
 * TLS setup for running the etcdctl checks with a client certificate. The port also accepts plaintext, for
 * health checks. TLS clients must present a certificate signed by the trusted CA.
 */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCa } from "../../../../src/transport/testing/test-ca.ts";
import { exec } from "../../../framework/exec.ts";
import type { Report } from "../../../framework/report.ts";
import { cleanEnvironment, type ServerProcess } from "../../../framework/server-process.ts";
import { tool } from "../../../framework/tools.ts";

export interface Tls {
  /** Additional server flags. */
  readonly server: readonly string[];
  /** etcdctl flags with a trusted client certificate. */
  readonly client: readonly string[];
  /** etcdctl flags with a client certificate from another CA. */
  readonly untrustedClient: readonly string[];
}

export async function createTls(dir: string, clientPort: number): Promise<Tls> {
  mkdirSync(dir, { recursive: true });
  const [testCa, other] = [await TestCa.create(), await TestCa.create("another authority")];
  const put = (name: string, contents: string): string => {
    writeFileSync(join(dir, name), contents);
    return join(dir, name);
  };
  const host = { dns: ["localhost"], ips: ["127.0.0.1"] };
  const server = await testCa.issue({ commonName: "server", ...host });
  const client = await testCa.issue({ commonName: "client", usage: "client" });
  const untrustedClient = await other.issue({ commonName: "client", usage: "client" });
  const ca = put("ca.crt", testCa.cert);
  const flagsOf = (name: string, { cert, key }: typeof client): string[] => [
    `--cacert=${ca}`,
    `--cert=${put(`${name}.crt`, cert)}`,
    `--key=${put(`${name}.key`, key)}`,
  ];
  return {
    server: [
      `--listen-client-urls=http://127.0.0.1:${clientPort},https://127.0.0.1:${clientPort}`,
      `--cert-file=${put("server.crt", server.cert)}`,
      `--key-file=${put("server.key", server.key)}`,
      `--trusted-ca-file=${ca}`,
      "--client-cert-auth",
    ],
    client: flagsOf("client", client),
    untrustedClient: flagsOf("stranger", untrustedClient),
  };
}

export async function tlsChecks({ clientPort }: ServerProcess, tls: Tls, report: Report): Promise<void> {
  const get = async (flags: readonly string[]) => {
    const common = [
      `--endpoints=https://127.0.0.1:${clientPort}`,
      "--command-timeout=3s",
      "--dial-timeout=3s",
    ];
    return exec(await tool("etcdctl"), [...common, ...flags, "get", "a"], { env: cleanEnvironment() });
  };
  await report.check("a client certificate signed by the trusted CA is required", async () => {
    assert.equal((await get(tls.client)).status, 0);
    assert.notEqual((await get(tls.client.slice(0, 1))).status, 0, "without a certificate");
    assert.notEqual((await get(tls.untrustedClient)).status, 0, "with a certificate from another CA");
  });
}
