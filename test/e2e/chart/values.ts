/** Renders the chart with valid and invalid values. */
import assert from "node:assert/strict";
import type { KubeObject } from "../../compat/kubernetes/kube-client.ts";
import type { Report } from "../../framework/report.ts";
import { chartDir, find, type Helm, type Values } from "./helm.ts";

const image = { repository: "registry.example.com/etclite" };
const budget = "PodDisruptionBudget etclite";
const generated = "Secret etclite-members-generated-tls";

/** Valid configurations. `more` lists the objects that each renders in addition to `commonObjects`. */
export const valueSets: Readonly<
  Record<string, { readonly values: Values; readonly more: readonly string[] }>
> = {
  "three members": { values: { image }, more: [budget, generated] },
  "one member": { values: { image, replicas: 1 }, more: [generated] },
  "two members with static bootstrap": {
    values: { image, replicas: 2, initialClusterState: "new", tls: { members: { enabled: false } } },
    more: [budget],
  },
  "no persistence": { values: { image, replicas: 1, persistence: { enabled: false } }, more: [generated] },
  "TLS and a password": {
    values: {
      image,
      auth: { rootPasswordSecret: "root" },
      tls: {
        clients: { secretName: "for-clients", requireCertificate: true },
        members: { secretName: "for-members" },
      },
    },
    more: [budget],
  },
  "cert-manager and the Prometheus Operator": {
    values: {
      image,
      tls: { certManager: { issuerRef: { name: "ca", kind: "ClusterIssuer" }, dnsNames: ["etcd.example"] } },
      metrics: { annotations: true, serviceMonitor: { enabled: true, labels: { release: "prometheus" } } },
    },
    more: [budget, "Certificate etclite-clients", "Certificate etclite-members", "ServiceMonitor etclite"],
  },
  "all pass-through values": {
    values: {
      image: { ...image, tag: "1", pullPolicy: "Always", pullSecrets: [{ name: "registry" }] },
      extraArgs: ["--quota-backend-bytes=8589934592"],
      persistence: { size: "20Gi", storageClassName: "fast" },
      service: { type: "LoadBalancer", annotations: { a: "b" } },
      spread: { nodes: "DoNotSchedule", zones: "DoNotSchedule" },
      podAnnotations: { a: "b" },
      nodeSelector: { disk: "ssd" },
      tolerations: [{ key: "store", operator: "Exists", effect: "NoSchedule" }],
      affinity: { nodeAffinity: {} },
      priorityClassName: "system-cluster-critical",
      terminationGracePeriodSeconds: 60,
      podLabels: { team: "shop" },
      networkPolicy: { clientsFrom: [{ podSelector: {} }], metricsFrom: [{ namespaceSelector: {} }] },
      serviceAccount: { annotations: { "eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/backup" } },
      extraEnvFrom: [{ configMapRef: { name: "proxy" } }],
    },
    more: [budget, generated],
  },
  "backups to S3": {
    values: {
      image,
      backup: {
        to: "s3://backups/etclite",
        keySecret: "backup-key",
        delay: "1s",
        snapshotInterval: "12h",
        retention: "48h",
        recovery: "automatic",
        s3: { credentialsSecret: "s3", region: "us-east-1", endpoint: "https://s3.storage.svc:9000" },
      },
      extraEnv: [{ name: "AWS_CA_BUNDLE", value: "/etc/s3-ca/ca.crt" }],
      extraVolumes: [{ name: "s3-ca", secret: { secretName: "s3-ca" } }],
      extraVolumeMounts: [{ name: "s3-ca", mountPath: "/etc/s3-ca", readOnly: true }],
    },
    more: [budget, generated],
  },
};

const commonObjects = [
  "ConfigMap etclite-cluster",
  "NetworkPolicy etclite",
  "ServiceAccount etclite",
  "Service etclite",
  "Service etclite-members",
  "StatefulSet etclite",
];

