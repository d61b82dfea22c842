/**
 * Grows and shrinks a control plane as kubeadm does, while an API server uses all members. Each member joins
 * as a learner and is promoted as soon as the leader allows it. The kubeadm calls are in
 * test/tools/kubernetes/etcd-member.
 */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import type { Report } from "../../framework/report.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import type { ApiServer, ControlPlanes } from "./control-planes.ts";
import type { KubeClient } from "./kube-client.ts";
import { configMap } from "./objects.ts";
import { assertNothingLost, Writer } from "./outages.ts";
import { StaticPod } from "./static-pod.ts";

/**
 * kubeadm's members listen on ports 2379 to 2381 of their node's address, so each member needs its own
 * address.
 */
const addresses = ["127.0.37.1", "127.0.37.2", "127.0.37.3"];

interface Node {
  readonly name: string;
  readonly address: string;
  readonly clientUrl: string;
  readonly dir: string;
  pod: StaticPod | undefined;
}

interface Context {
  readonly world: ControlPlanes;
  readonly nodes: readonly [Node, Node, Node];
  readonly api: ApiServer;
}

export async function joinChecks(world: ControlPlanes, report: Report): Promise<void> {
  const bindFailure = await bindError(addresses);
  if (bindFailure !== undefined) return report.lacksPrerequisite("kubeadm's members", bindFailure);
  const dir = world.createDir("nodes");
  const nodes = addresses.map((address, i): Node => {
    const name = `n${i}`;
    return {
      name,
      address,
      clientUrl: `https://${address}:2379`,
      dir: join(dir, name),
      pod: undefined,
    };
  }) as unknown as Context["nodes"];
  const [first] = nodes;
  await kubeadm(first, "init");
  await startPod(world, first);
  await first.pod?.ready();
  const pki = (name: string): string => join(first.dir, "pki", name);
  const api = await world.startApi(nodes, [
    `--etcd-cafile=${pki("etcd/ca.crt")}`,
    `--etcd-certfile=${pki("apiserver-etcd-client.crt")}`,
    `--etcd-keyfile=${pki("apiserver-etcd-client.key")}`,
    "--disable-admission-plugins=ServiceAccount",
    "--watch-cache=false", // send every read and watch to a member
  ]);
  await first.pod?.createMirrorPod(api);
  const context: Context = { world, nodes, api };
  await report.check("two members join in sequence", () => twoJoin(context), 240_000);
  await report.check(
    "a member leaves and rejoins with an empty data directory",
    () => leavesAndJoins(context),
    240_000,
  );
  await api.stop();
  await Promise.all(nodes.map(({ pod }) => pod?.process.stop()));
}

/** Returns the error if one of the addresses cannot be bound, otherwise undefined. */
async function bindError(addresses: readonly string[]): Promise<string | undefined> {
  for (const host of addresses) {
    for (const port of [2379, 2380, 2381]) {
      const error = await new Promise<Error | undefined>((resolve) => {
        const server = createServer();
        server.once("error", resolve);
        server.listen({ host, port }, () => server.close(() => resolve(undefined)));
      });
      if (error !== undefined) return String(error);
    }
  }
  return undefined;
}

async function kubeadm(
  { name, address, dir }: Node,
  verb: "init" | "join" | "reset",
  api?: ApiServer,
): Promise<void> {
  const binary = await tool("kubeadm-etcd-member");
  const access = api === undefined ? [] : [`-kubeconfig=${api.kubeconfig}`];
  const args = [`-name=${name}`, `-address=${address}`, `-folder=${dir}`, "-v=5", ...access, verb];
  const { status, stdout, stderr } = await exec(binary, args, { timeoutMs: 200_000 });
  assert.equal(status, 0, `${verb}: ${stdout}\n${stderr}`);
}

async function startPod(world: ControlPlanes, node: Node): Promise<void> {
  const manifest = join(node.dir, "manifests", "etcd.yaml");
  node.pod = await StaticPod.start({ manifest, binary: world.store, node: node.name, dir: node.dir });
}

