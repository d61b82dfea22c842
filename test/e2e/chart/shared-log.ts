/** The objects that the chart renders with `sharedLog.url`. */
import assert from "node:assert/strict";
import type { KubeObject } from "../../compat/kubernetes/kube-client.ts";
import type { Report } from "../../framework/report.ts";
import { chartDir, find, type Helm, type Values } from "./helm.ts";

const image = { repository: "registry.example.com/etclite" };

export async function sharedLogRenderingChecks(helm: Helm, report: Report): Promise<void> {
  const url = "postgres://etclite@db/etclite";
  const variables = async (values: Values): Promise<Record<string, string>> => {
    const objects = await helm.objects({ image, ...values });
    const { env } = find(objects, "Deployment", "etclite")["spec"].template.spec.containers[0];
    return Object.fromEntries(env.map(({ name, value }: KubeObject) => [name, value]));
  };
  await report.check(
    "a shared log renders a Deployment without volume claims or bootstrap settings",
    async () => {
      const values = { image, replicas: 2, sharedLog: { url } };
      const linted = await helm.lint(values);
      assert.equal(linted.status, 0, linted.stdout + linted.stderr);
      const objects = await helm.objects(values);
      assert.doesNotMatch(JSON.stringify(objects), /StatefulSet|VolumeClaim|INITIAL_CLUSTER(?!_STATE)/i);
      assert.deepEqual(Object.keys(find(objects, "Deployment", "etclite")["spec"]), [
        "replicas",
        "strategy",
        "selector",
        "template",
      ]);
      assert.equal(
        find(objects, "PodDisruptionBudget", "etclite")["spec"].unhealthyPodEvictionPolicy,
        "AlwaysAllow",
      );
    },
  );
  await report.check(
    "Pods may create the log only at the installation, and no Pod restarts for that",
    async () => {
      const render = async (values: Values, ...flags: string[]) => {
        const all = { image, sharedLog: { url }, ...values };
        const objects = await helm.objects(all, ["etclite", chartDir, ...flags]);
        const { template } = find(objects, "Deployment", "etclite")["spec"];
        return [find(objects, "ConfigMap", "etclite-cluster")["data"].ETCD_INITIAL_CLUSTER_STATE, template];
      };
      const [state, template] = await render({});
      assert.equal(state, "new");
      assert.deepEqual(await render({}, "--is-upgrade"), ["existing", template]);
      assert.deepEqual(await render({ initialClusterState: "existing" }), ["existing", template]);
      assert.deepEqual(await render({ initialClusterState: "new" }, "--is-upgrade"), ["new", template]);
    },
  );
  await report.check("the URLs of a shared log's member follow the CA, client TLS and IPv6", async () => {
    const plain = await variables({ sharedLog: { url } });
    assert.equal(plain["ETCD_SHARED_LOG"], url);
    assert.equal(plain["ETCD_ADVERTISE_CLIENT_URLS"], "http://$(POD_IP):2379");
    const tls = { clients: { secretName: "for-clients" } };
    const other = await variables({ sharedLog: { url, caSecret: "db", ipv6: true }, tls });
    assert.equal(other["ETCD_SHARED_LOG"], `${url}?sslrootcert=/etc/etclite/shared-log-ca/ca.crt`);
    assert.equal(other["ETCD_ADVERTISE_CLIENT_URLS"], "https://etclite.default.svc:2379");
    assert.equal(other["ETCD_INITIAL_ADVERTISE_PEER_URLS"], "https://[$(POD_IP)]:2380");
  });
}