/** Invalid values and a substring of the expected error. */
const rejectsUnsafeUpgrades: readonly (readonly [Values, string])[] = [
  [{}, "at '/image': missing property 'repository'"],
  [{ image, replica: 1 }, "additional properties 'replica' not allowed"],
  [{ image, replicas: 0 }, "at '/replicas': minimum: got 0, want 1"],
  [{ image, replicas: "three" }, "at '/replicas': got string, want integer"],
  [
    { image, initialClusterState: "old" },
    "at '/initialClusterState': value must be one of 'auto', 'new', 'existing'",
  ],
  [
    { image, tls: { clients: { secret: "a" } } },
    "at '/tls/clients': additional properties 'secret' not allowed",
  ],
  [{ image, tls: { certManager: { issuerRef: { kind: "Issuer" } } } }, "properties 'name' required"],
  [{ image, tls: { clients: { requireCertificate: true } } }, "client certificates require TLS"],
  [{ image, tls: { members: { enabled: false, secretName: "a" } } }, "tls.members.enabled is false"],
  [{ image, backup: { to: "bucket/prefix" } }, "at '/backup/to'"],
  [{ image, backup: { retention: "7 days" } }, "at '/backup/retention'"],
  [{ image, restore: { enabled: true } }, "requires restore.from or backup.to"],
  [{ image, sharedLog: { url: "postgres://user:secret@db/etclite" } }, "at '/sharedLog/url'"],
  [{ image, sharedLog: { passwordSecret: "db" } }, "require sharedLog.url"],
  [{ image, sharedLog: { url: "postgres://db/etclite" }, restore: { enabled: true } }, "cannot be combined"],
  [{ image, dataDirectory: "../data" }, "at '/dataDirectory'"],
  [{ image, serviceAccount: { create: false, annotations: { a: "b" } } }, "requires serviceAccount.create"],
  [{ image, extraArgs: ["quota=1"] }, "at '/extraArgs/0': 'quota=1' does not match pattern '^--[a-z]'"],
  [{ image, persistence: { size: "8 GB" } }, "at '/persistence/size': '8 GB' does not match pattern"],
  [{ image, spread: { nodes: true } }, "value must be one of 'DoNotSchedule', 'ScheduleAnyway'"],
];

export async function valueChecks(helm: Helm, report: Report): Promise<void> {
  for (const [name, { values, more }] of Object.entries(valueSets)) {
    await report.check(name, async () => {
      const linted = await helm.lint(values);
      assert.equal(linted.status, 0, linted.stdout + linted.stderr);
      const objects = await helm.objects(values);
      const names = objects.map(({ kind, metadata }) => `${kind} ${metadata.name}`);
      assert.deepEqual(names.toSorted(), [...commonObjects, ...more].toSorted());
      for (const { metadata } of objects) assert.equal(metadata.namespace, "default", metadata.name);
      for (const service of objects.filter(({ kind }) => kind === "Service"))
        assertSelectsPods(service, objects);
    });
  }
  await report.check("backup.recovery applies without a backup", async () => {
    const objects = await helm.objects({ image, backup: { recovery: "manual" } });
    const [server] = find(objects, "StatefulSet", "etclite")["spec"].template.spec.containers;
    const variable = server.env.find(({ name }: KubeObject) => name === "ETCD_RECOVERY");
    assert.equal(variable?.value, "manual");
  });
  for (const [values, expectedError] of rejectsUnsafeUpgrades) {
    await report.check(`rejects ${JSON.stringify({ ...values, image: undefined })}`, async () => {
      const { status, stderr } = await helm.run(["template", "etclite", chartDir], values);
      assert.notEqual(status, 0);
      assert.ok(stderr.includes(expectedError), stderr);
    });
  }
}

/** Asserts that a Service's selector matches the Pods' labels and that its target ports exist. */
function assertSelectsPods({ spec }: KubeObject, objects: readonly KubeObject[]): void {
  const { metadata, spec: pod } = find(objects, "StatefulSet", "etclite")["spec"].template;
  for (const [key, value] of Object.entries(spec.selector)) assert.equal(metadata.labels[key], value);
  const ports = pod.containers[0].ports.map(({ name }: KubeObject) => name);
  for (const { targetPort } of spec.ports) assert.ok(ports.includes(targetPort), `no port ${targetPort}`);
}