/** Copies the CA files, as kubeadm requires, and then joins with kubeadm's code. */
async function joinNode({ world, nodes, api }: Context, node: Node): Promise<void> {
  const caDir = join(node.dir, "pki", "etcd");
  mkdirSync(caDir, { recursive: true });
  for (const file of ["ca.crt", "ca.key"]) cpSync(join(nodes[0].dir, "pki", "etcd", file), join(caDir, file));
  await Promise.all([kubeadm(node, "join", api), startPod(world, node)]);
  await node.pod?.ready();
  await node.pod?.createMirrorPod(api);
}

/** Lists a collection repeatedly until stopped. */
class Reader {
  readonly failures: string[] = [];
  #count = 0;
  #isRunning = true;
  readonly #done: Promise<void>;

  constructor(client: KubeClient, path: string) {
    this.#done = this.#read(client, path);
  }

  async #read(client: KubeClient, path: string): Promise<void> {
    for (; this.#isRunning; this.#count++) {
      const response = await client.send("GET", path).catch((error) => ({ status: 0, text: `${error}` }));
      if (response.status !== 200) this.failures.push(`${response.status} ${response.text.slice(0, 200)}`);
    }
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#done;
  }

  summary(): string {
    return [`${this.#count} lists, ${this.failures.length} failed`, ...this.failures].join("\n");
  }
}

async function twoJoin(context: Context): Promise<void> {
  const { nodes } = context;
  await underLoad(context, "joins", async () => {
    for (const node of nodes.slice(1)) await joinNode(context, node);
  });
  assert.deepEqual(await voters(context), ["n0", "n1", "n2"]);
}

async function leavesAndJoins(context: Context): Promise<void> {
  const { nodes, api } = context;
  const last = nodes[2];
  const { pod } = last;
  assert.ok(pod);
  await underLoad(context, "leaves", async () => {
    await kubeadm(last, "reset", api);
    await eventually("the removed member exits", () => pod.process.exit !== undefined);
    await pod.deleteMirrorPod(api);
    assert.deepEqual(await voters(context), ["n0", "n1"]);
    rmSync(last.dir, { recursive: true });
    await joinNode(context, last);
  });
  assert.deepEqual(await voters(context), ["n0", "n1", "n2"]);
}

/**
 * Runs writes, lists and a watch during a membership change and for a while afterwards, and checks that
 * nothing is lost.
 */
async function underLoad(
  { api: { client } }: Context,
  namespace: string,
  change: () => Promise<void>,
): Promise<void> {
  await client.create("/api/v1/namespaces", { metadata: { name: namespace } });
  const path = `/api/v1/namespaces/${namespace}/configmaps`;
  await client.create(path, configMap("first"));
  const watch = client.watch(path, { resourceVersion: (await client.list(path)).metadata.resourceVersion });
  const writer = new Writer(client, path);
  const reader = new Reader(client, path);
  try {
    await change();
    const soFar = writer.ledger.acknowledgedCount;
    const more = (): boolean => writer.ledger.acknowledgedCount >= soFar + 50;
    await eventually("writes continue", more, { timeoutMs: 60_000 });
  } finally {
    await Promise.all([writer.stop(), reader.stop()]);
    console.log(`${writer.summary()}\n${reader.summary()}`);
  }
  await assertNothingLost(client, path, writer, watch);
  watch.close();
}

async function voters({ nodes: [{ dir, clientUrl }] }: Context): Promise<string[]> {
  const pki = (name: string): string => join(dir, "pki", name);
  const tls = [`--cacert=${pki("etcd/ca.crt")}`, `--cert=${pki("apiserver-etcd-client.crt")}`];
  const args = [`--endpoints=${clientUrl}`, ...tls, `--key=${pki("apiserver-etcd-client.key")}`];
  const { stdout } = await mustExec(await tool("etcdctl"), [...args, "member", "list", "-w=json"], {
    env: cleanEnvironment(),
  });
  const members = JSON.parse(stdout).members as { name: string; isLearner?: boolean }[];
  return members.flatMap(({ name, isLearner }) => (isLearner ? [] : [name])).sort();
}
