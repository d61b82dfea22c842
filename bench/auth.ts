/**
 * Measures the overhead of authentication, and how a flood of Authenticate calls with wrong passwords affects
 * other clients.
 */
import { mustExec } from "../test/support/exec.ts";
import { postJson } from "../test/support/http.ts";
import type { ServerProcess } from "../test/support/server-process.ts";
import { buildGoBinary } from "../test/support/tools.ts";
import { type Context, mebibytes, orderForRound, type Subject, sleep, withServer } from "./context.ts";
import type { Percentiles } from "./million.ts";
import { requestsPerSecond } from "./throughput.ts";

const load = { connections: 10, streams: 100 };
const requests = { puts: 60_000, ranges: 100_000 };
/** A realistic number of permissions for a user of a shared cluster. */
const permissions = 10;
const floodSeconds = 8;

interface LoginsResult {
  readonly alone: Percentiles;
  readonly during: Percentiles;
  readonly wrong: number;
  readonly turnedAway: number;
  readonly right: Percentiles;
}

export async function auth(context: Context): Promise<void> {
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of orderForRound(context, round)) {
      await withServer(context, subject, async (server, dir) => {
        await measureOverhead(context, subject, server, dir);
        await flood(context, subject, server);
      });
    }
  }
}

/** Sends the same requests to one server, first with authentication disabled and then with a user's token. */
async function measureOverhead(
  context: Context,
  subject: Subject,
  server: ServerProcess,
  dir: string,
): Promise<void> {
  const rates = async (token?: string) => {
    const rate = async (kind: "puts" | "ranges") => {
      const count = Math.max(1_000, Math.round(requests[kind] * context.scale));
      return requestsPerSecond[kind](server, dir, count, load, { token });
    };
    return { puts: await rate("puts"), ranges: await rate("ranges") };
  };
  await rates();
  const withoutAuth = await rates();
  const token = await enableAuth(server);
  const withAuth = await rates(token);
  for (const kind of ["puts", "ranges"] as const) {
    const add = (title: string, unit: string, value: number, digits = 0) =>
      context.results.add({ title, unit, digits }, subject.name, value);
    add(`${kind} with auth, 10 x 100`, "1/s", withAuth[kind]);
    add(`${kind}, with auth relative to without`, "times", withAuth[kind] / withoutAuth[kind], 2);
  }
}

const base64 = (text: string) => Buffer.from(text).toString("base64");

/**
 * Creates root and a regular user with a role each, enables authentication, and returns the regular user's
 * token.
 */
async function enableAuth({ clientPort }: ServerProcess): Promise<string> {
  const post = (path: string, body: unknown) => postJson<{ token: string }>(clientPort, path, body);
  for (const name of ["root", "user"]) {
    await post("/v3/auth/user/add", { name, password: `${name} password` });
    await post("/v3/auth/role/add", { name });
    await post("/v3/auth/user/grant", { user: name, role: name });
  }
  const prefixes = [
    "bench",
    "none",
    "paced",
    ...Array.from({ length: permissions - 3 }, (_, n) => `other${n}`),
  ];
  for (const prefix of prefixes) {
    const perm = { permType: "READWRITE", key: base64(prefix), range_end: base64(`${prefix}~`) };
    await post("/v3/auth/role/grant", { name: "user", perm });
  }
  await post("/v3/auth/enable", {});
  return (await post("/v3/auth/authenticate", { name: "user", password: "user password" })).token;
}

async function flood(context: Context, subject: Subject, server: ServerProcess): Promise<void> {
  const credentials = { name: "user", password: "user password" };
  const { token } = await postJson<{ token: string }>(
    server.clientPort,
    "/v3/auth/authenticate",
    credentials,
  );
  await sleep(1_000);
  const before = server.residentBytes();
  const { stdout } = await mustExec(
    await buildGoBinary("bench/load"),
    [
      ["logins", "-endpoint", `127.0.0.1:${server.clientPort}`, "-token", token, "-victim", "root"],
      ["-user", credentials.name, "-password", credentials.password, "-during", `${floodSeconds}s`],
    ].flat(),
    { timeoutMs: 120_000 },
  );
  const result = JSON.parse(stdout) as LoginsResult;
  const add = (title: string, unit: string, value: number, digits = 1) =>
    context.results.add({ title, unit, digits }, subject.name, value);
  add("paced put latency, p99", "ms", result.alone.p99Ms);
  add("paced put latency during auth flood (1,000 clients), p99", "ms", result.during.p99Ms);
  add(
    "paced put p99 during auth flood, relative to baseline",
    "times",
    result.during.p99Ms / result.alone.p99Ms,
  );
  add("valid Authenticate latency during auth flood, median", "ms", result.right.p50Ms);
  add("wrong passwords checked", "1/s", result.wrong / floodSeconds);
  add("memory growth during auth flood", "MiB", mebibytes(server.residentBytes() - before), 0);
}
