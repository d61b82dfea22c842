/** The reads and options of gRPC that the application workloads do not use. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http2";
import { connect, type EtcdClient } from "../../src/client/entry/client.ts";
import * as methods from "../../src/client/methods/kv.ts";
import { eventually } from "../../src/lib/testing/eventually.ts";
import { encodeUtf8 } from "../../src/lib/utf8.ts";
import { freePort } from "../../test/framework/ports.ts";
import { ServerProcess } from "../../test/framework/server-process.ts";
import { threadCpuMs } from "../context.ts";
import { type Line, type Measure, newPath, putAll, type Site, serverCpuMs } from "./site.ts";

const textKeys = { key: encodeUtf8("/text/"), range_end: encodeUtf8("/text0") };
const byRevision = { sort_order: 2, sort_target: 3 };
const watchers = 50;
const tracedPuts = 2000;

type Work = (client: EtcdClient, site: Site) => Promise<void>;

/** Counts the server's CPU time. */
function served(work: Work): Measure {
  return async (site) => {
    await using client = await connect({ endpoints: [site.server.url], timeoutMs: 600_000 });
    return await serverCpuMs(site, () => work(client, site));
  };
}

/** The text values have the revisions from 2 on, one each. */
function listed(optionsOf: (site: Site) => object, share = 1): Work {
  return async ({ raw }, site) => {
    const { kvs } = await raw.unary(methods.range, { ...textKeys, ...optionsOf(site) });
    assert.equal(kvs.length, Math.ceil(share * site.keys));
  };
}

const lastPercent = ({ keys }: Site) => ({ min_mod_revision: BigInt(2 + keys - Math.ceil(keys / 100)) });

const streamed: Work = async ({ raw }, { keys }) => {
  const stream = await raw.serverStream(methods.rangeStream, textKeys);
  let count = 0;
  for (let chunk = await stream.next(); chunk !== undefined; chunk = await stream.next())
    count += chunk.range_response.kvs.length;
  assert.equal(count, keys);
};

/** The versions of `/few` are the last of the store. */
const resumed: Work = async (client) => {
  const firstEvent = async () => {
    await using watcher = await client.watch("/few", { startRevision: 1 });
    const { done } = await watcher[Symbol.asyncIterator]().next();
    assert.ok(!done);
  };
  await Promise.all(Array.from({ length: watchers }, firstEvent));
};

/** Counts the gateway's CPU time. */
const listThroughGateway: Measure = async (site) => {
  const { subject, server } = site;
  const clientPort = await freePort();
  const baseFlags = [
    "gateway",
    "start",
    `--endpoints=127.0.0.1:${server.clientPort}`,
    `--listen-addr=127.0.0.1:${clientPort}`,
  ];
  const gateway = await ServerProcess.ready({
    binary: subject.binary,
    dir: newPath(site),
    clientPort,
    baseFlags,
  });
  try {
    return await served(listed(() => ({})))({ ...site, server: gateway }, []);
  } finally {
    await gateway.kill();
  }
};

/** Starts an OTLP collector that accepts everything, and counts the bytes. */
async function startCollector() {
  const collector = { bytes: 0, server: createServer() };
  collector.server.on("stream", (stream) => {
    stream.on("error", () => {});
    stream.on("data", (chunk) => {
      collector.bytes += chunk.length;
    });
    stream.on("end", () => {
      stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
      stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
      stream.end(new Uint8Array(5));
    });
  });
  collector.server.on("sessionError", () => {});
  await once(collector.server.listen(0, "127.0.0.1"), "listening");
  return collector;
}

/** Every put is sampled. A span has more bytes than this, so the wait ends only when most were exported. */
const spanBytesMin = 100;

const tracedPut: Measure = async (site) => {
  const collector = await startCollector();
  const flags = [
    "--unsafe-no-fsync",
    "--enable-distributed-tracing",
    "--distributed-tracing-sampling-rate=1000000",
    `--distributed-tracing-address=127.0.0.1:${collector.server.address().port}`,
  ];
  const server = await ServerProcess.ready({ binary: site.subject.binary, dir: newPath(site), flags });
  try {
    const beforeMs = threadCpuMs(server);
    await putAll(server, tracedPuts, (at) => [`/traced/${at}`, "v".repeat(site.valueBytes)]);
    await eventually("the spans arrive", () => collector.bytes > tracedPuts * spanBytesMin, {
      timeoutMs: 60_000,
    });
    return threadCpuMs(server) - beforeMs;
  } finally {
    await server.kill();
    collector.server.close();
  }
};

export const grpcLines: Readonly<Record<string, Line>> = {
  RangeStream: { measure: served(streamed) },
  "list by revision": { measure: served(listed(() => byRevision)) },
  "list with a revision filter": { measure: served(listed(lastPercent, 0.01)) },
  "resumed watchers of one key": { measure: served(resumed) },
  "list through the gateway": { measure: listThroughGateway },
  "traced puts": { measure: tracedPut, isFixed: true },
};
