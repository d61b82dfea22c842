/** TLS between clients and a server. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { join } from "node:path";
import { it } from "node:test";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { freePort } from "../../framework/ports.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import { host, linesOf, type TlsServers } from "./tls-servers.ts";

const clientUrls = (url: string): string[] => [
  `--listen-client-urls=${url}`,
  `--advertise-client-urls=${url.split(",")[0]}`,
];

function get(url: string, ca: string): Promise<{ status: number; body: string }> {
  return new Promise((resolve, reject) => {
    const request = (url.startsWith("https:") ? httpsRequest : httpRequest)(url, { ca }, (response) => {
      let body = "";
      response.on("data", (chunk) => {
        body += chunk;
      });
      response.on("end", () => resolve({ status: response.statusCode ?? 0, body }));
    });
    request.on("error", reject);
    request.end();
  });
}

export function clientChecks(world: TlsServers): void {
  const own = [`--cert-file=${world.path("server.crt")}`, `--key-file=${world.path("server.key")}`];
  const mutual = [...own, `--trusted-ca-file=${world.path("ca.crt")}`, "--client-cert-auth"];
  const ca = world.ca.cert;

  it("serves gRPC, HTTP/1.1, health and metrics over TLS, and plaintext on the same port", async () => {
    const metrics = `https://127.0.0.1:${await freePort()}`;
    const server = await world.start(({ client }) => [
      ...own,
      ...clientUrls(`https://${client},http://${client}`),
      `--listen-metrics-urls=${metrics}`,
    ]);
    const secure = `https://127.0.0.1:${server.clientPort}`;
    assert.equal((await world.ctl(secure, ...world.caFlags, "put", "a", "1")).stdout, "OK\n");
    assert.equal((await world.ctl(server.url, "get", "a")).stdout, "a\n1\n");
    assert.match((await get(`${secure}/health`, ca)).body, /"health":"true"/);
    assert.match((await get(`${secure}/metrics`, ca)).body, /etcd_server_has_leader 1/);
    assert.match((await get(`${metrics}/metrics`, ca)).body, /etcd_server_has_leader 1/);
    assert.match((await get(`${metrics}/health`, ca)).body, /"health":"true"/);
    await server.stop();
  });

  it("serves a separate HTTP port over TLS", async () => {
    const http = `https://127.0.0.1:${await freePort()}`;
    const server = await world.start(({ client }) => [
      ...own,
      ...clientUrls(`https://${client}`),
      `--listen-client-http-urls=${http}`,
    ]);
    assert.match((await get(`${http}/health`, ca)).body, /"health":"true"/);
    assert.equal((await get(`https://127.0.0.1:${server.clientPort}/health`, ca)).status, 404);
    await server.stop();
  });

  it("plain HTTP on a TLS port gets an explanatory error", async () => {
    const server = await world.start(({ client }) => [...own, ...clientUrls(`https://${client}`)]);
    const { status, body } = await get(`${server.url}/health`, ca);
    assert.deepEqual([status, body], [400, "Client sent an HTTP request to an HTTPS server.\n"]);
    const line = await rejection(server);
    assert.equal(line["error"], "tls: first record does not look like a TLS handshake");
    await server.stop();
  });

  it("TLS on a plaintext port is logged", async () => {
    const server = await world.start(() => []);
    await assert.rejects(get(`https://127.0.0.1:${server.clientPort}/health`, ca));
    assert.equal((await rejection(server))["error"], "tls: TLS is not enabled on this port");
    await server.stop();
  });

  it("clients must present a certificate that is not revoked", async () => {
    const revoked = await world.ca.issue({ commonName: "revoked", usage: "client" });
    world.putPair("revoked", revoked);
    const list = world.put("revoked.crl", await world.ca.revoke([revoked.serialNumber]));
    const server = await world.start(({ client }) => [
      ...mutual,
      `--client-crl-file=${list}`,
      ...clientUrls(`https://${client}`),
    ]);
    const secure = `https://127.0.0.1:${server.clientPort}`;
    assert.equal((await world.ctl(secure, ...world.clientFlags("client"), "put", "a", "1")).stdout, "OK\n");
    // A client that writes before reading the server's alert may see only a closed connection.
    await eventually("the client receives the TLS alert", async () => {
      const bare = await world.ctl(secure, ...world.caFlags, "put", "a", "2");
      assert.notEqual(bare.status, 0);
      return /certificate required/.test(bare.stderr);
    });
    assert.notEqual((await world.ctl(secure, ...world.clientFlags("revoked"), "put", "a", "3")).status, 0);
    const errors = linesOf(server, "rejected connection on client endpoint").map(({ error }) => error);
    assert.ok(errors.includes("tls: client didn't provide a certificate"), String(errors));
    assert.ok(
      errors.includes(`transport: certificate serial ${revoked.serialNumber} revoked`),
      String(errors),
    );
    assert.equal((await world.ctl(secure, ...world.clientFlags("client"), "get", "a")).stdout, "a\n1\n");
    await server.stop();
  });

  it("certificates and CAs are rotated without a restart", () => rotation(world));
  it("a self-signed certificate is generated only once", () => autoTls(world));
  it("TLS can be configured in the YAML file", () => fromYaml(world));
  it("unix and unixs", () => unixSockets(world));

  it("invalid TLS settings are rejected at startup", async () => {
    const invalidSettings: [string[], RegExp][] = [
      [
        [],
        /TLS key\/cert \(--cert-file, --key-file\) must be provided for client url https:.* with HTTPS scheme/,
      ],
      [[`--cert-file=${world.path("server.crt")}`], /KeyFile and CertFile must both be present/],
      [[own[0]!, `--key-file=${world.path("client.key")}`], /private key does not match public key/],
      [[...own, `--trusted-ca-file=${world.path("none")}`], /open .*none: no such file or directory/],
    ];
    for (const [flags, reason] of invalidSettings) {
      const server = await world.launch(({ client }) => [...flags, ...clientUrls(`https://${client}`)]);
      await Promise.race([
        server.exited,
        eventually("the error is logged", async () => reason.test(server.log())),
      ]);
      assert.match(server.log(), reason);
      await server.kill();
    }
  });
}

/** Waits for the log line about a rejected connection, which is written asynchronously. */
async function rejection(server: ServerProcess): Promise<Record<string, unknown>> {
  const find = () => linesOf(server, "rejected connection on client endpoint")[0];
  await eventually("the rejection is logged", async () => find() !== undefined);
  return find()!;
}

