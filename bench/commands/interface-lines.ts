/** A line for each interface besides the command line and gRPC, which the other workloads cover. */
import assert from "node:assert/strict";
import { encode } from "../../src/codec/messages.ts";
import { encodeUtf8 } from "../../src/lib/utf8.ts";
import { cpuMsOf, jsonPrefix, type Line, type Measure, post, type Site, serverCpuMs } from "./site.ts";

const calls = 1000;

type Call = (site: Site) => Promise<unknown>;

/** Counts the server's CPU time. */
function served(call: Call, times = 1): Measure {
  return (site) =>
    serverCpuMs(site, async () => {
      for (let done = 0; done < times; done++) await call(site);
    });
}

const ranges = {
  get: { json: { key: btoa("/few") }, protobuf: { key: encodeUtf8("/few") } },
  list: {
    json: jsonPrefix("/text/"),
    protobuf: { key: encodeUtf8("/text/"), range_end: encodeUtf8("/text0") },
  },
};
type Range = (typeof ranges)[keyof typeof ranges];

const json =
  (range: Range): Call =>
  (site) =>
    post(site, "kv/range", range.json);

function binary(contentType: string, body: Uint8Array<ArrayBuffer>): Call {
  return async ({ server }) => {
    const request = { method: "POST", headers: { "content-type": contentType }, body };
    const response = await fetch(`${server.url}/etcdserverpb.KV/Range`, request);
    assert.equal(response.status, 200);
    assert.ok((await response.arrayBuffer()).byteLength > 256, "the response has no value");
  };
}

const connect = (range: Range): Call =>
  binary("application/proto", new Uint8Array(encode("RangeRequest", range.protobuf)));

function grpcWeb(range: Range): Call {
  const message = encode("RangeRequest", range.protobuf);
  return binary("application/grpc-web+proto", Uint8Array.of(0, 0, 0, 0, message.length, ...message));
}

/** Receives the history of the text values. */
const webSocketWatch: Call = ({ server, keys }) => {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const socket = new WebSocket(`${server.url.replace("http", "ws")}/v3/watch`);
  let events = 0;
  socket.onopen = () =>
    socket.send(JSON.stringify({ create_request: { ...ranges.list.json, start_revision: 1 } }));
  socket.onclose = () => reject(new Error("the watch has ended early"));
  socket.onmessage = ({ data }) => {
    events += JSON.parse(data).result.events?.length ?? 0;
    if (events >= keys) resolve();
  };
  return promise.finally(() => socket.close());
};

/** etcd has neither gRPC-web nor Connect, so their peer is its JSON gateway. */
export const serverLines: Readonly<Record<string, Line>> = {
  "JSON, gets": { measure: served(json(ranges.get), calls), isFixed: true },
  "JSON, list": { measure: served(json(ranges.list)) },
  "gRPC-web, gets": {
    measure: served(grpcWeb(ranges.get), calls),
    peer: served(json(ranges.get), calls),
    isFixed: true,
  },
  "gRPC-web, list": { measure: served(grpcWeb(ranges.list)), peer: served(json(ranges.list)) },
  "Connect, gets": {
    measure: served(connect(ranges.get), calls),
    peer: served(json(ranges.get), calls),
    isFixed: true,
  },
  "Connect, list": { measure: served(connect(ranges.list)), peer: served(json(ranges.list)) },
  "WebSocket, watch": { measure: served(webSocketWatch) },
};

const ourClient = 'const client = await (await import("etclite/client")).connect({ endpoints: [url] });';
export const peerClient = `const grpcOptions = { "grpc.max_receive_message_length": -1 };
const client = new (await import("etcd3")).Etcd3({ hosts: url, grpcOptions });`;

/** Runs a script on Node, in the project that `executable` names, and counts that process. */
function inNode(connects: string, statement: string, times: number): Measure {
  return ({ server }, [project]) => {
    const loop = `for (let done = 0; done < ${times}; done++) await ${statement};`;
    const script = `const url = "${server.url}";\n${connects}\n${loop}\nawait client.close();`;
    return cpuMsOf(["node", "--input-type=module"], script, project);
  };
}

function clientLine(measure: string, peer: string, times: number): Line {
  return { measure: inNode(ourClient, measure, times), peer: inNode(peerClient, peer, times) };
}

/** Pages of the size that `scan` reads. */
const peerScan = `(async () => {
  const all = [];
  for (let key = Buffer.from("/text/"), more = true; more; ) {
    const page = await client.kv.range({ key, range_end: Buffer.from("/text0"), limit: 1000 });
    for (const kv of page.kvs) all.push([kv.key.toString(), kv.value.toString()]);
    key = Buffer.concat([page.kvs.at(-1).key, Buffer.of(0)]);
    more = page.more;
  }
})()`;
const peerView = `client.getAll().prefix("/text/").strings()
  .then(() => client.watch().prefix("/text/").create())
  .then((watcher) => watcher.cancel())`;

export const clientLines: Readonly<Record<string, Line>> = {
  gets: { ...clientLine('client.kv.get("/few")', 'client.get("/few")', calls), isFixed: true },
  puts: {
    ...clientLine('client.kv.put("/written", "value")', 'client.put("/written").value("value")', calls),
    isFixed: true,
  },
  list: clientLine('client.kv.list("/text/")', 'client.getAll().prefix("/text/").strings()', 1),
  scan: clientLine('Array.fromAsync(client.kv.scan("/text/"))', peerScan, 1),
  view: clientLine('client.view("/text/").then((view) => view.list())', peerView, 1),
};
