/**
 * The chart as a subchart, in other namespaces, with overridden settings, and upgraded over existing objects.
 */
import assert from "node:assert/strict";
import { cpSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { KubeObject } from "../../compat/kubernetes/kube-client.ts";
import type { Report } from "../../framework/report.ts";
import { chartDir, find, type Helm, type Values } from "./helm.ts";
import { valueSets } from "./values.ts";

const image = { repository: "registry.example.com/team/etclite" };
const podOf = (set: KubeObject) => set["spec"].template.spec;
const setsOf = (objects: readonly KubeObject[]) => objects.filter(({ kind }) => kind === "StatefulSet");
const variable = (set: KubeObject, name: string): string[] =>
  podOf(set).containers[0].env.flatMap((one: KubeObject) => (one["name"] === name ? [one["value"]] : []));

export async function renderingChecks(helm: Helm, directory: string, report: Report): Promise<void> {
  await subchartChecks(helm, join(directory, "parent"), report);
  await upgradeChecks(helm, join(directory, "kubeconfig"), report);
  await report.check("objects, URLs and the cluster token follow the namespace", async () => {
    const { values } = valueSets["cert-manager and the Prometheus Operator"]!;
    for (const namespaceOverride of ["", "other"]) {
      const namespace = namespaceOverride || "shop";
      const objects = await helm.objects({ ...values, namespaceOverride }, [
        "etclite",
        chartDir,
        "-n",
        "shop",
      ]);
      for (const { metadata } of objects) assert.equal(metadata.namespace, namespace);
      assert.deepEqual(new Set(JSON.stringify(objects).match(/\w+(?=\.svc)/g)), new Set([namespace]));
      assert.deepEqual(variable(setsOf(objects)[0]!, "ETCD_INITIAL_CLUSTER_TOKEN"), [`${namespace}.etclite`]);
    }
  });
  await report.check(
    "the client port's certificate from the same issuer is not a peer certificate",
    async () => {
      const objects = await helm.objects(valueSets["cert-manager and the Prometheus Operator"]!.values);
      const [allowed = ""] = variable(setsOf(objects)[0]!, "ETCD_PEER_CERT_ALLOWED_HOSTNAME");
      const matches = (certificate: string): boolean =>
        find(objects, "Certificate", certificate)["spec"].dnsNames.some(
          (name: string) => name === allowed || name === allowed.replace(/^[^.]+/, "*"),
        );
      assert.deepEqual([matches("etclite-members"), matches("etclite-clients")], [true, false]);
    },
  );
  await report.check("the NetworkPolicy admits only the release's Pods to the peer port", async () => {
    const objects = await helm.objects({ image });
    const { podSelector, ingress } = find(objects, "NetworkPolicy", "etclite")["spec"];
    assert.deepEqual(podSelector, setsOf(objects)[0]!["spec"].selector);
    const sources = (port: number) =>
      ingress.flatMap(({ ports, from }: KubeObject) =>
        ports.some((one: KubeObject) => one["port"] === port) ? (from ?? "anywhere") : [],
      );
    assert.deepEqual(sources(2380), [{ podSelector }]);
    assert.ok(sources(2379).includes("anywhere"));
  });
  await report.check(
    "a member pauses before it stops, if the kubelet can run a pause without a shell",
    async () => {
      const pauseOf = async (version: string, values: Values = {}) => {
        const objects = await helm.objects({ image, ...values }, [
          "etclite",
          chartDir,
          `--kube-version=${version}`,
        ]);
        return podOf(setsOf(objects)[0]!).containers[0].lifecycle?.preStop.sleep.seconds;
      };
      assert.equal(await pauseOf("1.30.0-eks-1"), 5);
      assert.equal(await pauseOf("1.34.3", { terminationGracePeriodSeconds: 5 }), 2);
      assert.equal(await pauseOf("1.29.9"), undefined);
    },
  );
  await report.check("extraArgs and extraEnv replace the chart's variables", async () => {
    const extraEnv = [{ name: "ETCD_DATA_DIR", value: "/data" }];
    const [set] = setsOf(await helm.objects({ image, extraEnv, extraArgs: ["--initial-cluster-token=a"] }));
    assert.deepEqual(variable(set!, "ETCD_DATA_DIR"), ["/data"]);
    assert.deepEqual(variable(set!, "ETCD_INITIAL_CLUSTER_TOKEN"), []);
  });
}

async function subchartChecks(helm: Helm, parent: string, report: Report): Promise<void> {
  cpSync(chartDir, join(parent, "charts", "etclite"), { recursive: true });
  const dependencies = ["locks", "locks_B"].map((alias) => {
    return { name: "etclite", version: "*", alias, condition: `${alias}.enabled` };
  });
  const chart = { apiVersion: "v2", name: "shop", version: "1.0.0", dependencies };
  writeFileSync(join(parent, "Chart.yaml"), JSON.stringify(chart));
  const both = { locks: { image, enabled: true }, locks_B: { image } };

  await report.check("two aliases get valid, distinct names, selectors and tokens", async () => {
    for (const release of ["shop", "locks-b", "a".repeat(53)]) {
      const objects = await helm.objects(both, [release, parent]);
      const names = objects.map(({ kind, metadata }) => `${kind} ${metadata.name}`);
      assert.equal(new Set(names).size, 16, names.join());
      const sets = setsOf(objects);
      for (const { metadata } of sets) assert.match(metadata.name, /^[a-z][-a-z0-9]{1,49}$/);
      assert.notDeepEqual(sets[0]!["spec"].selector, sets[1]!["spec"].selector);
      assert.equal(new Set(sets.flatMap((set) => variable(set, "ETCD_INITIAL_CLUSTER_TOKEN"))).size, 2);
    }
  });
  await report.check("a disabled subchart renders nothing and needs no values", async () => {
    const objects = await helm.objects({ ...both, locks_B: { enabled: false } }, ["shop", parent]);
    assert.deepEqual(
      setsOf(objects).map(({ metadata }) => metadata.name),
      ["shop-locks"],
    );
  });
  await report.check("a subchart honors the parent's global values", async () => {
    const imagePullSecrets = ["a", { name: "b" }];
    const global = { imageRegistry: "mirror:5000", imagePullSecrets, defaultStorageClass: "fast", other: 1 };
    const [set] = setsOf(await helm.objects({ ...both, global }, ["shop", parent]));
    assert.match(podOf(set!).containers[0].image, /^mirror:5000\/team\/etclite:\d/);
    assert.deepEqual(podOf(set!).imagePullSecrets, [{ name: "a" }, { name: "b" }]);
    assert.equal(set!["spec"].volumeClaimTemplates[0].spec.storageClassName, "fast");
  });
}

/** Serves `objects` to Helm's `lookup`, which needs only discovery and GET from the Kubernetes API. */
async function withApi<T>(
  objects: readonly KubeObject[],
  kubeconfig: string,
  body: () => Promise<T>,
): Promise<T> {
  const kinds = {
    v1: ["Secret", "ConfigMap", "Service", "ServiceAccount"],
    "apps/v1": ["StatefulSet", "Deployment"],
    "policy/v1": ["PodDisruptionBudget"],
    "networking.k8s.io/v1": ["NetworkPolicy"],
  };
  const groups = Object.keys(kinds)
    .slice(1)
    .map((groupVersion) => {
      return { name: groupVersion.split("/")[0], versions: [{ groupVersion, version: "v1" }] };
    });
  const paths = new Map<string, unknown>([
    ["/version", { major: "1", minor: "36", gitVersion: "v1.36.0" }],
    ["/api", { kind: "APIVersions", versions: ["v1"] }],
    ["/apis", { kind: "APIGroupList", groups }],
  ]);
  for (const [groupVersion, names] of Object.entries(kinds)) {
    const resources = names.map((kind) => ({ kind, name: `${kind.toLowerCase()}s`, namespaced: true }));
    const path = `${groupVersion === "v1" ? "/api" : "/apis"}/${groupVersion}`;
    paths.set(path, { kind: "APIResourceList", groupVersion, resources });
  }
  for (const object of objects) {
    const { namespace, name } = object.metadata;
    const base = object["apiVersion"] === "v1" ? "/api/v1" : `/apis/${object["apiVersion"]}`;
    paths.set(`${base}/namespaces/${namespace}/${object.kind?.toLowerCase()}s/${name}`, object);
  }
  const api = createServer((request, response) => {
    const found = paths.get(request.url!.split("?")[0]!);
    response.writeHead(found ? 200 : 404, { "content-type": "application/json" }).end(JSON.stringify(found));
  });
  await new Promise<void>((resolve) => api.listen(0, "127.0.0.1", resolve));
  const server = `http://127.0.0.1:${(api.address() as AddressInfo).port}`;
  const config = {
    clusters: [{ name: "test", cluster: { server } }],
    contexts: [{ name: "test", context: { cluster: "test" } }],
    "current-context": "test",
  };
  writeFileSync(kubeconfig, JSON.stringify(config), { mode: 0o600 });
  return body().finally(() => api.close());
}

async function upgradeChecks(helm: Helm, kubeconfig: string, report: Report): Promise<void> {
  const upgrade = (existing: readonly KubeObject[], values: Values) =>
    withApi(existing, kubeconfig, () =>
      helm.objects(values, [
        "etclite",
        chartDir,
        "--dry-run=server",
        "--disable-openapi-validation",
        "--take-ownership",
        `--kubeconfig=${kubeconfig}`,
      ]),
    );
  const secretOf = (objects: KubeObject[]) =>
    find(objects, "Secret", "etclite-members-generated-tls")["data"];

  await report.check(
    "an upgrade keeps the peer certificate, and a new one does not change the Pods",
    async () => {
      const installed = await helm.objects({ image });
      assert.deepEqual(secretOf(await upgrade(installed, { image, replicas: 4 })), secretOf(installed));
      const regenerated = await upgrade([], { image });
      assert.notDeepEqual(secretOf(regenerated), secretOf(installed));
      assert.deepEqual(setsOf(regenerated), setsOf(installed));
    },
  );
  await report.check("an upgrade cannot switch between Raft and a shared log", async () => {
    const shared = { image, sharedLog: { url: "postgres://db/etclite" } };
    const installed = await helm.objects(shared);
    await upgrade(installed, { ...shared, replicas: 7 });
    await assert.rejects(upgrade(installed, { image }), /sharedLog.url cannot be added or removed/);
    await assert.rejects(
      upgrade(await helm.objects({ image }), shared),
      /sharedLog.url cannot be added or removed/,
    );
  });
  await report.check("an upgrade cannot switch peer TLS on", async () => {
    const installed = await helm.objects({ image, tls: { members: { enabled: false } } });
    await assert.rejects(upgrade(installed, { image }), /tls.members.enabled cannot change/);
  });
}