async function rotation(world: TlsServers): Promise<void> {
  const names = {
    crt: world.path("moving.crt"),
    key: world.path("moving.key"),
    ca: world.path("moving-ca.crt"),
  };
  world.putPair("moving", await world.ca.issue({ ...host }));
  world.put("moving-ca.crt", world.ca.cert);
  const server = await world.start(({ client }) => [
    `--cert-file=${names.crt}`,
    `--key-file=${names.key}`,
    `--trusted-ca-file=${names.ca}`,
    "--client-cert-auth",
    ...clientUrls(`https://${client}`),
  ]);
  const secure = `https://127.0.0.1:${server.clientPort}`;
  const put = async (...flags: string[]) => (await world.ctl(secure, ...flags, "put", "a", "1")).status;
  assert.equal(await put(...world.clientFlags("client")), 0);
  const next = await TestCa.create("next");
  world.put("next-ca.crt", next.cert);
  world.putPair("next", await next.issue({ commonName: "dave", usage: "client" }));
  const byNext = ["next", "next-ca"].map((name) => world.path(name));
  const nextFlags = [`--cacert=${byNext[1]}.crt`, `--cert=${byNext[0]}.crt`, `--key=${byNext[0]}.key`];
  assert.notEqual(await put(...nextFlags), 0);
  world.putPair("moving", await next.issue({ ...host }));
  world.put("moving-ca.crt", next.cert);
  assert.equal(await put(...nextFlags), 0);
  assert.notEqual(await put(...world.clientFlags("client")), 0);
  world.put("moving.crt", "broken");
  assert.equal(await put(...nextFlags), 0);
  assert.equal(linesOf(server, "failed to reload TLS files").length, 1);
  await server.stop();
}

