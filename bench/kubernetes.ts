/**
 * Measures what the datastore costs under a real Kubernetes control plane, in each phase of the control
 * plane's life.
 */
import { createHash } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../src/lib/testing/eventually.ts";
import {
  type ApiServer,
  ControlPlanes,
  type KubeBinaries,
  kubeBinaries,
  type Member,
} from "../test/compat/kubernetes/control-planes.ts";
import { startControllers } from "../test/compat/kubernetes/controllers.ts";
import type { KubeClient } from "../test/compat/kubernetes/kube-client.ts";
import { metric } from "../test/compat/kubernetes/metrics.ts";
import type { Daemon } from "../test/framework/daemon.ts";
import { mustExec } from "../test/framework/exec.ts";
import { buildJitBinary } from "../test/tiers/jit-binary.ts";
import { type Column, compare, describeSettings } from "./comparison.ts";
import { type Context, extraFlagsOf, mebibytes, orderForRound, type Subject, sleep } from "./context.ts";
import { shapes } from "./deployment.ts";

const columns = [
  { field: "cpuMs", title: "server CPU", unit: "ms", hasSpread: true, meanGoal: { ratioMax: 0.6 } },
  {
    field: "latencyMs",
    title: "mean latency",
    unit: "ms",
    digits: 1,
    hasSpread: true,
    meanGoal: { ratioMax: 0.8 },
  },
  { field: "writtenMB", title: "written", unit: "MB", digits: 1 },
  { field: "anonymousMiB", title: "anonymous memory", unit: "MiB", meanGoal: { ratioMax: 0.8 } },
] as const satisfies readonly Column<string>[];

type Cost = Record<(typeof columns)[number]["field"], number>;
type CostByPhase = Record<string, Cost>;
type Counters = Record<"cpuSeconds" | "writtenBytes" | "requestSeconds" | "requests", number>;

const podsPerDeployment = 50;
const renewalsPerSecond = 2;
const deploymentsPath = "/apis/apps/v1/namespaces/default/deployments";
const leasesPath = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
const polling = { timeoutMs: 300_000, intervalMs: 500 };
/**
 * With the defaults, the phases would mostly wait for the rate limiter, or for the killed manager's lease to
 * expire.
 */
const controllerFlags = ["--kube-api-qps=200", "--kube-api-burst=200", "--leader-elect=false"];

const sizeOf = ({ scale, applications }: Context) => ({
  deployments: Math.ceil(30 * scale),
  annotationBytes: Math.ceil(3_000 * applications.valueScale),
  nodes: Math.ceil(20 * scale),
  steadySeconds: Math.ceil(20 * scale),
});
type Size = ReturnType<typeof sizeOf>;

export const kubernetes = (context: Context): Promise<void> =>
  compareControlPlanes(context, "Kubernetes control plane", columns);

/** Measures the JIT build of the work tree in place of the binary under test. It has no goals. */
export async function kubernetesOnJit(context: Context): Promise<void> {
  const binary = await buildJitBinary(join(context.dir, "jit"));
  const subjects = context.subjects.map((subject) =>
    subject.name === "etclite" ? { ...subject, binary } : subject,
  );
  const withoutGoals = columns.map((column) => ({ ...column, meanGoal: undefined }));
  await compareControlPlanes({ ...context, subjects }, "JIT build under Kubernetes", withoutGoals);
}

async function compareControlPlanes(
  context: Context,
  title: string,
  shown: readonly Column<keyof Cost>[],
): Promise<void> {
  if (context.applications.peerLatencyMs > 0) throw new Error("--peer-latency is not supported");
  const binaries = await kubeBinaries(context.kubernetesDir);
  const version = (await mustExec(binaries.apiserver, ["--version"])).stdout.trim();
  // Each phase needs the state that the previous one leaves, so they are all measured before they are
  // compared.
  const runs: Map<Subject, CostByPhase>[] = [];
  for (let round = 0; round < context.rounds; round++) {
    console.error(`kubernetes, round ${round + 1}`);
    runs.push(await measureRound(context, binaries, orderForRound(context, round)));
  }

  const comparison = {
    title: `${title}: ${shapes.cluster.title}`,
    settings: describeSettings(context, [
      version,
      `Rounds: ${context.rounds}, with all control planes running at once`,
    ]),
    workloads: ["boot", "rollout", "steady", "reboot", "teardown"],
    columns: shown,
    measure: async (subject: Subject, phase: string, round: number) => runs[round]!.get(subject)![phase]!,
  };
  await compare(context, [comparison]);
}

/** Runs a control plane on each subject at the same time, so that all meet the same load on the host. */
async function measureRound(
  context: Context,
  binaries: KubeBinaries,
  subjects: readonly Subject[],
): Promise<Map<Subject, CostByPhase>> {
  const dir = join(context.dir, "kubernetes");
  const planes: MeasuredControlPlane[] = [];
  for (const subject of subjects) {
    const world = await ControlPlanes.create(join(dir, subject.name), subject.binary, binaries);
    planes.push(new MeasuredControlPlane(world, extraFlagsOf(context, subject)));
  }

  await measurePhases(planes, sizeOf(context)).finally(() => onAll(planes, (plane) => plane.kill()));
  rmSync(dir, { recursive: true });
  return new Map(subjects.map((subject, at) => [subject, planes[at]!.costs]));
}

type Action = (plane: MeasuredControlPlane) => Promise<void>;

/** Waits for all planes even if one fails, because another may still be starting processes. */
async function onAll(planes: readonly MeasuredControlPlane[], action: Action): Promise<void> {
  const actions = planes.map(action);
  await Promise.allSettled(actions);
  await Promise.all(actions);
}

