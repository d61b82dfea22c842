/**
 * One process of expiring-keys.ts: `expiring-keys-worker.ts SUBJECT ADDRESS NAME`. Node runs it in a project
 * that has the packages and the recipes. It prints one line of JSON when it is ready, and one for each
 * `Command` on its standard input.
 */
import process from "node:process";
import { createInterface } from "node:readline";

export type Request = "put" | "expire" | "readSession" | "limit";

export type Command =
  /** Writes the keys from 0 to `count`. Every `dueEvery`th is a session that is due for its extension. */
  | { readonly kind: "seed"; readonly count: number; readonly dueEvery: number }
  /** Makes one request after the other, one for each key. */
  | { readonly kind: "run"; readonly request: Request; readonly count: number }
  /** Repeats that until `stop`. */
  | { readonly kind: "repeat"; readonly request: Request }
  | { readonly kind: "stop" }
  | { readonly kind: "cpu" };

export interface Reply {
  /** The CPU time of the process so far. */
  readonly cpuMs: number;
  readonly latenciesMs: readonly number[];
}

/** Each resolves with whether the response was right. */
type Store = Record<Request, (key: string) => Promise<boolean>> & {
  seed(key: string, isDue: boolean): Promise<unknown>;
};

interface Valkey {
  call(...words: (string | number)[]): Promise<unknown>;
}

const [subject = "", address = "", name = ""] = process.argv.slice(2);
const ttlSeconds = 1800;
const session = { user: "ada", preferences: "p".repeat(200) };
/** A session as the recipe stores it. All subjects get the same value. */
const textOf = (isDue = false) => JSON.stringify({ data: session, extendedAtMs: isDue ? 0 : Date.now() });
const isSession = (text: unknown) => JSON.parse(`${text}`).data.user === session.user;
/** Each process has a counter, which its first request exhausts. The window outlasts any run. */
const limit = { requests: 1, windowSeconds: 10 * 365 * 86_400 };
const counter = `limits/${name}`;

const load = (specifier: string) => import(specifier);

const stores: Readonly<Record<string, () => Promise<Store>>> = {
  async etclite() {
    const library: typeof import("../src/embed/index.ts") = await load("etclite");
    const { kv } = (await library.Etcd.start({ dataDir: address })).client;
    const seed = (key: string, isDue: boolean) => kv.put(key, textOf(isDue), { ttlSeconds });
    const { Sessions } = await load("./sessions.ts");
    const { isAllowed } = await load("./rate-limiter.ts");
    const sessions = new Sessions(kv, ttlSeconds);
    return {
      seed,
      put: async (key) => (await seed(key, false)) > 0,
      expire: (key) => kv.expire(key, ttlSeconds),
      readSession: async (key) => (await sessions.read(key))?.user === session.user,
      limit: async () => !(await isAllowed(kv, counter, limit)),
    };
  },

  /** Each request is one command. */
  async Valkey() {
    const { default: Client } = await load("iovalkey");
    const valkey: Valkey = new Client(Number(address), "127.0.0.1");
    const seed = (key: string) => valkey.call("SET", key, textOf(), "EX", ttlSeconds);
    return {
      seed,
      put: async (key) => (await seed(key)) === "OK",
      expire: async (key) => (await valkey.call("EXPIRE", key, ttlSeconds)) === 1,
      readSession: async (key) => isSession(await valkey.call("GETEX", key, "EX", ttlSeconds)),
      limit: async () => Number(await valkey.call("INCR", counter)) > limit.requests,
    };
  },
};

const store = await stores[subject]!();
await store.limit("");

const keyOf = (at: number) => `sessions/${name}/${at}`;
let keyCount = 0;

/** Resolves with the duration of each request, in milliseconds. */
async function run(request: Request, mayContinue: (at: number) => boolean): Promise<number[]> {
  const latenciesMs: number[] = [];
  for (let at = 0; mayContinue(at); at++) {
    const key = keyOf(at % keyCount);
    const startMs = performance.now();
    const isRight = await store[request](key);
    if (!isRight) throw new Error(`${subject} has a wrong response to ${request} of ${key}`);
    latenciesMs.push(performance.now() - startMs);
  }
  return latenciesMs;
}

let isRepeating = false;
let repeated: Promise<number[]> | undefined;

async function perform(command: Command): Promise<number[] | undefined> {
  switch (command.kind) {
    case "seed": {
      const isDue = (at: number) => (at + 1) % command.dueEvery === 0;
      keyCount = command.count;
      await Promise.all(Array.from({ length: keyCount }, (_, at) => store.seed(keyOf(at), isDue(at))));
      return undefined;
    }
    case "run":
      return run(command.request, (at) => at < command.count);
    case "repeat":
      isRepeating = true;
      repeated = run(command.request, () => isRepeating);
      return undefined;
    case "stop":
      isRepeating = false;
      return repeated;
    case "cpu":
      return undefined;
  }
}

function reply(latenciesMs: readonly number[] = []): void {
  const { user, system } = process.cpuUsage();
  console.log(JSON.stringify({ cpuMs: (user + system) / 1000, latenciesMs } satisfies Reply));
}

reply();
for await (const line of createInterface({ input: process.stdin })) reply(await perform(JSON.parse(line)));
