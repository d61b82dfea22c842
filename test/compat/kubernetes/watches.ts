/** Checks watches: ordering, bookmarks, streaming lists, and consistent reads from the API server's cache. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { killOnExit } from "../../framework/exec.ts";
import { cleanEnvironment } from "../../framework/server-process.ts";
import type { WatchEvent } from "./kube-client.ts";
import { metric } from "./metrics.ts";
import { type Context, configMap, namespace } from "./objects.ts";

export async function watchChecks(context: Context): Promise<void> {
  const { report } = context;
  await report.check("a watch delivers changes in order from a given revision", () => order(context));
  await report.check("bookmarks follow the store's revision while nothing changes", () => bookmarks(context));
  await report.check("a streaming list ends its initial events with a bookmark", () =>
    streamingList(context),
  );
  await report.check("consistent lists are served from the cache using watch progress notifications", () =>
    consistentReads(context),
  );
  await report.check("kubectl get --watch", () => kubectlWatch(context));
}

async function order(context: Context): Promise<void> {
  const { client } = context.api;
  const path = (await namespace(context, "order"))("configmaps");
  const { resourceVersion = "" } = (await client.create(path, configMap("before"))).metadata;
  await client.create(path, configMap("a"));
  const watch = client.watch(path, { resourceVersion });
  try {
    await client.patch(`${path}/a`, { data: { x: "1" } });
    await client.create(path, configMap("b"));
    await client.delete(`${path}/a`);
    await client.create(path, configMap("last"));
    await watch.until("the last event arrives", ({ object }) => object.metadata.name === "last");
    assert.deepEqual(watch.changes(), ["ADDED a", "MODIFIED a", "ADDED b", "DELETED a", "ADDED last"]);
    const revisions = watch.events.map(({ object }) => Number(object.metadata.resourceVersion));
    assert.deepEqual(
      revisions,
      revisions.toSorted((a, b) => a - b),
    );
  } finally {
    watch.close();
  }
}

const isBookmark = ({ type }: WatchEvent): boolean => type === "BOOKMARK";

async function bookmarks(context: Context): Promise<void> {
  const { client } = context.api;
  const path = (await namespace(context, "bookmarks"))("configmaps");
  const elsewhere = (await namespace(context, "elsewhere"))("secrets");
  const { resourceVersion = "" } = (await client.create(path, configMap("one"))).metadata;
  // A watch receives a bookmark shortly before its timeout. The bookmark must include the write to the other
  // resource, which the API server's watch on this resource learns of only through progress notifications
  // (every five seconds).
  const watch = client.watch(path, { resourceVersion, allowWatchBookmarks: true, timeoutSeconds: 14 });
  try {
    const secret = await client.create(elsewhere, { metadata: { name: "other" } });
    const reached = (event: WatchEvent): boolean =>
      isBookmark(event) &&
      Number(event.object.metadata.resourceVersion) >= Number(secret.metadata.resourceVersion);
    await watch.until("a bookmark reaches the other write's revision", reached, 20_000);
    assert.deepEqual(watch.changes(), []);
  } finally {
    watch.close();
  }
}

async function streamingList(context: Context): Promise<void> {
  const { client } = context.api;
  const path = (await namespace(context, "streaming"))("configmaps");
  const names = Array.from({ length: 30 }, (_, i) => `c${String(i).padStart(2, "0")}`);
  for (const name of names) await client.create(path, configMap(name));
  const watch = client.watch(path, {
    sendInitialEvents: true,
    resourceVersionMatch: "NotOlderThan",
    allowWatchBookmarks: true,
  });
  try {
    const { object } = await watch.until("the initial events end", isBookmark);
    assert.equal(object.metadata.annotations?.["k8s.io/initial-events-end"], "true");
    const first = watch.events.slice(0, watch.events.findIndex(isBookmark));
    const received = first.map((event) => `${event.type} ${event.object.metadata.name}`);
    assert.deepEqual(
      received,
      names.map((name) => `ADDED ${name}`),
    );
    await client.create(path, configMap("later"));
    await watch.until("the next event arrives", (event) => event.object.metadata.name === "later");
  } finally {
    watch.close();
  }
}

async function consistentReads(context: Context): Promise<void> {
  const { client } = context.api;
  const inNamespace = await namespace(context, "consistent");
  const reads = async (fallback: boolean): Promise<number> =>
    metric(await client.text("/metrics"), "apiserver_watch_cache_consistent_read_total", {
      resource: "configmaps",
      fallback: String(fallback),
    });
  await client.create(inNamespace("configmaps"), configMap("one"));
  const before = { cache: await reads(false), store: await reads(true) };
  let slowestMs = 0;
  for (let i = 0; i < 20; i++) {
    // A write to another resource advances the store's revision, which forces the cache to request a progress
    // notification.
    await client.create(inNamespace("secrets"), { metadata: { name: `s${i}` } });
    const started = performance.now();
    const { items } = await client.list(inNamespace("configmaps"));
    slowestMs = Math.max(slowestMs, performance.now() - started);
    assert.ok(items.some(({ metadata }) => metadata.name === "one"));
  }
  const after = { cache: await reads(false), store: await reads(true) };
  assert.equal(after.cache - before.cache, 20, "lists served from the cache");
  // A list falls back if the notification takes longer than the API server waits for it.
  assert.equal(after.store, before.store, "lists that fell back to the store");
  console.log(`     the slowest list took ${Math.round(slowestMs)} ms`);
}

async function kubectlWatch(context: Context): Promise<void> {
  const { world, api } = context;
  const path = (await namespace(context, "kubectl"))("configmaps");
  await api.client.create(path, configMap("one"));
  const args = ["get", "configmaps", "-n", "kubectl", "--watch", "-o", "name"];
  const child = spawn(world.binaries.kubectl, args, {
    env: { ...cleanEnvironment(), HOME: world.dir, KUBECONFIG: api.kubeconfig },
  });
  killOnExit(child);
  let text = "";
  child.stdout.on("data", (chunk: Buffer) => {
    text += chunk;
  });
  child.stderr.on("data", (chunk: Buffer) => {
    text += chunk;
  });
  try {
    await eventually("kubectl shows the existing object", () => text.includes("configmap/one"), {
      timeoutMs: 30_000,
    });
    await api.client.create(path, configMap("two"));
    await api.client.delete(`${path}/one`);
    await eventually("kubectl shows the deletion", () => text.match(/configmap\/one\n/g)?.length === 2);
    assert.equal(text, "configmap/one\nconfigmap/two\nconfigmap/one\n");
  } finally {
    child.kill();
  }
  const listed = await world.kubectl(
    api,
    "get",
    "configmaps",
    "-n",
    "kubectl",
    "--chunk-size=1",
    "-o",
    "name",
  );
  assert.equal(listed.stdout.trim(), "configmap/two", listed.stderr);
}
