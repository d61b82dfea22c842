/** Runs the workload with `etclite/client`. */
import { connect } from "../../../src/client/entry/client.ts";
import { runWorkload } from "./workload.ts";

await runWorkload(async ({ endpoints, timeoutMs, ttlSeconds }) => {
  const client = await connect(endpoints);
  return {
    put: (key, value) => client.kv.put(key, value, { timeoutMs }),
    get: (key) => client.kv.get(key, { timeoutMs }),
    async lock(name, onLost) {
      const { signal } = await client.lock(name, { ttlSeconds, timeoutMs });
      signal.addEventListener("abort", onLost);
    },
    async watch(key, onEvent) {
      const watcher = await client.watch(key, { startRevision: 1 });
      for await (const { kv } of watcher) onEvent(kv.modRevision);
    },
  };
});
