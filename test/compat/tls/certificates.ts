/** Compares which certificates etclite and a real etcd accept from clients, peers and servers. */
import assert from "node:assert/strict";
import { request } from "node:https";
import { it } from "node:test";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { type CertificateSpec, type Issued, TestCa } from "../../../src/transport/testing/test-ca.ts";
import { exec } from "../../framework/exec.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import { host, type TlsServers } from "./tls-servers.ts";

interface Ports {
  readonly client: string;
  readonly peer: string;
}

interface Pem {
  readonly cert: string;
}

interface CertificateCase {
  readonly name: string;
  readonly presented: Issued;
  /**
   * Whether etcd accepts the certificate. Stated explicitly, because the comparison would also pass if both
   * rejected everything.
   */
  readonly isValid: boolean;
  /** Overrides `isValid` when the certificate is presented by a server. */
  readonly isValidForServer?: boolean;
  /** BoringSSL aborts the handshake itself, and etclite cannot prevent that. */
  readonly failsOnBun?: boolean;
}

/** A CA bundle and the certificates to present to an endpoint that trusts it. */
interface Group {
  readonly name: string;
  readonly cas: readonly Pem[];
  readonly cases: readonly CertificateCase[];
}

const concatPem = (...parts: readonly Pem[]): string => parts.map(({ cert }) => cert.trim()).join("\n");
const withSigners = (leaf: Issued, ...signers: readonly Pem[]): Issued => ({
  ...leaf,
  cert: concatPem(leaf, ...signers),
});

async function groups(): Promise<Group[]> {
  const root = await TestCa.create("root");
  const intermediate = await TestCa.create("middle", { signer: root });
  const expired = { fromDays: -9, untilDays: -1 };
  const issue = (by: TestCa, spec: CertificateSpec = {}) =>
    by.issue({ commonName: "shown", ...host, ...spec });
  const valid = async (name: string, presented: Issued | Promise<Issued>): Promise<CertificateCase> => ({
    name,
    presented: await presented,
    isValid: true,
  });
  const invalid = async (name: string, presented: Issued | Promise<Issued>): Promise<CertificateCase> => ({
    name,
    presented: await presented,
    isValid: false,
  });
  const onlyEtcd = async (
    name: string,
    use: "keyEncipherment" | "keyCertSign",
  ): Promise<CertificateCase> => ({
    ...(await valid(name, issue(root, { keyType: "RSA", keyUsage: [use] }))),
    failsOnBun: true,
  });
  const below = await issue(intermediate);
  const short = await TestCa.create("root", { keysOf: root, pathLength: 0 });
  const other = await TestCa.create("root");
  const next = await TestCa.create("next");
  const crossed = await TestCa.create("next", { signer: root, keysOf: next });
  const narrow = await TestCa.create("narrow", { signer: root, permitted: ["localhost"] });
  const outside = await TestCa.create("outside", { signer: root, permitted: ["example.com"] });
  return [
    {
      name: "a root",
      cas: [root],
      cases: [
        await valid("signed by the trusted CA", issue(root)),
        await valid("with a chain", withSigners(below, intermediate)),
        await invalid("without its chain", below),
        await valid("signed by a cross-signed CA", withSigners(await issue(next), crossed)),
        await valid("any key usage", issue(root, { usage: "any" })),
        await valid(
          "any key usage, with a chain",
          withSigners(await issue(intermediate, { usage: "any" }), intermediate),
        ),
        await onlyEtcd("for encipherment only", "keyEncipherment"),
        await onlyEtcd("for signing certificates only", "keyCertSign"),
        await valid("P-384", issue(root, { keyType: "P-384" })),
        await valid("Ed25519", issue(root, { keyType: "Ed25519" })),
        {
          ...(await valid("with a common name only", root.issue({ commonName: "127.0.0.1" }))),
          isValidForServer: false,
        },
        await invalid("expired", issue(root, expired)),
        await invalid("expired, any key usage", issue(root, { usage: "any", ...expired })),
        await invalid("signed by another CA with the same name", issue(other)),
        await valid("within name constraints", withSigners(await issue(narrow), narrow)),
        await invalid(
          "outside name constraints",
          withSigners(await issue(outside, { usage: "any" }), outside),
        ),
      ],
    },
    {
      name: "an intermediate CA",
      cas: [intermediate],
      cases: [
        await valid("signed by the trusted CA", below),
        await valid("with a chain", withSigners(below, intermediate)),
        await valid("any key usage", issue(intermediate, { usage: "any" })),
        await invalid("expired", issue(intermediate, expired)),
        await invalid("signed by the intermediate's root", issue(root)),
      ],
    },
    {
      name: "the certificate itself",
      cas: [below],
      cases: [await valid("itself", below), await invalid("another", issue(intermediate))],
    },
    {
      name: "a pair of roots with the same name, one with path length 0,",
      cas: [other, short],
      cases: [
        await valid("signed by the first root", issue(other)),
        await valid("signed by the second root", issue(root)),
        await invalid("signed by the second root, with a chain", withSigners(below, intermediate)),
        await invalid(
          "signed by the second root, with a chain, any key usage",
          withSigners(await issue(intermediate, { usage: "any" }), intermediate),
        ),
      ],
    },
    {
      name: "an expired root with its intermediate CA",
      cas: [await TestCa.create("root", { keysOf: root, ...expired }), intermediate],
      cases: [
        await valid("signed by the intermediate", below),
        await invalid("signed by the root", issue(root)),
      ],
    },
  ];
}