async function autoTls(world: TlsServers): Promise<void> {
  const flags = ({ client, peer }: { client: string; peer: string }) => [
    "--auto-tls",
    "--peer-auto-tls",
    "--self-signed-cert-validity=3",
    ...clientUrls(`https://${client}`),
    `--listen-peer-urls=https://${peer}`,
    `--initial-advertise-peer-urls=https://${peer}`,
    `--initial-cluster=suite=https://${peer}`,
  ];
  const dir = world.path("auto");
  const server = await world.start(flags, { dir });
  const file = join(server.dataDir, "fixtures", "client", "cert.pem");
  const before = readFileSync(file, "utf8");
  assert.ok(existsSync(join(server.dataDir, "fixtures", "peer", "key.pem")));
  const insecure = ["--insecure-transport=false", "--insecure-skip-tls-verify"];
  const secure = `https://127.0.0.1:${server.clientPort}`;
  assert.equal((await world.ctl(secure, ...insecure, "put", "a", "1")).stdout, "OK\n");
  assert.equal((await world.ctl(secure, `--cacert=${file}`, "get", "a")).stdout, "a\n1\n");
  await server.stop();
  const again = await world.start(flags, { dir: world.path("auto"), samePortsAs: server });
  assert.equal(readFileSync(file, "utf8"), before);
  assert.equal((await world.ctl(secure, `--cacert=${file}`, "get", "a")).stdout, "a\n1\n");
  assert.equal(linesOf(again, "automatically generate certificates").length, 2);
  await again.stop();
}

async function fromYaml(world: TlsServers): Promise<void> {
  const url = `https://127.0.0.1:${await freePort()}`;
  const peer = `https://127.0.0.1:${await freePort()}`;
  const section = (name: string) => `${name}:
  cert-file: ${world.path("server.crt")}
  key-file: ${world.path("server.key")}
  client-cert-auth: true
  trusted-ca-file: ${world.path("ca.crt")}
  client-cert-file: ${world.path("client.crt")}
  client-key-file: ${world.path("client.key")}
  auto-tls: false
`;
  const yaml = `name: suite
data-dir: ${world.path("yaml-data")}
listen-client-urls: ${url}
advertise-client-urls: ${url}
listen-peer-urls: ${peer}
initial-advertise-peer-urls: ${peer}
initial-cluster: suite=${peer}
${section("client-transport-security")}  allowed-hostname: [localhost]
${section("peer-transport-security")}  skip-client-san-verification: true
  allowed-cn: [client]
`;
  mkdirSync(world.path("yaml"), { recursive: true });
  writeFileSync(world.path("etcd.yml"), yaml);
  world.putPair("local", await world.ca.issue({ commonName: "local", dns: ["localhost"] }));
  const server: ServerProcess = await world.start(() => [`--config-file=${world.path("etcd.yml")}`]);
  assert.equal((await world.ctl(url, ...world.clientFlags("local"), "put", "a", "1")).stdout, "OK\n");
  assert.notEqual((await world.ctl(url, ...world.clientFlags("client"), "put", "a", "1")).status, 0);
  const errors = linesOf(server, "rejected connection on client endpoint").map(({ error }) => error);
  assert.ok(errors.includes("client certificate authentication failed"), String(errors));
  await server.stop();
}

async function unixSockets(world: TlsServers): Promise<void> {
  const plain = world.path("plain.sock");
  const secure = world.path("secure.sock");
  const own = [`--cert-file=${world.path("server.crt")}`, `--key-file=${world.path("server.key")}`];
  const flags = () => [
    ...own,
    `--listen-client-urls=unix://${plain},unixs://${secure}`,
    `--advertise-client-urls=unix://${plain}`,
  ];
  const dir = world.path("unix");
  const server = await world.start(flags, { dir });
  assert.equal((await world.ctl(`unix://${plain}`, "put", "a", "1")).stdout, "OK\n");
  // etcdctl would otherwise verify the socket's file name against the certificate.
  const named = await world.ctl(`unixs://${secure}`, "--insecure-skip-tls-verify", "get", "a");
  assert.equal(named.stdout, "a\n1\n", named.stderr);
  // Stale socket files left by a killed server must not prevent a restart.
  await server.kill();
  assert.ok(existsSync(plain));
  const again = await world.start(flags, { dir, samePortsAs: server });
  await eventually(
    "the server responds",
    async () => (await world.ctl(`unix://${plain}`, "get", "a")).stdout === "a\n1\n",
  );
  await again.stop();
  assert.equal(existsSync(plain), false);
}
