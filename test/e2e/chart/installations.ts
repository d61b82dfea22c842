/**
 * Installs the chart on a real Kubernetes API server backed by etclite, and checks admission, controller
 * behaviour and upgrades.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import {
  ControlPlanes,
  type KubeBinaries,
  kubeBinaries,
  stopStore,
} from "../../compat/kubernetes/control-planes.ts";
import { startControllers } from "../../compat/kubernetes/controllers.ts";
import type { KubeClient, KubeObject } from "../../compat/kubernetes/kube-client.ts";
import type { Report } from "../../framework/report.ts";
import { goModule, tool } from "../../framework/tools.ts";
import { chartDir, type Helm, type Values } from "./helm.ts";
import { type Context, installs, podsOf, run, setReady, slow } from "./releases.ts";
import { unreadyMemberChecks } from "./unready-members.ts";
import { valueSets } from "./values.ts";

/** Prerequisites that need Internet access or are slow to build. */
export interface Kubernetes {
  readonly binaries: KubeBinaries;
  /** Paths of CustomResourceDefinition files. */
  readonly definitions: readonly string[];
}

export async function prepareKubernetes(): Promise<Kubernetes> {
  await tool("etcdctl"); // needed by the API server's test environment
  const certManager = await goModule("crds", "github.com/cert-manager/cert-manager");
  const operator = await goModule("crds", "github.com/prometheus-operator/prometheus-operator");
  const definitions = [
    join(certManager, "deploy", "crds", "cert-manager.io_certificates.yaml"),
    join(operator, "example", "prometheus-operator-crd", "monitoring.coreos.com_servicemonitors.yaml"),
  ];
  return { binaries: await kubeBinaries(), definitions };
}

export interface InstallationSuite {
  readonly helm: Helm;
  readonly binary: string;
  readonly dir: string;
  readonly kubernetes: Kubernetes;
  readonly report: Report;
}

export async function installationChecks(suite: InstallationSuite): Promise<void> {
  const { helm, binary, dir, report } = suite;
  const { binaries, definitions } = suite.kubernetes;
  const world = await ControlPlanes.create(join(dir, "kubernetes"), binary, binaries);
  const members = await world.startStore();
  const api = await world.startApi(members);
  const controllers = await startControllers(world, api);
  const context: Context = { helm, kubeconfig: api.kubeconfig, client: api.client };
  for (const file of definitions) await define(api.client, file);
  for (const [at, [name, { values }]] of Object.entries(valueSets).entries())
    await report.check(`accepts ${name}`, () => installs(context, `set-${at}`, values));
  await report.check("upgrades that would break the cluster are rejected", () =>
    rejectsUnsafeUpgrades(context),
  );
  await report.check("members running without `auto` are restarted before new ones join", () =>
    migratesToAuto(context),
  );
  await report.check("scaling up or down by one adds or removes exactly one Pod", () => resizes(context));
  await report.check("an update restarts one member at a time", () => updates(context));
  await report.check("one member at a time may be evicted", () => evictions(context));
  await report.check("volumes survive an uninstall, and the documented label selects them", () =>
    uninstalls(context),
  );
  await unreadyMemberChecks(context, dir, report);
  await controllers.stop();
  await api.stop();
  await stopStore(members);
}

async function define(client: KubeClient, file: string): Promise<void> {
  const path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
  const { metadata } = await client.create(path, parse(readFileSync(file, "utf8")));
  const established = async (): Promise<boolean> => {
    const { status } = await client.get(`${path}/${metadata.name}`);
    return status?.conditions?.some(
      (one: KubeObject) => one["type"] === "Established" && one["status"] === "True",
    );
  };
  await eventually(`${metadata.name} is established`, established, slow);
}

/** Upgrades a release whose members run without `auto`. */
async function migratesToAuto(context: Context): Promise<void> {
  const name = "two members with static bootstrap";
  const namespace = `set-${Object.keys(valueSets).indexOf(name)}`;
  const upgradeTo = (values: Values): Promise<string> =>
    run(context, namespace, ["upgrade", "etclite", chartDir], { ...valueSets[name]!.values, ...values });
  const auto = { initialClusterState: "auto" };
  await assert.rejects(
    upgradeTo({ ...auto, replicas: 3 }),
    /run without initialClusterState=auto cannot admit a new member/,
  );
  await upgradeTo(auto);
  await assert.rejects(upgradeTo({ ...auto, replicas: 1 }), /one of two members is not a quorum/);
  await upgradeTo({ ...auto, replicas: 3 });
}