async function measurePhases(planes: readonly MeasuredControlPlane[], size: Size): Promise<void> {
  const pods = size.deployments * podsPerDeployment;
  // A phase lasts until all planes have completed it. Otherwise, deferred work could go uncounted.
  const measure = async (phase: string, action: Action) => {
    await onAll(planes, action);
    await onAll(planes, (plane) => plane.endPhase(phase));
  };

  await measure("boot", (plane) => plane.start());
  await measure("rollout", async ({ client }) => {
    for (let index = 0; index < size.deployments; index++)
      await client.create(deploymentsPath, deployment(`service-${index}`, size.annotationBytes));
    await untilPodCount(client, pods);
  });
  await measure("steady", ({ client }) => simulateKubelets(client, size));

  await onAll(planes, (plane) => plane.kill());
  await measure("reboot", async (plane) => {
    await plane.start();
    await untilPodCount(plane.client, pods);
  });
  await measure("teardown", async ({ client }) => {
    await client.delete(deploymentsPath);
    await untilPodCount(client, 0);
  });
}

function deployment(name: string, annotationBytes: number): unknown {
  // Hexadecimal digits compress to about half, like the values of the other workloads.
  const padding = createHash("shake128", { outputLength: annotationBytes >> 1 })
    .update(name)
    .digest("hex");
  const template = {
    metadata: { labels: { name }, annotations: { padding } },
    spec: { containers: [{ name: "main", image: "registry.example/main:1" }] },
  };
  return {
    metadata: { name },
    spec: { replicas: podsPerDeployment, selector: { matchLabels: { name } }, template },
  };
}

function untilPodCount(client: KubeClient, count: number): Promise<void> {
  const hasCount = async () => {
    const { items, metadata } = await client.list("/api/v1/pods?limit=1");
    return items.length + (metadata.remainingItemCount ?? 0) === count;
  };
  return eventually(`${count} Pods exist`, hasCount, polling);
}

/** Sends the nodes' heartbeats in turn, and one readiness probe per second. */
async function simulateKubelets(client: KubeClient, { nodes, steadySeconds }: Size): Promise<void> {
  const startedMs = performance.now();
  for (let count = 1; count <= steadySeconds * renewalsPerSecond; count++) {
    const name = `node-${count % nodes}`;
    const lease = { metadata: { name }, spec: { renewTime: new Date().toISOString().replace("Z", "000Z") } };
    await (count <= nodes ? client.create(leasesPath, lease) : client.patch(`${leasesPath}/${name}`, lease));
    if (count % renewalsPerSecond === 0) await client.text("/readyz");
    await sleep(Math.max(0, startedMs + (1000 * count) / renewalsPerSecond - performance.now()));
  }
}

/** The members, one API server and one controller manager. */
class MeasuredControlPlane {
  readonly costs: CostByPhase = {};
  readonly #world: ControlPlanes;
  readonly #flags: readonly string[];
  #members: readonly Member[] = [];
  #api: ApiServer | undefined;
  #controllers: Daemon | undefined;
  /** The counters at the end of the last phase. Undefined if the processes have started since. */
  #before: Counters | undefined;

  constructor(world: ControlPlanes, memberFlags: readonly string[]) {
    this.#world = world;
    this.#flags = memberFlags;
  }

  get client(): KubeClient {
    return this.#api!.client;
  }

  /** Starts all processes. After `kill`, the members keep their data. */
  async start(): Promise<void> {
    const [world, members] = [this.#world, this.#members];
    // `restart` waits for a line that the previous process has also logged.
    for (const { server } of members) rmSync(server.logFile);
    if (members.length === 0) this.#members = await world.startStore(shapes.cluster.members, this.#flags);
    else await Promise.all(members.map((member) => world.restart(member, members, this.#flags)));
    this.#api = await world.startApi(this.#members);
    this.#controllers = await startControllers(world, this.#api, controllerFlags);
    const hasAccount = async () =>
      (await this.client.list("/api/v1/namespaces/default/serviceaccounts")).items.length > 0;
    await eventually("the default service account exists", hasAccount, polling);
  }

  async kill(): Promise<void> {
    this.#api?.client.close();
    await Promise.all([
      ...this.#members.map(({ server }) => server.kill()),
      this.#api?.process.stop(0),
      this.#controllers?.stop(0),
    ]);
    this.#api = undefined;
    this.#before = undefined;
  }

  /** Adds the cost since the last phase, or since the start, to `costs`. */
  async endPhase(phase: string): Promise<void> {
    const before = this.#before;
    const after = await this.#counters();
    this.#before = after;

    const increase = (name: keyof Counters) => after[name] - (before?.[name] ?? 0);
    this.costs[phase] = {
      cpuMs: 1000 * increase("cpuSeconds"),
      latencyMs: (1000 * increase("requestSeconds")) / increase("requests"),
      writtenMB: increase("writtenBytes") / 1e6,
      anonymousMiB: mebibytes(Math.max(...this.#members.map(({ server }) => server.anonymousBytes()))),
    };
  }

  async #counters(): Promise<Counters> {
    const metrics = await this.client.text("/metrics");
    return {
      cpuSeconds: this.#members.reduce((sum, { server }) => sum + server.cpuSeconds(), 0),
      writtenBytes: this.#members.reduce((sum, { server }) => sum + server.writtenBytes(), 0),
      requestSeconds: metric(metrics, "etcd_request_duration_seconds_sum"),
      requests: metric(metrics, "etcd_request_duration_seconds_count"),
    };
  }
}
