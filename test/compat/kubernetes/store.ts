/**
 * Checks the API server's use of the store beyond keys (compaction, leases, counts and sizes), and custom
 * resources.
 */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { httpGet } from "../../framework/http.ts";
import type { ControlPlanes, Member } from "./control-planes.ts";
import type { KubeObject } from "./kube-client.ts";
import { metric } from "./metrics.ts";
import { assertRejected, type Context, configMap, namespace } from "./objects.ts";

/** Flags that shorten the API server's periodic tasks enough for the checks to observe them. */
export const shortIntervalFlags: readonly string[] = [
  "--etcd-compaction-interval=6s",
  "--etcd-count-metric-poll-period=1s",
  "--etcd-db-metric-poll-interval=1s",
  "--event-ttl=20s", // a lease is reused for 5% of the TTL, here one second
];

export async function storeChecks(context: Context): Promise<void> {
  const { report } = context;
  await report.check("the probes of kubeadm's static pod succeed", () => probes(context));
  await report.check("custom resources", () => customResources(context));
  await report.check("a Lease object is renewed 100 times", () => leaseObject(context));
  await report.check("events expire through the store's leases", () => events(context), 120_000);
  await report.check("the API server reports object counts and the store's size", () =>
    countsAndSize(context),
  );
  await report.check("the API server compacts, and older revisions become unavailable", () =>
    compaction(context),
  );
  await report.check("lists use RangeStream", () => streamedLists(context));
  await report.check("no request to the store failed", () => noErrors(context));
}

/** The probes use the metrics port, without TLS. */
async function probes({ members }: Context): Promise<void> {
  for (const { metricsPort } of members) {
    for (const path of ["/livez", "/readyz", "/health", "/metrics"]) {
      const { status, body } = await httpGet(metricsPort, path);
      assert.equal(status, 200, `${path}: ${body}`);
    }
  }
}

async function customResources(context: Context): Promise<void> {
  const { client } = context.api;
  const group = "checks.example.com";
  const crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
  const schema = { type: "object", "x-kubernetes-preserve-unknown-fields": true };
  const crd = await client.create(crds, {
    metadata: { name: `things.${group}` },
    spec: {
      group,
      scope: "Namespaced",
      names: { plural: "things", singular: "thing", kind: "Thing" },
      versions: [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema: schema } }],
    },
  });
  const condition = async (type: string): Promise<boolean> => {
    const { status } = await client.get(`${crds}/${crd.metadata.name}`);
    return (status?.conditions ?? []).some((c: KubeObject) => c["type"] === type && c["status"] === "True");
  };
  await eventually("the definition is established", () => condition("Established"), { timeoutMs: 30_000 });
  const things = `/apis/${group}/v1/namespaces/default/things`;
  const thing = (name: string): unknown => ({
    apiVersion: `${group}/v1`,
    kind: "Thing",
    metadata: { name },
    size: 1,
  });
  await eventually("things are served", async () => (await client.send("GET", things)).status === 200);
  const { resourceVersion } = (await client.list(things)).metadata;
  const watch = client.watch(things, { resourceVersion });
  for (let i = 0; i < 12; i++) await client.create(things, thing(`t${i}`));
  const pages = await client.pages(things, 5);
  assert.deepEqual(
    pages.map(({ items }) => items.length),
    [5, 5, 2],
  );
  await client.patch(`${things}/t0`, { size: 2 });
  await watch.until(
    "the watch receives the patch",
    ({ type, object }) => type === "MODIFIED" && object["size"] === 2,
  );
  watch.close();
  await client.delete(`${crds}/${crd.metadata.name}`);
  const gone = async (): Promise<boolean> =>
    (await client.send("GET", `${crds}/${crd.metadata.name}`)).status === 404;
  await eventually("the definition is gone", gone, { timeoutMs: 30_000, intervalMs: 100 });
  const keys = await context.world.ctl(
    context.members[0]!,
    "get",
    `/registry/${group}/`,
    "--prefix",
    "--keys-only",
  );
  assert.equal(keys.stdout.trim(), "", "custom resources remain in the store");
}

async function leaseObject(context: Context): Promise<void> {
  const { client } = context.api;
  const leases = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
  let lease = await client.create(leases, { metadata: { name: "beat" }, spec: { holderIdentity: "me" } });
  for (let i = 1; i <= 100; i++) {
    lease["spec"] = {
      holderIdentity: "me",
      leaseTransitions: i,
      renewTime: new Date().toISOString().replace("Z", "000Z"),
    };
    lease = await client.update(`${leases}/beat`, lease);
  }
  assert.equal((await client.get(`${leases}/beat`))["spec"].leaseTransitions, 100);
}

async function leaseCount(world: ControlPlanes, member: Member): Promise<number> {
  const { stdout } = await world.ctl(member, "lease", "list", "-w=json");
  return (JSON.parse(stdout).leases ?? []).length;
}

