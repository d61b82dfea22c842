/** Compares which certificates etclite and a real etcd accept from clients, peers and servers. */
import assert from "node:assert/strict";
import { request } from "node:https";
import {
  type CertificateSpec,
  type Issued,
  TestAuthority,
} from "../../../src/transport/testing/make-certificates.ts";
import { exec } from "../../support/exec.ts";
import { eventually, type Report } from "../../support/report.ts";
import { cleanEnvironment } from "../../support/server-process.ts";
import { tool } from "../../support/tools.ts";
import { host, type World } from "./world.ts";

interface Ports {
  readonly client: string;
  readonly peer: string;
}

interface Pem {
  readonly cert: string;
}

interface Kind {
  readonly name: string;
  readonly shown: Issued;
  /**
   * Whether etcd accepts the certificate. Stated explicitly, because the comparison would also pass if both
   * rejected everything.
   */
  readonly isGood: boolean;
  /** Overrides `isValid` when the certificate is presented by a server. */
  readonly isGoodServer?: boolean;
  /** BoringSSL aborts the handshake itself, and etclite cannot prevent that. */
  readonly failsOnBun?: boolean;
}

/** A CA bundle and the certificates to present to an endpoint that trusts it. */
interface Group {
  readonly name: string;
  readonly authorities: readonly Pem[];
  readonly kinds: readonly Kind[];
}

const together = (...parts: readonly Pem[]): string => parts.map(({ cert }) => cert.trim()).join("\n");
const withSigners = (leaf: Issued, ...signers: readonly Pem[]): Issued => ({
  ...leaf,
  cert: together(leaf, ...signers),
});

async function groups(): Promise<Group[]> {
  const root = await TestAuthority.make("root");
  const middle = await TestAuthority.make("middle", { signer: root });
  const expired = { fromDays: -9, untilDays: -1 };
  const issue = (by: TestAuthority, spec: CertificateSpec = {}) =>
    by.issue({ commonName: "shown", ...host, ...spec });
  const good = async (name: string, shown: Issued | Promise<Issued>): Promise<Kind> => ({
    name,
    shown: await shown,
    isGood: true,
  });
  const bad = async (name: string, shown: Issued | Promise<Issued>): Promise<Kind> => ({
    name,
    shown: await shown,
    isGood: false,
  });
  const onlyEtcd = async (name: string, use: "keyEncipherment" | "keyCertSign"): Promise<Kind> => ({
    ...(await good(name, issue(root, { keyType: "RSA", keyUsage: [use] }))),
    failsOnBun: true,
  });
  const below = await issue(middle);
  const short = await TestAuthority.make("root", { keysOf: root, pathLength: 0 });
  const other = await TestAuthority.make("root");
  const next = await TestAuthority.make("next");
  const crossed = await TestAuthority.make("next", { signer: root, keysOf: next });
  const narrow = await TestAuthority.make("narrow", { signer: root, permitted: ["localhost"] });
  const outside = await TestAuthority.make("outside", { signer: root, permitted: ["example.com"] });
  return [
    {
      name: "a root",
      authorities: [root],
      kinds: [
        await good("signed by the trusted CA", issue(root)),
        await good("with a chain", withSigners(below, middle)),
        await bad("without its chain", below),
        await good("signed by a cross-signed CA", withSigners(await issue(next), crossed)),
        await good("any key usage", issue(root, { usage: "any" })),
        await good("any key usage, with a chain", withSigners(await issue(middle, { usage: "any" }), middle)),
        await onlyEtcd("for encipherment only", "keyEncipherment"),
        await onlyEtcd("for signing certificates only", "keyCertSign"),
        await good("P-384", issue(root, { keyType: "P-384" })),
        await good("Ed25519", issue(root, { keyType: "Ed25519" })),
        {
          ...(await good("with a common name only", root.issue({ commonName: "127.0.0.1" }))),
          isGoodServer: false,
        },
        await bad("expired", issue(root, expired)),
        await bad("expired, any key usage", issue(root, { usage: "any", ...expired })),
        await bad("signed by another CA with the same name", issue(other)),
        await good("within name constraints", withSigners(await issue(narrow), narrow)),
        await bad("outside name constraints", withSigners(await issue(outside, { usage: "any" }), outside)),
      ],
    },
    {
      name: "an intermediate CA",
      authorities: [middle],
      kinds: [
        await good("signed by the trusted CA", below),
        await good("with a chain", withSigners(below, middle)),
        await good("any key usage", issue(middle, { usage: "any" })),
        await bad("expired", issue(middle, expired)),
        await bad("signed by the intermediate's root", issue(root)),
      ],
    },
    {
      name: "the certificate itself",
      authorities: [below],
      kinds: [await good("itself", below), await bad("another", issue(middle))],
    },
    {
      name: "a pair of roots with the same name, one with path length 0,",
      authorities: [other, short],
      kinds: [
        await good("signed by the first root", issue(other)),
        await good("signed by the second root", issue(root)),
        await bad("signed by the second root, with a chain", withSigners(below, middle)),
        await bad(
          "signed by the second root, with a chain, any key usage",
          withSigners(await issue(middle, { usage: "any" }), middle),
        ),
      ],
    },
    {
      name: "an expired root with its intermediate CA",
      authorities: [await TestAuthority.make("root", { keysOf: root, ...expired }), middle],
      kinds: [await good("signed by the intermediate", below), await bad("signed by the root", issue(root))],
    },
  ];
}

