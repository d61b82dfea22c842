/** Registers service instances with leases, and tracks the live ones. See README.md for how to run it. */
import { CompactedError, connect, type HeldLease, type Namespace } from "etclite/client";

/** Registers an instance until its lease is released or lost. After a crash, the key expires within 5 s. */
async function register(service: Namespace, name: string, address: string): Promise<HeldLease> {
  const lease = await service.lease.hold(5);
  await service.kv.put(name, address, { lease: lease.id });
  return lease;
}

/** Yields the addresses of the live instances, and again after every change. */
async function* instances(service: Namespace): AsyncGenerator<string[]> {
  for (;;) {
    const watcher = await service.watch("", { prefix: true });
    try {
      const live = new Map<string, string>();
      const registered = service.kv.scan("", { revision: watcher.revision });
      for await (const { key, value } of registered) live.set(key, value);
      yield [...live.values()];
      for await (const { type, kv } of watcher) {
        if (type === "put") live.set(kv.key, kv.value);
        else live.delete(kv.key);
        yield [...live.values()];
      }
      return;
    } catch (error) {
      // The client resumes a watch after a disconnect. Only a compaction requires a new listing.
      if (!(error instanceof CompactedError)) throw error;
    } finally {
      watcher.close();
    }
  }
}

const client = await connect();
const web = client.namespace("examples/services/web/");
const first = await register(web, "web-1", "10.0.0.1:80");
let second: HeldLease | undefined;

for await (const addresses of instances(web)) {
  console.log(`live instances: ${addresses.join(", ") || "none"}`);
  // A second instance starts, and then both shut down.
  if (second === undefined) second = await register(web, "web-2", "10.0.0.2:80");
  else if (addresses.length === 2) await first.release();
  else if (addresses.length === 1) await second.release();
  else break;
}
client.close();
