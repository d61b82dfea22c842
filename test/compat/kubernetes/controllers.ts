/**
 * Checks a control plane without real nodes: the API server, the controller manager, the scheduler and a fake
 * Node object. Pods are created, scheduled and deleted, but never run.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Daemon } from "../../framework/daemon.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { writeKubeconfig } from "./certificates.ts";
import { type ApiServer, type ControlPlanes, stopStore } from "./control-planes.ts";
import { type Context, configMap, namespace } from "./objects.ts";

const slow = { timeoutMs: 90_000, intervalMs: 200 };

export async function controllerChecks(world: ControlPlanes, report: Report): Promise<void> {
  const members = await world.startStore();
  const api = await world.startApi(members);
  const context: Context = { world, members, api, report };
  const controllers = await startControllers(world, api);
  const scheduler = await startScheduler(world, api);
  await report.check(
    "the controller manager and the scheduler acquire their leases",
    () => leaders(context),
    120_000,
  );
  await report.check(
    "a namespace gets a service account and the root CA ConfigMap",
    () => defaults(context),
    120_000,
  );
  await report.check(
    "a Deployment creates a ReplicaSet and Pods, which are scheduled",
    () => deployment(context),
    240_000,
  );
  await report.check(
    "deleting a Deployment garbage-collects its dependents",
    () => garbageCollection(context),
    120_000,
  );
  await report.check("deleting a namespace deletes its contents", () => namespaceDeletion(context), 180_000);
  await report.check("the controller manager and the scheduler are still running", () => {
    assert.deepEqual(
      [controllers.exit, scheduler.exit],
      [undefined, undefined],
      controllers.logTail() + scheduler.logTail(),
    );
  });
  await Promise.all([controllers.stop(), scheduler.stop()]);
  await api.stop();
  await stopStore(members);
}

export async function startControllers(
  world: ControlPlanes,
  api: ApiServer,
  extraFlags: readonly string[] = [],
): Promise<Daemon> {
  const { path } = world.files;
  const config = writeKubeconfig(world.files, "controllers", api.url);
  const flags = [
    `--kubeconfig=${config}`,
    `--secure-port=${await freePort()}`,
    "--bind-address=127.0.0.1",
    `--root-ca-file=${path("ca.crt")}`,
    `--service-account-private-key-file=${path("sa.key")}`,
    "--use-service-account-credentials=true",
    ...extraFlags,
  ];
  return new Daemon(world.binaries.controllers, flags, join(world.createDir("controllers"), "log"));
}

export async function startScheduler(world: ControlPlanes, api: ApiServer): Promise<Daemon> {
  const config = writeKubeconfig(world.files, "scheduler", api.url);
  const flags = [`--kubeconfig=${config}`, `--secure-port=${await freePort()}`, "--bind-address=127.0.0.1"];
  return new Daemon(world.binaries.scheduler, flags, join(world.createDir("scheduler"), "log"));
}

async function leaders({ api }: Context): Promise<void> {
  for (const name of ["kube-controller-manager", "kube-scheduler"]) {
    const path = `/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/${name}`;
    await eventually(
      `${name} holds its lease`,
      async () => (await api.client.send("GET", path)).status === 200,
      slow,
    );
  }
}

async function defaults({ api }: Context): Promise<void> {
  for (const path of ["serviceaccounts/default", "configmaps/kube-root-ca.crt"]) {
    const present = async (): Promise<boolean> =>
      (await api.client.send("GET", `/api/v1/namespaces/default/${path}`)).status === 200;
    await eventually(`${path} exists`, present, slow);
  }
}

const deployments = "/apis/apps/v1/namespaces/default/deployments";
const pods = "/api/v1/namespaces/default/pods";

function webDeployment(replicas: number): unknown {
  const labels = { app: "web" };
  const containers = [{ name: "web", image: "registry.example/web:1" }];
  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    metadata: { name: "web" },
    spec: {
      replicas,
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers } },
    },
  };
}

async function addNode({ client }: ApiServer): Promise<void> {
  await client.create("/api/v1/nodes", { metadata: { name: "fake-node" } });
  const resources = { cpu: "64", memory: "256Gi", pods: "500" };
  const now = new Date().toISOString();
  const ready = {
    type: "Ready",
    status: "True",
    reason: "Simulated",
    lastHeartbeatTime: now,
    lastTransitionTime: now,
  };
  await client.patch("/api/v1/nodes/fake-node/status", {
    status: { capacity: resources, allocatable: resources, conditions: [ready] },
  });
}

async function deployment({ api, world }: Context): Promise<void> {
  const { client } = api;
  await addNode(api);
  const watch = client.watch(pods, { resourceVersion: (await client.list(pods)).metadata.resourceVersion });
  await client.create(deployments, webDeployment(30));
  const scheduled = async (): Promise<number> =>
    (await client.list(pods)).items.filter((pod) => pod["spec"].nodeName === "fake-node").length;
  await eventually("30 Pods are scheduled", async () => (await scheduled()) === 30, slow);
  const counted = async (): Promise<boolean> => {
    const { items } = await client.list("/apis/apps/v1/namespaces/default/replicasets");
    return items.length === 1 && items[0]!["status"].replicas === 30;
  };
  await eventually("one ReplicaSet reports them", counted, slow);
  await client.patch(`${deployments}/web/scale`, { spec: { replicas: 5 } });
  // No kubelet confirms that the Pods have terminated, so force-delete them.
  const leaving = async (): Promise<boolean> => {
    const { items } = await client.list(pods);
    for (const { metadata } of items.filter((pod) => pod.metadata["deletionTimestamp"]))
      await forceDeletePod(api, metadata.name);
    return items.length === 5;
  };
  await eventually("five Pods remain", leaving, slow);
  const received = (type: string): number =>
    new Set(watch.events.filter((e) => e.type === type).map((e) => e.object.metadata.uid)).size;
  await eventually("the watch receives all deletions", () => received("DELETED") === 25, slow);
  assert.equal(received("ADDED"), 30);
  watch.close();
  const reported = async (): Promise<boolean> => {
    const args = ["get", "deployment", "web", "-o", "jsonpath={.status.replicas}"];
    return (await world.kubectl(api, ...args)).stdout === "5";
  };
  await eventually("kubectl reports five replicas", reported, slow);
}

function forceDeletePod({ client }: ApiServer, name: string): Promise<unknown> {
  return client.send("DELETE", `${pods}/${name}`, { gracePeriodSeconds: 0 });
}

async function garbageCollection({ api }: Context): Promise<void> {
  const { client } = api;
  await client.delete(`${deployments}/web`, { propagationPolicy: "Foreground" });
  const none = async (): Promise<boolean> => {
    const { items } = await client.list(pods);
    for (const { metadata } of items.filter((pod) => pod.metadata["deletionTimestamp"]))
      await forceDeletePod(api, metadata.name);
    const left = [
      items.length,
      (await client.list("/apis/apps/v1/namespaces/default/replicasets")).items.length,
    ];
    return left.every((count) => count === 0);
  };
  await eventually("ReplicaSets and Pods are gone", none, slow);
  await eventually(
    "the Deployment is gone",
    async () => (await client.send("GET", `${deployments}/web`)).status === 404,
    slow,
  );
}

async function namespaceDeletion(context: Context): Promise<void> {
  const { client } = context.api;
  const inNamespace = await namespace(context, "goes");
  for (let i = 0; i < 50; i++) {
    await client.create(inNamespace("configmaps"), configMap(`c${i}`));
    await client.create(inNamespace("secrets"), { metadata: { name: `s${i}` } });
  }
  await client.delete("/api/v1/namespaces/goes");
  const gone = async (): Promise<boolean> =>
    (await client.send("GET", "/api/v1/namespaces/goes")).status === 404;
  await eventually("the namespace is gone", gone, { timeoutMs: 150_000, intervalMs: 200 });
  const keys = await context.world.ctl(context.members[0]!, "get", "/registry/", "--prefix", "--keys-only");
  const left = keys.stdout
    .split("\n")
    .filter((key: string) => /^\/registry\/(configmaps|secrets|serviceaccounts)\/goes\//.test(key));
  assert.deepEqual(left, []);
}