/** The hint in a log line or error about a certificate that BoringSSL rejects. */
const cure = /lacks \\*"digital signature\\*".*issue it again/;

export async function certificateChecks(world: World, report: Report): Promise<void> {
  const etcd = await tool("etcd");
  for (const [i, group] of (await groups()).entries()) {
    const trustedCaFile = world.put(`group-${i}.crt`, together(...group.authorities));
    await report.check(`clients and members, when ${group.name} is trusted`, async () => {
      const flags = (ports: Ports) => mutualFlags(world, trustedCaFile, ports);
      const theirs = await world.start(flags, { binary: etcd });
      const ours = await world.start(flags);
      for (const kind of group.kinds) {
        for (const port of ["clientPort", "peerPort"] as const) {
          const what = `${kind.name}, ${port}`;
          assert.equal(await isLetIn(theirs[port], kind.shown), kind.isGood, `etcd: ${what}`);
          const isIn = await isLetIn(ours[port], kind.shown);
          if (kind.failsOnBun && !isIn) await eventually(what, async () => cure.test(ours.log()));
          else assert.equal(isIn, kind.isGood, what);
        }
      }
      await Promise.all([theirs.stop(), ours.stop()]);
    });
    await report.check(`servers, when ${group.name} is trusted`, () =>
      serversOf(world, group, trustedCaFile),
    );
  }
}

/** A real etcd presents the certificates, because it reloads them for every handshake. */
async function serversOf(world: World, { kinds }: Group, trustedCaFile: string): Promise<void> {
  world.putPair("shown", kinds[0]!.shown);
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
  for (const kind of kinds) {
    world.putPair("shown", kind.shown);
    const [theirs, ours] = await Promise.all([
      exec(await tool("etcdctl"), get, { env: cleanEnvironment() }),
      exec(world.binary, ["ctl", ...get], { env: cleanEnvironment() }),
    ]);
    const isGood = kind.isGoodServer ?? kind.isGood;
    assert.equal(theirs.status === 0, isGood, `etcdctl: ${kind.name}: ${theirs.stderr}`);
    if (kind.failsOnBun && ours.status !== 0) assert.match(ours.stderr, cure);
    else assert.equal(ours.status === 0, isGood, `${kind.name}: ${ours.stderr}`);
  }
  await server.stop();
}

function isLetIn(port: number, { cert, key }: Issued): Promise<boolean> {
  return new Promise((resolve) => {
    const options = { cert, key, rejectUnauthorized: false, agent: false };
    const asking = request(`https://127.0.0.1:${port}/version`, options, (response) => {
      response.resume();
      response.on("end", () => resolve(response.statusCode === 200));
    });
    asking.on("error", () => resolve(false));
    asking.end();
  });
}

/** Flags for mutual TLS on both ports of a single member, with a valid server certificate. */
function mutualFlags(world: World, trustedCaFile: string, { client, peer }: Ports): string[] {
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
