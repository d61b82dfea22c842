/** The chart with `sharedLog.url`: its objects, and its containers against a real PostgreSQL server. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { KubeObject } from "../../compat/kubernetes/kube-client.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { ownerPassword, PostgresServer, postgresBinDir } from "../../framework/postgres.ts";
import { eventually, type Report } from "../../framework/report.ts";
import { runRestoreStep } from "../../framework/restore-procedure.ts";
import { chartDir, find, type Helm, type Values } from "./helm.ts";
import { gateway, workloadOf } from "./node.ts";
import { assertOnlyMembersReachPeerPort } from "./peer-port.ts";
import { type PodSuite, runNotesCommands } from "./pods.ts";
import { Release } from "./release.ts";

const image = { repository: "registry.example.com/etclite" };

export async function sharedLogRenderingChecks(helm: Helm, report: Report): Promise<void> {
  const url = "postgres://etclite@db/etclite";
  const variables = async (values: Values): Promise<Record<string, string>> => {
    const objects = await helm.objects({ image, ...values });
    const { env } = workloadOf({ objects })["spec"].template.spec.containers[0];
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
        const { template } = workloadOf({ objects })["spec"];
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

export async function sharedLogPodChecks(
  { helm, node, report, dir }: PodSuite,
  binary: string,
): Promise<void> {
  if (postgresBinDir() === undefined) return report.skipped("members", "PostgreSQL is not installed");
  const postgres = await PostgresServer.start({ tls: true, settings: { listen_addresses: "*" } });
  // The server's certificate does not list the address at which the Pods reach it.
  const url = `postgres://etclite@${gateway}:${postgres.port}/etclite?sslmode=verify-ca`;
  const release = await Release.install({
    helm,
    node,
    values: { image, replicas: 3, sharedLog: { url, passwordSecret: "db", caSecret: "db" } },
    secrets: { db: { password: ownerPassword, "ca.crt": readFileSync(postgres.caFile, "utf8") } },
  });
  const ctl = (args: string) => release.command(`kubectl exec deployment/etclite -- etcdctl ${args}`);

  await report.check(
    "three members replicate over peer TLS, and the commands in the notes work",
    async () => {
      await runNotesCommands(release);
      for (const name of release.pods.keys())
        await release.command(`kubectl exec ${name} -- etcdctl put ${name} kept`);
      assert.match(await ctl("endpoint health --cluster"), /^(http:\/\/[\d.]+:2379 is healthy.*\n){3}$/);
      await assertOnlyMembersReachPeerPort(release);
    },
  );
  await report.check("a database outage fails readiness, but not liveness", async () => {
    await postgres.stop();
    for (const pod of release.pods.values()) {
      assert.equal(await pod.probe("readinessProbe"), false);
      assert.equal(await pod.probe("livenessProbe"), true);
    }
    await postgres.restart();
    await release.ready();
  });
  await report.check("one new Pod has the data after all Pods were deleted", async () => {
    for (const name of [...release.pods.keys()]) await release.stopPod(name);
    postgres.pause();
    const pod = await release.start("etclite-7d4b9c-x2x9z");
    await eventually("the Pod is live before it has any data", () => pod.probe("startupProbe"), {
      intervalMs: 50,
    });
    assert.equal(await pod.probe("readinessProbe"), false);
    postgres.resume();
    await pod.ready();
    assert.equal(await ctl("get --prefix etclite- --print-value-only"), "kept\n".repeat(3));
  });
  await report.check(
    "the documented restore works with Pods that may not create a log",
    async () => {
      await release.render({ initialClusterState: "existing" });
      const site = { server: postgres, schema: "etclite", binary, dir };
      const run = async (excerpt: string) => {
        for (const line of new CodeBlocks("docs/operations/shared-log.md").take(excerpt).trim().split("\n"))
          await release.command(line);
      };
      await runRestoreStep("pg_dump", site);
      const { revision } = JSON.parse(await ctl("put etclite-lost lost -w json")).header;
      await run("--replicas=0");
      await runRestoreStep("pg_restore", site);
      await runRestoreStep("utl mark-restored", site);
      await run("--replicas=2");
      assert.equal(await ctl("get --prefix etclite- --print-value-only"), "kept\n".repeat(3));
      await assert.rejects(ctl(`get etclite-lost --rev=${revision}`), /has been compacted/);
      assert.match(await ctl("endpoint health --cluster"), /^(.* is healthy.*\n){2}$/);
    },
    120_000,
  );
  await release.uninstall();
  await postgres.stop();
}
