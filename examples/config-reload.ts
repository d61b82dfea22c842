/** Follows a JSON configuration in etcd without restarting. See README.md for how to run it. */
import { CompactedError, connect, type KeyValue, type Namespace } from "etclite/client";

interface Config {
  readonly maxUsers: number;
}

/** Returns undefined for a missing or invalid value, so that a bad update cannot break the application. */
function parse(stored: KeyValue | undefined): Config | undefined {
  if (stored === undefined) return undefined;
  try {
    const config = stored.json<Config>();
    if (Number.isInteger(config.maxUsers)) return config;
  } catch {
    // Malformed JSON is reported below, like a wrong type.
  }
  console.log(`ignoring an invalid configuration: ${stored.value}`);
  return undefined;
}

/** Yields the current configuration, and then each valid update. */
async function* configurations(etcd: Namespace, key: string): AsyncGenerator<Config> {
  for (;;) {
    const watcher = await etcd.watch(key);
    try {
      // Reading at the watch's revision leaves no gap between the initial value and the first event.
      const initial = parse(await etcd.kv.get(key, { revision: watcher.revision }));
      if (initial !== undefined) yield initial;
      for await (const { type, kv } of watcher) {
        const updated = type === "put" ? parse(kv) : undefined;
        if (updated !== undefined) yield updated;
      }
      return;
    } catch (error) {
      // The client resumes a watch after a disconnect. Only a compaction requires a new read.
      if (!(error instanceof CompactedError)) throw error;
    } finally {
      watcher.close();
    }
  }
}

const client = await connect();
const etcd = client.namespace("examples/");
await etcd.kv.putJson("config", { maxUsers: 10 });

for await (const { maxUsers } of configurations(etcd, "config")) {
  console.log(`serving up to ${maxUsers} users`);
  if (maxUsers === 500) break;
  // An operator makes a mistake, and then corrects it.
  await etcd.kv.putJson("config", { maxUsers: "many" });
  await etcd.kv.putJson("config", { maxUsers: 500 });
}
client.close();
