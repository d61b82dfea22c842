/** Checks basic object operations: create, read, update, paginated list and delete. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { Report } from "../../framework/report.ts";
import type { ApiServer, ControlPlanes, Member } from "./control-planes.ts";
import { KubeError, type KubeObject } from "./kube-client.ts";

export interface Context {
  readonly world: ControlPlanes;
  readonly members: readonly Member[];
  readonly api: ApiServer;
  readonly report: Report;
}

export const configMap = (name: string, data: Record<string, string> = {}): KubeObject => ({
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { name },
  data,
});

/** Creates a namespace for one check, and returns a function that builds resource paths in it. */
export async function namespace({ api }: Context, name: string): Promise<(resource: string) => string> {
  await api.client.create("/api/v1/namespaces", { metadata: { name } });
  return (resource) => `/api/v1/namespaces/${name}/${resource}`;
}

/** Asserts that the call fails with this status and reason. */
export async function assertRejected(
  call: Promise<unknown>,
  status: number,
  reason: string,
): Promise<KubeError> {
  const error = await call.then(
    () => undefined,
    (error) => error,
  );
  assert.ok(error instanceof KubeError, `the call was not rejected: ${error}`);
  assert.deepEqual({ status: error.status, reason: error.reason }, { status, reason });
  return error;
}

export async function objectChecks(context: Context): Promise<void> {
  const { api, report } = context;
  const { client } = api;
  await report.check("the API server is ready and its etcd checks pass", async () => {
    const text = await client.text("/readyz?verbose");
    for (const line of ["[+]etcd ok", "[+]etcd-readiness ok", "readyz check passed"]) {
      assert.ok(text.includes(line), text);
    }
    assert.match(await client.text("/livez?verbose"), /\[\+\]etcd ok/);
  });
  await report.check("Kubernetes creates its built-in objects", async () => {
    const has = async (path: string): Promise<boolean> => (await client.send("GET", path)).status === 200;
    for (const path of [
      "/api/v1/namespaces/kube-system",
      "/api/v1/namespaces/kube-node-lease",
      "/api/v1/namespaces/default/services/kubernetes",
      "/apis/rbac.authorization.k8s.io/v1/clusterroles/cluster-admin",
      "/apis/scheduling.k8s.io/v1/priorityclasses/system-node-critical",
      "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/catch-all",
    ]) {
      await eventually(`${path} exists`, () => has(path), { timeoutMs: 60_000, intervalMs: 100 });
    }
  });
  await report.check("an object is created, read, updated and deleted", () => lifecycle(context));
  await report.check("duplicate creates and stale updates are rejected", () => conflicts(context));
  await report.check("20 concurrent patches of one object are all applied", () => patches(context));
  await report.check("server-side apply tracks field ownership", () => serverSideApply(context));
  await report.check("a paginated list is a consistent snapshot", () => paging(context));
  await report.check("a list at an old revision returns the state at that revision", () =>
    exactList(context),
  );
  await report.check("a collection is deleted by label", () => deleteCollection(context));
  await report.check("a namespace is deleted once its finalizer is removed", () =>
    namespaceFinalizer(context),
  );
  await report.check("900 kB objects round-trip, and larger ones are rejected", () => large(context));
}

async function lifecycle(context: Context): Promise<void> {
  const { client } = context.api;
  const path = (await namespace(context, "life"))("configmaps");
  const created = await client.create(path, configMap("one", { a: "1" }));
  assert.deepEqual(await client.get(`${path}/one`), created);
  const changed = await client.update(`${path}/one`, { ...created, data: { a: "2" } });
  assert.ok(Number(changed.metadata.resourceVersion) > Number(created.metadata.resourceVersion));
  const patched = await client.patch(`${path}/one`, [{ op: "add", path: "/data/b", value: "3" }], "json");
  assert.deepEqual(patched["data"], { a: "2", b: "3" });
  // The resource version is the revision of the key in the store.
  const found = await context.world.ctl(
    context.members[0]!,
    "get",
    "/registry/configmaps/life/one",
    "-w=json",
  );
  const kv = JSON.parse(found.stdout).kvs[0];
  assert.equal(String(kv.mod_revision), patched.metadata.resourceVersion);
  assert.equal(kv.version, 3);
  await client.delete(`${path}/one`);
  await assertRejected(client.get(`${path}/one`), 404, "NotFound");
}

async function conflicts(context: Context): Promise<void> {
  const { client } = context.api;
  const path = (await namespace(context, "conflicts"))("configmaps");
  const first = await client.create(path, configMap("one"));
  await assertRejected(client.create(path, configMap("one")), 409, "AlreadyExists");
  await client.update(`${path}/one`, { ...first, data: { by: "a" } });
  await assertRejected(client.update(`${path}/one`, { ...first, data: { by: "b" } }), 409, "Conflict");
  const wrong = { preconditions: { resourceVersion: first.metadata.resourceVersion } };
  await assertRejected(client.delete(`${path}/one`, wrong), 409, "Conflict");
  assert.deepEqual((await client.get(`${path}/one`))["data"], { by: "a" });
}

