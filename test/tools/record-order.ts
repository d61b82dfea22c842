/**
 * `npm run order` renews the files in scripts/order. It compiles a server that records the functions that it
 * runs, and makes the usual calls to three members: after their first start, and after a restart.
 * Record on Linux. The result depends on timing, so it is committed, which keeps the builds reproducible.
 */
import { copyFileSync } from "node:fs";
import { join, relative } from "node:path";
import { buildExecutable, orderFiles } from "../../scripts/executable.ts";
import { compare, connect, type EtcdClient, op } from "../../src/client/entry/client.ts";
import { maintenance } from "../../src/client/entry/methods.ts";
import { issueCertificate } from "../framework/cluster/certificate.ts";
import { Cluster } from "../framework/cluster/cluster.ts";
import { httpGet } from "../framework/http.ts";
import { scratchDir } from "../framework/scratch.ts";

const dir = scratchDir("order");
const binary = join(dir, "etclite");
await buildExecutable("recording", "src/cmd/main.ts", binary);

// Only the peers use TLS, so that both kinds of connection are recorded.
const { serverFlags } = await issueCertificate(dir);
const cluster = await Cluster.create({
  binary,
  dir,
  size: 3,
  tls: { peers: true },
  flags: serverFlags.filter((flag) => flag.startsWith("--peer-")),
  envFor: async () => ({ BUN_AOT_ORDER_OUT: join(dir, "order.%p") }),
});
await record("leader");
await record("follower");
process.exit();

/** Starts the cluster, calls every member, and keeps what one member in `role` writes when it stops. */
async function record(role: keyof typeof orderFiles): Promise<void> {
  await cluster.startAll();
  for (const { url, clientPort } of cluster.members) {
    await using client = await connect(url);
    await makeUsualCalls(client);
    for (const path of ["/livez", "/readyz", "/metrics"]) await httpGet(clientPort, path);
  }

  const leader = await cluster.waitForLeader();
  const { server } = role === "leader" ? leader : cluster.members.find((member) => member !== leader)!;
  await cluster.stop();
  copyFileSync(join(dir, `order.${server!.pid}`), orderFiles[role]);
  console.log(relative(process.cwd(), orderFiles[role]));
}

/** Makes the kinds of call that Kubernetes and service discovery make. */
async function makeUsualCalls(client: EtcdClient): Promise<void> {
  const { kv } = client;
  for (let at = 0; at < 200; at++) await kv.put(`settings/${at % 100}`, "v".repeat(100));

  await using _view = await client.view("pods/");
  await using _registration = await client.register("nodes/1", "ready", { ttlSeconds: 10 });
  for (let at = 0; at < 100; at++) await kv.update(`pods/${at % 50}`, () => "v".repeat(5_000));
  await kv.list("pods/", { limit: 20 });
  await kv.count("pods/");
  await kv.txn().if(compare.exists("pods/0")).then(op.delete("pods/0")).commit();

  for (let batch = 0; batch < 30; batch++) {
    const puts = Array.from({ length: 100 }, (_, at) => op.put(`items/${at}/${batch}`, "v".repeat(256)));
    await kv
      .txn()
      .then(...puts)
      .commit();
  }
  await kv.compact(await kv.put("compacted", ""));
  await client.raw.unary(maintenance.status, {}, { timeoutMs: 10_000 });

  // A lease's expiry takes long enough for the periodic tasks to run, and for the registration's renewal.
  await kv.put("expiring", "", { ttlSeconds: 6 });
  await using watcher = await client.watch("expiring");
  for await (const { type } of watcher) if (type === "delete") break;
}