/** The hint in a log line or error about a certificate that BoringSSL rejects. */
const reissueHint = /lacks \\*"digital signature\\*".*reissue it/;

export async function certificateChecks(world: TlsServers): Promise<void> {
  const etcd = await tool("etcd");
  for (const [i, group] of (await groups()).entries()) {
    const trustedCaFile = world.put(`group-${i}.crt`, concatPem(...group.cas));
    it(`clients and members, when ${group.name} is trusted`, async () => {
      const flags = (ports: Ports) => mutualFlags(world, trustedCaFile, ports);
      const reference = await world.start(flags, { binary: etcd });
      const etclite = await world.start(flags);
      for (const testCase of group.cases) {
        for (const port of ["clientPort", "peerPort"] as const) {
          const what = `${testCase.name}, ${port}`;
          assert.equal(
            await isAccepted(reference[port], testCase.presented),
            testCase.isValid,
            `etcd: ${what}`,
          );
          const accepted = await isAccepted(etclite[port], testCase.presented);
          if (testCase.failsOnBun && !accepted)
            await eventually(what, async () => reissueHint.test(etclite.log()));
          else assert.equal(accepted, testCase.isValid, what);
        }
      }
      await Promise.all([reference.stop(), etclite.stop()]);
    });
    it(`servers, when ${group.name} is trusted`, () => checkServerCertificates(world, group, trustedCaFile));
  }
}

/** A real etcd presents the certificates, because it reloads them for every handshake. */
async function checkServerCertificates(
  world: TlsServers,
  { cases }: Group,
  trustedCaFile: string,
): Promise<void> {
  world.putPair("shown", cases[0]!.presented);
  const server = await world.start(
    ({ client }) => [
      `--cert-file=${world.path("shown.crt")}`,
      `--key-file=${world.path("shown.key")}`,
      `--listen-client-urls=https://${client}`,
      `--advertise-client-urls=https://${client}`,
    ],
    { binary: await tool("etcd") },
  );
  const flags = [`--endpoints=https://127.0.0.1:${server.clientPort}`, `--cacert=${trustedCaFile}`];
  const get = [...flags, "--command-timeout=2s", "--dial-timeout=2s", "get", "a"];
  for (const testCase of cases) {
    world.putPair("shown", testCase.presented);
    const [reference, etclite] = await Promise.all([
      exec(await tool("etcdctl"), get, { env: cleanEnvironment() }),
      exec(world.binary, ["ctl", ...get], { env: cleanEnvironment() }),
    ]);
    const isValid = testCase.isValidForServer ?? testCase.isValid;
    assert.equal(reference.status === 0, isValid, `etcdctl: ${testCase.name}: ${reference.stderr}`);
    if (testCase.failsOnBun && etclite.status !== 0) assert.match(etclite.stderr, reissueHint);
    else assert.equal(etclite.status === 0, isValid, `${testCase.name}: ${etclite.stderr}`);
  }
  await server.stop();
}

function isAccepted(port: number, { cert, key }: Issued): Promise<boolean> {
  return new Promise((resolve) => {
    const options = { cert, key, rejectUnauthorized: false, agent: false };
    const pending = request(`https://127.0.0.1:${port}/version`, options, (response) => {
      response.resume();
      response.on("end", () => resolve(response.statusCode === 200));
    });
    pending.on("error", () => resolve(false));
    pending.end();
  });
}

/** Flags for mutual TLS on both ports of a single member, with a valid server certificate. */
function mutualFlags(world: TlsServers, trustedCaFile: string, { client, peer }: Ports): string[] {
  const [cert, key] = [world.path("server.crt"), world.path("server.key")];
  return [
    `--cert-file=${cert}`,
    `--key-file=${key}`,
    `--trusted-ca-file=${trustedCaFile}`,
    "--client-cert-auth",
    `--peer-cert-file=${cert}`,
    `--peer-key-file=${key}`,
    `--peer-trusted-ca-file=${trustedCaFile}`,
    "--peer-client-cert-auth",
    `--listen-client-urls=https://${client}`,
    `--advertise-client-urls=https://${client}`,
    `--listen-peer-urls=https://${peer}`,
    `--initial-advertise-peer-urls=https://${peer}`,
    `--initial-cluster=suite=https://${peer}`,
  ];
}
