/**
 * `npm run suite -- typed-client` runs the cases of "etclite/client" against clusters of etclite and of etcd,
 * and in Chromium. `node` and `deno run -A` can run this file too.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { ConnectionError, connect } from "../../../src/client/entry/client.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { testCertificates } from "../../../src/transport/testing/certificates.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { PeerNetwork } from "../../framework/cluster/peer-network.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import { freePort } from "../../framework/ports.ts";
import { Report } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { tool } from "../../framework/tools.ts";
import { slowCases } from "./application-cases.ts";
import { contract } from "./contract.ts";
import { type Fault, failover, runCase } from "./failover.ts";
import type { PageGlobals } from "./page.ts";

const { options, binary, dir } = setUpSuite(
  "typed-client",
  { on: { type: "string", default: "etclite,etcd,chromium" }, only: { type: "string" } },
  `  --on LIST       any of etclite, etcd and chromium (default: all)
  --only REGEX    run the checks whose names match`,
);
const report = new Report({ filter: options.only === undefined ? undefined : new RegExp(options.only) });
const caseTimeoutMs = 120_000;

type Inject = (fault: Fault) => Promise<void>;
type Run = (name: string, endpoints: readonly string[], inject: Inject) => Promise<void>;

async function injectFault(cluster: Cluster, network: PeerNetwork, fault: Fault): Promise<void> {
  const { members } = cluster;
  if (fault === "heal") {
    network.healAll();
    for (const member of members) if (member.isPaused) member.resume();
    await Promise.all(members.filter(({ isUp }) => !isUp).map((member) => cluster.startMember(member)));
    return cluster.ready();
  }
  const leader = await cluster.waitForLeader();
  const follower = members.find((member) => member !== leader)!;
  if (fault === "killLeader") await leader.kill();
  else if (fault === "killQuorum") await Promise.all([leader.kill(), follower.kill()]);
  else if (fault === "pauseFollower") follower.pause();
  else {
    for (const { name } of members) {
      network.cut(name, follower.name, "reset");
      network.cut(follower.name, name, "reset");
    }
  }
}

async function checkCluster(target: string, server: string, run: Run): Promise<void> {
  const network = new PeerNetwork();
  const settings = { "bcrypt-cost": 4 };
  const cluster = await Cluster.start({
    binary: server,
    dir: join(dir, target),
    size: 3,
    network,
    settings,
  });
  const inject: Inject = (fault) => injectFault(cluster, network, fault);
  for (const name of Object.keys({ ...contract, ...slowCases, ...failover })) {
    await report.check(`${target}: ${name}`, () => run(name, cluster.urls, inject), caseTimeoutMs);
    if (name in failover) await inject("heal");
  }
  await cluster.close();
}

/** Starts one member with a plaintext URL and a TLS URL. */
async function startWithTls(target: string, server: string, requiresCertificate: boolean) {
  const { authority, server1 } = testCertificates;
  const files = {
    "cert-file": server1.cert,
    "key-file": server1.key,
    ...(requiresCertificate && { "trusted-ca-file": authority }),
  };
  const flags = Object.entries(files).map(([flag, pem]) => {
    writeFileSync(join(dir, flag), pem);
    return `--${flag}=${join(dir, flag)}`;
  });
  const clientPort = await freePort();
  const secureUrl = `https://127.0.0.1:${await freePort()}`;
  flags.push(
    `--listen-client-urls=http://127.0.0.1:${clientPort},${secureUrl}`,
    `--client-cert-auth=${requiresCertificate}`,
  );
  return {
    secureUrl,
    member: await ServerProcess.ready({ binary: server, dir: join(dir, `${target}-tls`), clientPort, flags }),
  };
}

async function checkNative(target: string, server: string): Promise<void> {
  await checkCluster(target, server, (name, endpoints, inject) =>
    runCase(name, { connect, options: { endpoints }, inject }),
  );
  const { secureUrl: endpoints, member } = await startWithTls(target, server, true);
  await report.check(
    `${target}: connects with mTLS, and not without a trusted certificate on either side`,
    async () => {
      const { authority: ca, client: identity } = testCertificates;
      await using client = await connect({ endpoints, tls: { ca, ...identity } });
      await client.kv.put("k", "v");
      await assert.rejects(connect({ endpoints, tls: { ca }, connectTimeoutMs: 1_000 }), ConnectionError);
      await assert.rejects(
        connect({ endpoints, tls: identity, connectTimeoutMs: 2_000 }),
        /unknown authority/,
      );
    },
  );
  await report.check(`${target}: shares locks with Go's concurrency package`, async () => {
    await using client = await connect(member.url);
    const etcdctl = await tool("etcdctl");
    const first = await client.lock("l");
    const go = exec(etcdctl, [
      "--endpoints",
      member.url,
      "lock",
      "l",
      "--",
      etcdctl,
      "--endpoints",
      member.url,
      "put",
      "go",
      "ran",
    ]);
    await eventually("etcdctl waits", async () => (await client.kv.count("l/", { prefix: true })) === 2);
    const third = client.lock("l");
    assert.equal(await client.kv.get("go"), undefined);
    await first.release();
    await using _last = await third;
    assert.equal((await client.kv.get("go"))?.value, "ran");
    assert.equal((await go).status, 0);
  });
  await member.kill();
}

async function checkChromium(): Promise<void> {
  const script = join(dir, "page.js");
  const bun = join(repository, "node_modules", ".bin", "bun");
  await mustExec(
    bun,
    ["build", "--target=browser", "--minify", `--outfile=${script}`, join(import.meta.dirname, "page.ts")],
    {
      cwd: repository,
    },
  );
  const site = createServer((request, response) => {
    const isScript = request.url === "/page.js";
    response.setHeader("Content-Type", isScript ? "text/javascript" : "text/html; charset=utf-8");
    response.end(isScript ? readFileSync(script) : '<script type="module" src="/page.js"></script>');
  }).listen(0, "127.0.0.1");
  await once(site, "listening");
  const browser = await (await import("../browser/chromium.ts")).launchChromium();
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  let current: Inject | undefined;
  await page.exposeFunction("inject", (fault: Fault) => current?.(fault));
  page.on("pageerror", (error) => report.fail("chromium: the page has no uncaught errors", String(error)));
  await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}`);
  const run: Run = (name, endpoints, inject) => {
    current = inject;
    return page.evaluate((args) => (globalThis as unknown as PageGlobals).runCase(...args), [
      name,
      endpoints,
    ] as const);
  };
  await checkCluster("chromium", binary, run);
  const { secureUrl, member } = await startWithTls("chromium", binary, false);
  const noFaults: Inject = () => Promise.reject(new Error("a single member has no faults"));
  for (const name of Object.keys(contract)) {
    await report.check(`chromium with TLS: ${name}`, () => run(name, [secureUrl], noFaults));
  }
  await page.evaluate("globalThis.WebSocket = undefined");
  for (const name of Object.keys(contract).filter((name) => /watch|view|holder/.test(name))) {
    if (name.includes("more watches")) continue;
    await report.check(`chromium without WebSockets: ${name}`, () => run(name, [member.url], noFaults));
  }
  await Promise.all([member.kill(), browser.close()]);
  site.close();
}

const targets = options.on.split(",");
if (targets.includes("etclite")) await checkNative("etclite", binary);
if (targets.includes("etcd")) await checkNative("etcd", await tool("etcd"));
if (targets.includes("chromium")) await checkChromium();
report.finish();
