/**
 * Runs the workload with the npm package etcd3, which uses grpc-js. It must be installed in the working
 * directory.
 */
import { once } from "node:events";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { runWorkload } from "./workload.ts";

const { Etcd3 } = createRequire(resolve("package.json"))("etcd3");

await runWorkload(async ({ endpoints, timeoutMs, ttlSeconds }) => {
  const client = new Etcd3({
    hosts: endpoints,
    defaultCallOptions: ({ isStream }: { isStream: boolean }) =>
      isStream ? {} : { deadline: Date.now() + timeoutMs },
  });
  return {
    put: (key, value) => client.put(key).value(value).exec(),
    async get(key) {
      const [kv] = (await client.get(key).exec()).kvs;
      return kv && { value: String(kv.value), version: Number(kv.version) };
    },
    // This library does not report the loss of a lock. The suite finds it in the cluster's history.
    lock: (name) => client.lock(name).ttl(ttlSeconds).acquire(),
    watch(key, onEvent) {
      const watcher = client.watch().key(key).startRevision("1").watcher();
      watcher.on("put", (kv: { mod_revision: string }) => onEvent(Number(kv.mod_revision)));
      return once(watcher, "end");
    },
  };
});