async function patches(context: Context): Promise<void> {
  const { client } = context.api;
  const path = (await namespace(context, "patches"))("configmaps");
  await client.create(path, configMap("one"));
  const names = Array.from({ length: 20 }, (_, i) => `k${i}`);
  // The API server retries a patch without a resource version five times. Some patches may need further
  // retries here.
  const add = async (name: string): Promise<void> => {
    for (let tries = 0; tries < 20; tries++) {
      const response = await client.send(
        "PATCH",
        `${path}/one`,
        { data: { [name]: "x" } },
        "application/merge-patch+json",
      );
      if (response.status === 200) return;
      assert.equal(response.status, 409, response.text);
    }
    throw new Error(`${name} was rejected 20 times`);
  };
  await Promise.all(names.map(add));
  assert.deepEqual(Object.keys((await client.get(`${path}/one`))["data"]).sort(), names.sort());
}

async function serverSideApply(context: Context): Promise<void> {
  const { client } = context.api;
  const path = (await namespace(context, "apply"))("configmaps");
  const apply = (manager: string, data: Record<string, string>): Promise<KubeObject> =>
    client.patch(`${path}/one?fieldManager=${manager}`, configMap("one", data), "apply");
  await apply("a", { x: "1" });
  await apply("b", { y: "2" });
  await assertRejected(apply("b", { x: "9", y: "2" }), 409, "Conflict");
  assert.deepEqual((await apply("a", {}))["data"], { y: "2" });
}

async function paging(context: Context): Promise<void> {
  const { client } = context.api;
  const path = (await namespace(context, "pages"))("configmaps");
  const names = Array.from({ length: 120 }, (_, i) => `c${String(i).padStart(3, "0")}`);
  for (let at = 0; at < names.length; at += 20) {
    await Promise.all(names.slice(at, at + 20).map((name) => client.create(path, configMap(name))));
  }
  const first = await client.list(`${path}?limit=50`);
  assert.equal(first.metadata.remainingItemCount, 70);
  await client.create(path, configMap("c050-after"));
  await client.delete(`${path}/c119`);
  const next = (list: typeof first): string => encodeURIComponent(list.metadata.continue ?? "");
  const second = await client.list(`${path}?limit=50&continue=${next(first)}`);
  const third = await client.list(`${path}?limit=50&continue=${next(second)}`);
  assert.equal(third.metadata.continue ?? "", "");
  const versions = [first, second, third].map((list) => list.metadata.resourceVersion);
  assert.equal(new Set(versions).size, 1, `the pages have revisions ${versions}`);
  const items = [first, second, third].flatMap((list) => list.items.map(({ metadata }) => metadata.name));
  assert.deepEqual(items, names);
}

async function exactList(context: Context): Promise<void> {
  const { client } = context.api;
  const path = (await namespace(context, "past"))("configmaps");
  await client.create(path, configMap("one"));
  const { resourceVersion } = (await client.create(path, configMap("two"))).metadata;
  await client.delete(`${path}/one`);
  await client.create(path, configMap("three"));
  const past = await client.list(`${path}?resourceVersion=${resourceVersion}&resourceVersionMatch=Exact`);
  assert.equal(past.metadata.resourceVersion, resourceVersion);
  assert.deepEqual(
    past.items.map(({ metadata }) => metadata.name),
    ["one", "two"],
  );
  const now = await client.list(path);
  assert.deepEqual(
    now.items.map(({ metadata }) => metadata.name),
    ["three", "two"],
  );
  const future = Number(now.metadata.resourceVersion) + 1_000_000;
  const response = await client.send(
    "GET",
    `${path}?resourceVersion=${future}&resourceVersionMatch=NotOlderThan`,
  );
  assert.equal(response.status, 504, response.text); // Too large resource version
}

async function deleteCollection(context: Context): Promise<void> {
  const { client } = context.api;
  const path = (await namespace(context, "collection"))("configmaps");
  for (let i = 0; i < 30; i++) {
    await client.create(path, { metadata: { name: `c${i}`, labels: { odd: String(i % 2) } } });
  }
  await client.delete(`${path}?labelSelector=odd%3D1`);
  const left = await client.list(path);
  assert.equal(left.items.length, 15);
  assert.ok(left.items.every(({ metadata }) => metadata.labels?.["odd"] === "0"));
}

async function namespaceFinalizer(context: Context): Promise<void> {
  const { client } = context.api;
  await namespace(context, "ends");
  const path = "/api/v1/namespaces/ends";
  const ending = await client.delete(path);
  assert.equal(ending["status"].phase, "Terminating");
  await assertRejected(client.create(`${path}/configmaps`, configMap("late")), 403, "Forbidden");
  await client.update(`${path}/finalize`, { ...ending, spec: { finalizers: [] } });
  await eventually("the namespace is deleted", async () => (await client.send("GET", path)).status === 404);
}

async function large(context: Context): Promise<void> {
  const { client } = context.api;
  const path = (await namespace(context, "large"))("configmaps");
  const text = "x".repeat(900_000);
  await client.create(path, configMap("one", { text }));
  assert.equal((await client.get(`${path}/one`))["data"].text, text);
  // Kubernetes limits a ConfigMap to 1 MiB of data. (A custom resource above etcd's 1.5 MiB limit would be
  // rejected by the store.)
  const response = await client.send("POST", path, configMap("two", { text: "x".repeat(2_000_000) }));
  assert.ok(
    response.status === 413 || response.status === 422,
    `${response.status} ${response.text.slice(0, 300)}`,
  );
  await client.delete(`${path}/one`);
}
