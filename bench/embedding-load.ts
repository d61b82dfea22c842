/**
 * One measurement of embedding.ts, in a new process: `embedding-load.mjs STORE DIR SECONDS`. Prints an
 * `EmbeddingResult` as JSON.
 */
import { join } from "node:path";
import process from "node:process";
import { setImmediate as nextIteration } from "node:timers/promises";

export interface EmbeddingResult {
  /** From before the import until the first get has returned. */
  readonly startMs: number;
  readonly getsPerSecond: number;
  readonly putsPerSecond: number;
  /** With 32 callers. */
  readonly concurrentPutsPerSecond: number;
  /** The resident set after the light load. */
  readonly memoryMiB: number;
  /** The longest time between two ticks of a 1 ms timer, at 30 gets and 30 puts per second. */
  readonly lightPauseMs: number;
  /** The same during the other phases. */
  readonly fullPauseMs: number;
}

interface Store {
  get(key: string): unknown;
  put(key: string, value: string): unknown;
  close(): unknown;
}

interface DenoKv {
  get(key: string[]): Promise<unknown>;
  set(key: string[], value: string): Promise<unknown>;
  close(): void;
}
declare const Deno: { openKv(path: string): Promise<DenoKv> };

const [kind = "", dir = "", seconds = ""] = process.argv.slice(2);
const keyCount = 1_000;
const value = "v".repeat(256);

/** Each store syncs a write to disk before it acknowledges it. */
const stores: Readonly<Record<string, () => Promise<Store>>> = {
  async etclite() {
    const library: typeof import("../src/embed/index.ts") = await import(process.env["ETCLITE_LIBRARY"]!);
    const etcd = await library.Etcd.start({ dataDir: join(dir, "data") });
    const { kv } = etcd.client;
    return { get: (key) => kv.get(key), put: (key, text) => kv.put(key, text), close: () => etcd.close() };
  },

  async "Deno KV"() {
    const kv = await Deno.openKv(join(dir, "kv.db"));
    return { get: (key) => kv.get([key]), put: (key, text) => kv.set([key], text), close: () => kv.close() };
  },

  async SQLite() {
    const { DatabaseSync } = process.getBuiltinModule("node:sqlite");
    const database = new DatabaseSync(join(dir, "plain.db"));
    database.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL");
    database.exec("CREATE TABLE IF NOT EXISTS kv (key TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID");
    const select = database.prepare("SELECT value FROM kv WHERE key = ?");
    const insert = database.prepare("INSERT OR REPLACE INTO kv VALUES (?, ?)");
    return {
      get: (key) => select.get(key),
      put: (key, text) => insert.run(key, text),
      close: () => database.close(),
    };
  },
};

/** Resolves with the longest pause of the event loop during `work`, in milliseconds. */
async function longestPause(work: () => Promise<void>): Promise<number> {
  let lastMs = performance.now();
  let longestMs = 0;
  const timer = setInterval(() => {
    longestMs = Math.max(longestMs, performance.now() - lastMs);
    lastMs = performance.now();
  }, 1);
  await work();
  clearInterval(timer);
  return longestMs;
}

/**
 * Resolves with the calls per second. A caller yields once per millisecond, because a synchronous store never
 * would.
 */
async function rateOf(callers: number, call: (key: string) => unknown): Promise<number> {
  const fromMs = performance.now();
  let calls = 0;
  let yieldedMs = fromMs;
  const caller = async () => {
    while (performance.now() - fromMs < Number(seconds) * 1_000) {
      await call(`key${calls++ % keyCount}`);
      if (performance.now() - yieldedMs < 1) continue;
      await nextIteration();
      yieldedMs = performance.now();
    }
  };
  await Promise.all(Array.from({ length: callers }, caller));
  return (calls * 1_000) / (performance.now() - fromMs);
}

const startedMs = performance.now();
const store = await stores[kind]!();
await store.get("key0");
const startMs = performance.now() - startedMs;

// SQLite skips the write of a value that has not changed.
let version = 0;
const put = (key: string) => store.put(key, `${version++}`.padEnd(value.length, value));
for (let at = 0; at < keyCount; at++) await put(`key${at}`);

const lightPauseMs = await longestPause(async () => {
  for (let at = 0; at < Number(seconds) * 30; at++) {
    const interval = new Promise((resolve) => setTimeout(resolve, 1_000 / 30));
    await Promise.all([put(`key${at}`), store.get(`key${at + 1}`), interval]);
  }
});
const memoryMiB = process.memoryUsage().rss / 2 ** 20;

const rates = { getsPerSecond: 0, putsPerSecond: 0, concurrentPutsPerSecond: 0 };
const fullPauseMs = await longestPause(async () => {
  rates.getsPerSecond = await rateOf(1, (key) => store.get(key));
  rates.putsPerSecond = await rateOf(1, put);
  rates.concurrentPutsPerSecond = await rateOf(32, put);
});
await store.close();

const result: EmbeddingResult = { startMs, ...rates, memoryMiB, lightPauseMs, fullPauseMs };
console.log(JSON.stringify(result));
