/** One measurement of client.ts: `URL get|put CONCURRENCY SECONDS [ETCD3_DIR]`. Prints a `LoadResult` as JSON. */
import { createRequire } from "node:module";
import { join } from "node:path";
import { connect } from "../src/embed/npm/client.ts";

export interface LoadResult {
  readonly perSecond: number;
  /** User and system CPU time of this process per request, in microseconds. */
  readonly cpuMicros: number;
}

interface Library {
  get(key: string): Promise<string | null | undefined>;
  put(key: string, value: string): Promise<unknown>;
  close(): void;
}

const [url = "", request, concurrency, seconds, etcd3Dir] = process.argv.slice(2);
const value = "v".repeat(256);
const keys = Array.from({ length: 100 }, (_, at) => `bench/key-${at}`);

/** Both libraries have their default options, and convert keys and values from and to strings. */
async function open(): Promise<Library> {
  if (etcd3Dir === undefined) {
    const client = await connect(url);
    const { kv } = client;
    return {
      get: async (key) => (await kv.get(key))?.value,
      put: (key, text) => kv.put(key, text),
      close: () => client.close(),
    };
  }
  const { Etcd3 } = createRequire(join(etcd3Dir, "index.js"))("etcd3");
  const client = new Etcd3({ hosts: url });
  return {
    get: (key) => client.get(key).string(),
    put: (key, text) => client.put(key).value(text).exec(),
    close: () => client.close(),
  };
}

async function load(library: Library, durationMs: number): Promise<LoadResult> {
  const [startedMs, cpuBefore] = [performance.now(), process.cpuUsage()];
  let started = 0;
  const work = async (): Promise<void> => {
    while (performance.now() - startedMs < durationMs) {
      const key = keys[started++ % keys.length]!;
      if (request === "put") await library.put(key, value);
      else if ((await library.get(key)) !== value) throw new Error(`${key} has a wrong value`);
    }
  };
  await Promise.all(Array.from({ length: Number(concurrency) }, work));
  const { user, system } = process.cpuUsage(cpuBefore);
  return {
    perSecond: (1000 * started) / (performance.now() - startedMs),
    cpuMicros: (user + system) / started,
  };
}

const library = await open();
await Promise.all(keys.map((key) => library.put(key, value)));
// The first run warms up the JIT compiler.
await load(library, 1000 * Number(seconds));
console.log(JSON.stringify(await load(library, 1000 * Number(seconds))));
library.close();