async function events(context: Context): Promise<void> {
  const { api, world, members } = context;
  const { client } = api;
  const path = (await namespace(context, "events"))("events");
  const involvedObject = { kind: "Pod", namespace: "events", name: "none" };
  const createEvent = (name: string): Promise<KubeObject> =>
    client.create(path, {
      metadata: { name },
      involvedObject,
      reason: "Tried",
      message: "m",
      type: "Normal",
    });
  for (let i = 0; i < 20; i++) await createEvent(`e${i}`);
  assert.equal((await client.list(path)).items.length, 20);
  const leases = await leaseCount(world, members[0]!);
  assert.ok(leases >= 1 && leases <= 20, `${leases} leases`); // one lease per second of events
  const none = async (): Promise<boolean> => (await client.list(path)).items.length === 0;
  await eventually("the events are gone", none, { timeoutMs: 60_000, intervalMs: 200 });
  const left = async (): Promise<boolean> => {
    const { stdout } = await world.ctl(
      members[0]!,
      "get",
      "/registry/events/events/",
      "--prefix",
      "--keys-only",
    );
    return stdout.trim() === "";
  };
  await eventually("their keys are gone from the store", left, { timeoutMs: 20_000, intervalMs: 200 });
}

async function countsAndSize(context: Context): Promise<void> {
  const { client } = context.api;
  const path = (await namespace(context, "counts"))("configmaps");
  for (let i = 0; i < 25; i++) await client.create(path, configMap(`c${i}`));
  const real = (await client.list("/api/v1/configmaps")).items.length;
  const counts = async (): Promise<boolean> => {
    const text = await client.text("/metrics");
    const named = [
      metric(text, "apiserver_storage_objects", { resource: "configmaps" }),
      metric(text, "apiserver_resource_objects", { resource: "configmaps" }),
    ];
    return named.includes(real);
  };
  await eventually(`the metrics count ${real} ConfigMaps`, counts, { timeoutMs: 20_000, intervalMs: 200 });
  const text = await client.text("/metrics");
  const size =
    metric(text, "apiserver_storage_size_bytes") + metric(text, "apiserver_storage_db_total_size_in_bytes");
  assert.ok(size > 10_000, `the store's size is ${size} bytes`);
}

async function compaction(context: Context): Promise<void> {
  const { api, world, members } = context;
  const { client } = api;
  const path = (await namespace(context, "compaction"))("configmaps");
  for (let i = 0; i < 30; i++) await client.create(path, configMap(`c${i}`));
  const first = await client.list(`${path}?limit=10`);
  const old = Number(first.metadata.resourceVersion);
  const compacted = async (): Promise<boolean> => {
    const { stdout } = await world.ctl(members[0]!, "get", "compact_rev_key", "--print-value-only");
    return Number(stdout.trim()) > old;
  };
  const writes = async (): Promise<boolean> => {
    await client.patch(`${path}/c0`, { data: { at: String(performance.now()) } });
    return await compacted();
  };
  await eventually("the store is compacted past the first page", writes, {
    timeoutMs: 40_000,
    intervalMs: 300,
  });
  // The API server's cache may still serve the compacted revision, so wait until it learns of the compaction.
  const next = `${path}?limit=10&continue=${encodeURIComponent(first.metadata.continue ?? "")}`;
  const expired = async (): Promise<boolean> => (await client.send("GET", next)).status === 410;
  await eventually("the next page is rejected", expired, { timeoutMs: 20_000, intervalMs: 200 });
  const error = await assertRejected(client.list(next), 410, "Expired");
  const again = String(error.body?.metadata?.["continue"] ?? "");
  assert.notEqual(again, "", "the error has no continue token");
  const rest = await client.list(`${path}?limit=100&continue=${encodeURIComponent(again)}`);
  assert.equal(rest.items.length, 20);
  const exact = `${path}?resourceVersion=${old}&resourceVersionMatch=Exact`;
  await assertRejected(client.list(exact), 410, "Expired");
  await assert.rejects(
    world.ctl(members[0]!, "get", "compact_rev_key", `--rev=${old}`),
    /required revision has been compacted/,
  );
}

/**
 * Compares the API server's count of streamed lists and the store's count of RangeStream calls with a
 * minimum.
 */
async function streamedLists({ api, members }: Context): Promise<void> {
  const text = await api.client.text("/metrics");
  const lists = (streamed: string): number =>
    metric(text, "apiserver_storage_list_duration_seconds_count", { streamed });
  let calls = 0;
  for (const { metricsPort } of members) {
    const { body } = await httpGet(metricsPort, "/metrics");
    calls += metric(body, "grpc_server_handled_total", { grpc_method: "RangeStream", grpc_code: "OK" });
  }
  console.log(`${lists("true")} lists streamed, ${lists("false")} not; ${calls} calls of RangeStream`);
  assert.ok(lists("true") > 50 && calls > 50);
}

async function noErrors(context: Context): Promise<void> {
  const text = await context.api.client.text("/metrics");
  assert.ok(metric(text, "etcd_requests_total") > 100, "the metrics report too few requests");
  const lines = text.split("\n").filter((line) => /^etcd_request_errors_total\{/.test(line));
  // The checks deliberately read compacted revisions, so read errors are expected.
  const others = lines.filter(
    (line) => !/operation="(list|listStream|get|listWithCount|getList)"/.test(line),
  );
  // A conflict is a successful transaction whose comparison is false. The checks provoke those too.
  const failures = others.filter((line) => !line.includes('reason="Conflict"'));
  assert.deepEqual(failures, []);
}