const upgrade = (context: Context, values: Values): Promise<string> =>
  run(context, "set-0", ["upgrade", "etclite", chartDir], {
    ...valueSets["three members"]!.values,
    ...values,
  });

async function rejectsUnsafeUpgrades(context: Context): Promise<void> {
  await assert.rejects(upgrade(context, { replicas: 1 }), /3 members cannot become 1 in one step/);
  await assert.rejects(upgrade(context, { replicas: 5 }), /3 members cannot become 5 in one step/);
  const withoutAuto = { replicas: 4, initialClusterState: "new" };
  await assert.rejects(upgrade(context, withoutAuto), /with initialClusterState=new no member can join/);
  const tls = { members: { enabled: false } };
  await assert.rejects(upgrade(context, { tls }), /tls.members.enabled cannot change/);
}

async function resizes(context: Context): Promise<void> {
  const before = await podsOf(context, "set-0");
  await upgrade(context, { replicas: 4 });
  const isFour = async (): Promise<boolean> => (await podsOf(context, "set-0")).has("etclite-3");
  await eventually("there is a fourth Pod", isFour, slow);
  await upgrade(context, { replicas: 3 });
  const isThree = async (): Promise<boolean> => !(await podsOf(context, "set-0")).has("etclite-3");
  await eventually("the fourth Pod is gone", isThree, slow);
  assert.deepEqual(await podsOf(context, "set-0"), before, "the other Pods are unchanged");
}

async function updates(context: Context): Promise<void> {
  const names = ["etclite-0", "etclite-1", "etclite-2"];
  for (const name of names) await setReady(context, "set-0", name);
  let before = await podsOf(context, "set-0");
  await upgrade(context, { extraArgs: ["--log-level=debug"] });
  for (const name of names.toReversed()) {
    const isNew = async (): Promise<boolean> => {
      const uid = (await podsOf(context, "set-0")).get(name);
      return uid !== undefined && uid !== before.get(name);
    };
    await eventually(`the Pod ${name} is replaced`, isNew, slow);
    const now = await podsOf(context, "set-0");
    const changed = names.filter((one) => now.get(one) !== before.get(one));
    assert.deepEqual(changed, [name], "the next Pod is not replaced until this one is ready");
    before = now;
    await setReady(context, "set-0", name);
  }
}

async function evictions({ client }: Context): Promise<void> {
  const budget = "/apis/policy/v1/namespaces/set-0/poddisruptionbudgets/etclite";
  const allows = async (): Promise<boolean> => (await client.get(budget))["status"]?.disruptionsAllowed === 1;
  await eventually("the budget allows a disruption", allows, slow);
  const evict = async (name: string): Promise<number> => {
    const path = `/api/v1/namespaces/set-0/pods/${name}/eviction`;
    const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name, namespace: "set-0" } };
    return (await client.send("POST", path, eviction)).status;
  };
  assert.equal(await evict("etclite-0"), 201);
  assert.equal(await evict("etclite-1"), 429, "the disruption budget is exhausted");
}

async function uninstalls(context: Context): Promise<void> {
  const label = /kubectl delete pvc -l (\S+?)`/.exec(readFileSync(join(chartDir, "README.md"), "utf8"))?.[1];
  assert.ok(label);
  const where = [`--kubeconfig=${context.kubeconfig}`, "--namespace=set-0"];
  const { status, stderr } = await context.helm.plain(["uninstall", "etclite", ...where]);
  assert.equal(status, 0, stderr);
  const isGone = async (): Promise<boolean> => (await podsOf(context, "set-0")).size === 0;
  await eventually("the Pods are gone", isGone, slow);
  const path = "/api/v1/namespaces/set-0/persistentvolumeclaims";
  const { items } = await context.client.list(`${path}?labelSelector=${encodeURIComponent(label)}`);
  const names = items.map(({ metadata }) => metadata.name).toSorted();
  // The fourth member's volume remains too: volumes are only deleted manually.
  assert.deepEqual(names, ["data-etclite-0", "data-etclite-1", "data-etclite-2", "data-etclite-3"]);
}
