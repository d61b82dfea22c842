/**
 * Measures watch fan-out and event latency with etcd's benchmark tool, and the memory used by idle watches.
 */
import { create, toBinary } from "@bufbuild/protobuf";
import { WatchRequestSchema } from "../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { grpcMessage, RawClient } from "../src/transport/testing/raw-client.ts";
import { mustExec } from "../test/framework/exec.ts";
import { httpGet } from "../test/framework/http.ts";
import type { ServerProcess } from "../test/framework/server-process.ts";
import { tool } from "../test/framework/tools.ts";
import { type Context, mebibytes, orderForRound, sleep, withServer } from "./context.ts";
import type { Metric } from "./results.ts";

/** All watches on these streams observe the same key. */
const streams = 10;
const watchesPerStream = 100;
const concurrentPuts = 400;
const puts = 3_000;
/** Warms up the server's event delivery path. */
const warmupPuts = 1_000;

const latencyPuts = 2_000;
const latencyRate = 500;

/** Each watch has its own key. */
const idleWatches = 10_000;
const idleConnections = 10;
/** Time for the server to release temporary memory. */
const quiesceMs = 10_000;

export async function watches(context: Context): Promise<void> {
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of orderForRound(context, round)) {
      const add = (metric: Metric, value: number) => context.results.add(metric, subject.name, value);
      await withServer(context, subject, async (server) => {
        await events(server, warmupPuts);
        const { perSecond, cpuUs } = await events(server, Math.ceil(puts * context.scale));
        const title = `events to ${streams} x ${watchesPerStream} watches on one key`;
        add({ title, unit: "1/s", goal: { ratioMin: 1.5 } }, perSecond);
        const time = { title: `${title}, server CPU per event`, unit: "us", digits: 2 };
        add({ ...time, goal: { ratioMax: 0.5 } }, cpuUs);
        const { putMs, eventMs } = await latency(server, Math.ceil(latencyPuts * context.scale));
        const ms = { unit: "ms", digits: 2 };
        add({ title: "put latency with 100 watches on the key, mean", ...ms }, putMs);
        add({ title: "put response to event, mean", ...ms, goal: { ratioMax: 1 } }, eventMs);
      });
      await withServer(context, subject, async (server) => {
        const title = `memory of ${idleWatches.toLocaleString("en")} watches`;
        add({ title, unit: "MiB", digits: 1, goal: { ratioMax: 1 } }, mebibytes(await idle(server)));
      });
    }
  }
}

/** Returns once every watch has received the event for every put. */
async function events(server: ServerProcess, count: number) {
  const before = server.cpuSeconds();
  const output = await benchmark(server, [
    ...["--conns", streams, "--clients", concurrentPuts, "watch"],
    ...["--streams", streams, "--watch-per-stream", watchesPerStream, "--put-total", count],
  ]);
  const seconds = server.cpuSeconds() - before;
  const received = output.split("Watch events received summary")[1] ?? "";
  return {
    perSecond: numberIn(received, /Requests\/sec:\s+(\S+)/),
    cpuUs: (seconds * 1e6) / (count * streams * watchesPerStream),
  };
}

/** An event that arrives before its put's response counts as 0 ms. */
async function latency(server: ServerProcess, count: number) {
  const output = await benchmark(server, [
    ...["--precise", "watch-latency", "--put-rate", latencyRate, "--put-total", count],
  ]);
  const [put = "", event = ""] = output.split("Watch events summary");
  const meanMs = (text: string) => 1000 * numberIn(text, /Average:\s+(\S+) secs/);
  return { putMs: meanMs(put), eventMs: meanMs(event) };
}

async function benchmark(server: ServerProcess, args: readonly (string | number)[]): Promise<string> {
  const endpoint = ["--endpoints", `127.0.0.1:${server.clientPort}`];
  const binary = await tool("etcd-benchmark");
  const { stdout } = await mustExec(binary, [...endpoint, ...args].map(String), { timeoutMs: 600_000 });
  return stdout;
}

function numberIn(text: string, pattern: RegExp): number {
  const [, number] = pattern.exec(text) ?? [];
  if (number === undefined) throw new Error(`cannot parse etcd benchmark output:\n${text}`);
  return Number(number);
}

/**
 * Returns the server's memory growth in bytes for the idle watches, measured after a warm-up with a smaller
 * number of watches.
 */
async function idle(server: ServerProcess): Promise<number> {
  for (const client of await open(server, idleConnections * watchesPerStream)) client.destroy();
  await sleep(quiesceMs);
  const before = server.anonymousBytes();
  const clients = await open(server, idleWatches);
  await sleep(quiesceMs);
  const bytes = server.anonymousBytes() - before;
  if (clients.some(({ isClosed }) => isClosed))
    throw new Error("the server closed a connection with watches");
  for (const client of clients) client.destroy();
  return bytes;
}

/** Creates `count` watches on a few connections and waits until the server has registered all of them. */
async function open(server: ServerProcess, count: number): Promise<RawClient[]> {
  const clients: RawClient[] = [];
  for (let index = 0; index < count; index++) {
    const indexInConnection = index % (count / idleConnections);
    if (indexInConnection === 0) {
      const client = await RawClient.open(server.clientPort);
      client.windowUpdate(0, 1 << 24);
      clients.push(client);
    }
    const client = clients.at(-1)!;
    const streamId = 1 + 2 * Math.floor(indexInConnection / watchesPerStream);
    if (indexInConnection % watchesPerStream === 0) client.call(streamId, "/etcdserverpb.Watch/Watch");
    const key = Buffer.from(`/registry/pods/default/pod-${index}`);
    const request = create(WatchRequestSchema, { requestUnion: { case: "createRequest", value: { key } } });
    client.data(streamId, grpcMessage(toBinary(WatchRequestSchema, request)), false);
  }
  while ((await watchers(server)) < count) await sleep(100);
  return clients;
}

async function watchers({ clientPort }: ServerProcess): Promise<number> {
  const { body } = await httpGet(clientPort, "/metrics");
  return numberIn(body, /^etcd_debugging_mvcc_watcher_total (\S+)/m);
}
