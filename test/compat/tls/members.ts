/** Peer TLS in etclite clusters and in mixed clusters with etcd. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { tool } from "../../framework/tools.ts";
import { host, linesOf, type TlsServers } from "./tls-servers.ts";

/** Starts a cluster with one member per letter of `kinds`: "o" for etclite, "e" for etcd. */
async function startCluster(world: TlsServers, dir: string, kinds: string, flags: readonly string[]) {
  const etcd = await tool("etcd");
  const binaryOverrides = new Map(
    [...kinds].flatMap((kind, at) => (kind === "e" ? [[`n${at + 1}`, etcd]] : [])),
  );
  const tls = { peers: true };
  return Cluster.start({ binary: world.binary, dir, size: kinds.length, binaryOverrides, tls, flags });
}

/** Asserts that a put through any member is readable on all members. */
async function replicates(world: TlsServers, servers: readonly ClusterMember[]): Promise<void> {
  for (const [i, server] of servers.entries()) {
    const put = await world.ctl(server.url, "put", `from-${i}`, String(i));
    assert.equal(put.stdout, "OK\n", put.stderr);
  }
  for (const server of servers) {
    const found = await world.ctl(server.url, "get", "from-", "--prefix", "--print-value-only");
    assert.equal(found.stdout, servers.map((_server, i) => `${i}\n`).join(""));
  }
}

export async function memberChecks(world: TlsServers): Promise<void> {
  world.putPair("member", await world.ca.issue({ commonName: "member", ...host }));
  const intermediate = await TestCa.create("middle", { signer: world.ca });
  world.put("middle.crt", intermediate.cert);
  world.putPair("any", await intermediate.issue({ usage: "any", ...host }));
  const mutualWith = (pair: string, ca: string): string[] => [
    `--peer-cert-file=${world.path(`${pair}.crt`)}`,
    `--peer-key-file=${world.path(`${pair}.key`)}`,
    `--peer-trusted-ca-file=${world.path(`${ca}.crt`)}`,
    "--peer-client-cert-auth",
  ];
  const mutual = mutualWith("member", "ca");
  const clusters: [string, string, readonly string[]][] = [
    ["three members, mutual TLS", "ooo", mutual],
    ["three members, allowed common name", "ooo", [...mutual, "--peer-cert-allowed-cn=member"]],
    ["three members, allowed host name", "ooo", [...mutual, "--peer-cert-allowed-hostname=localhost"]],
    ["three members, self-signed certificates", "ooo", ["--peer-auto-tls"]],
    ["two etcd and one etclite, mutual TLS", "eeo", mutual],
    ["one etcd and two etclite, allowed common name", "eoo", [...mutual, "--peer-cert-allowed-cn=member"]],
    ["one etcd and two etclite, any key usage, trusted intermediate CA", "eoo", mutualWith("any", "middle")],
    ["two etcd and one etclite, self-signed certificates", "eeo", ["--peer-auto-tls"]],
    [
      "one etcd and two etclite, TLS 1.2, self-signed certificates",
      "eoo",
      ["--peer-auto-tls", "--tls-max-version=TLS1.2"],
    ],
  ];
  for (const [at, [name, kinds, security]] of clusters.entries()) {
    it(name, async () => {
      await using cluster = await startCluster(world, world.path(`cluster-${at}`), kinds, security);
      await replicates(world, cluster.members);
      await cluster.stop();
    });
  }

  it("a peer whose address does not match its certificate is rejected", async () => {
    world.putPair("elsewhere", await world.ca.issue({ commonName: "member", ips: ["10.9.8.7"] }));
    const elsewhere = [
      ...mutual,
      `--peer-client-cert-file=${world.path("elsewhere.crt")}`,
      `--peer-client-key-file=${world.path("elsewhere.key")}`,
    ];
    const server = await world.launch(({ peer }) => [
      ...elsewhere,
      "--name=m0",
      `--listen-peer-urls=https://${peer}`,
      `--initial-advertise-peer-urls=https://${peer}`,
      `--initial-cluster=m0=https://${peer},m1=https://127.0.0.1:1`,
    ]);
    await eventually("the peer port is listening", async () => server.log().includes("serving peer traffic"));
    const { request } = await import("node:https");
    const { readFileSync } = await import("node:fs");
    const files = {
      cert: readFileSync(world.path("elsewhere.crt")),
      key: readFileSync(world.path("elsewhere.key")),
    };
    await assert.rejects(
      new Promise((resolve, reject) => {
        const url = `https://127.0.0.1:${server.peerPort}/version`;
        const pending = request(url, { ...files, ca: world.ca.cert, agent: false }, resolve);
        pending.on("error", reject);
        pending.end();
      }),
    );
    const find = () => linesOf(server, "rejected connection on peer endpoint")[0];
    await eventually("the rejection is logged", async () => find() !== undefined);
    const line = find();
    assert.equal(line?.["error"], "x509: certificate is valid for 10.9.8.7, not 127.0.0.1");
    assert.deepEqual(line?.["ip-addresses"], ["10.9.8.7"]);
    await server.kill();
  });
}
