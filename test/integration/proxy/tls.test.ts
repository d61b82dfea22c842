import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { Client } from "../../../src/client/client.ts";
import { put, range } from "../../../src/client/methods/kv.ts";
import { startProxy } from "../../../src/cmd/proxy/grpc/proxy-server.ts";
import { Etcd } from "../../../src/embed/etcd.ts";
import { silentLogger } from "../../../src/lib/testing/silent-logger.ts";
import { testCertificates } from "../../../src/transport/testing/certificates.ts";
import { proxyFlagsFrom } from "./with-proxy.ts";

const { authority, server1, client } = testCertificates;

describe("the gRPC proxy with TLS", () => {
  let dir = "";
  let etcd: Etcd;
  const file = (name: string): string => join(dir, name);
  const start = (...args: string[]) =>
    startProxy(proxyFlagsFrom([`--endpoints=${etcd.endpoint}`, ...args]), silentLogger);

  // Setup is a test rather than a hook, because some runtimes do not allow long-running hooks.
  it("starts the upstream server", async () => {
    dir = mkdtempSync(join(tmpdir(), "etclite-proxy-"));
    const contents = { "ca.crt": authority, "server.crt": server1.cert, "server.key": server1.key };
    for (const [name, pem] of Object.entries(contents)) writeFileSync(file(name), pem);
    writeFileSync(file("root.crt"), client.cert);
    writeFileSync(file("root.key"), client.key);
    etcd = await Etcd.start({
      memory: true,
      listenClientUrls: "https://127.0.0.1:0",
      certFile: file("server.crt"),
      keyFile: file("server.key"),
    });
  });

  after(async () => {
    await etcd?.close();
    rmSync(dir, { recursive: true, force: true });
  });

  it("serves with its own certificate and verifies the server's", async () => {
    const proxy = await start(
      `--cacert=${file("ca.crt")}`,
      `--cert-file=${file("server.crt")}`,
      `--key-file=${file("server.key")}`,
    );
    const caller = new Client({ endpoints: [`https://127.0.0.1:${proxy.port}`], tls: { ca: authority } });
    try {
      await caller.unary(put, { key: Buffer.from("k"), value: Buffer.from("v") });
      assert.equal((await caller.unary(range, { key: Buffer.from("k") })).count, 1n);
    } finally {
      caller.close();
      await proxy.stop(0);
    }
  });

  it("reads its files again for each connection to a server", async () => {
    writeFileSync(file("renewed.crt"), client.cert);
    const proxy = await start(`--cacert=${file("renewed.crt")}`);
    writeFileSync(file("renewed.crt"), authority);
    const caller = new Client({ endpoints: [`127.0.0.1:${proxy.port}`] });
    try {
      await caller.unary(range, { key: Buffer.from("k") }, { timeoutMs: 30_000, failsOver: true });
    } finally {
      caller.close();
      await proxy.stop(0);
    }
  });

  it("generates a self-signed certificate and does not connect to untrusted servers", async () => {
    const proxy = await start("--auto-tls", `--data-dir=${file("data")}`);
    const tls = { rejectUnauthorized: false };
    const caller = new Client({ endpoints: [`https://127.0.0.1:${proxy.port}`], tls });
    try {
      const late = caller.unary(range, { key: Buffer.from("k") }, { timeoutMs: 300 });
      await assert.rejects(late, /context deadline exceeded/);
    } finally {
      caller.close();
      await proxy.stop(0);
    }
    const trusting = await start("--insecure-skip-tls-verify", "--auto-tls", `--data-dir=${file("data")}`);
    const other = new Client({ endpoints: [`https://127.0.0.1:${trusting.port}`], tls });
    try {
      await other.unary(range, { key: Buffer.from("k") });
    } finally {
      other.close();
      await trusting.stop(0);
    }
  });

  it("rejects an upstream client certificate that has a common name", async () => {
    const rejected = start(`--cert=${file("root.crt")}`, `--key=${file("root.key")}`);
    await assert.rejects(rejected, /cert has non empty Common Name \(root\)/);
  });
});
