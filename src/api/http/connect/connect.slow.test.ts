import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { create, type DescMethodServerStreaming } from "@bufbuild/protobuf";
import { Code, ConnectError, cors, createClient, type Transport } from "@connectrpc/connect";
import { createConnectTransport, createGrpcWebTransport } from "@connectrpc/connect-web";
import {
  Cluster,
  KV,
  Maintenance,
  Watch,
  WatchCreateRequestSchema,
  WatchRequestSchema,
} from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import { Health } from "../../../codec/gen/grpc/health/v1/health_pb.ts";
import type { GrpcCall, GrpcHandler } from "../../../transport/grpc.ts";
import { abortClosingFetch } from "../testing/abort-closing-fetch.ts";
import { maxReceiveBytes, startTestApp, type TestApp } from "../testing/test-app.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const text = (value: Uint8Array | undefined): string => new TextDecoder().decode(value);

/** Watch as a browser calls it: one request and a stream of responses. */
const watchFromBrowser = {
  ...Watch.method.watch,
  methodKind: "server_streaming",
} as unknown as DescMethodServerStreaming<typeof WatchRequestSchema, typeof Watch.method.watch.output>;

let app: TestApp;
const open = new Set<GrpcCall>();
before(async () => {
  app = await startTestApp({
    wrapRoutes: (routes) => {
      const watch = routes.get("/etcdserverpb.Watch/Watch")!;
      if (watch.kind !== "stream") throw new Error("expected Watch to be a streaming handler");
      const counted = {
        kind: "stream" as const,
        open: (call: GrpcCall) => {
          open.add(call);
          call.onCancel(() => open.delete(call));
          return watch.open(call);
        },
      };
      const silent = { kind: "single" as const, onRequest() {} };
      const changed = new Map<string, GrpcHandler>([
        ...routes,
        ["/etcdserverpb.Watch/Watch", counted],
        ["/etcdserverpb.Maintenance/Hash", silent],
      ]);
      changed.delete("/etcdserverpb.Cluster/MemberList");
      return changed;
    },
  });
});
after(() => app?.stop());

type TransportFactory = (options?: { readonly fetch?: typeof fetch }) => Transport;
const transports: Record<string, TransportFactory> = {
  "gRPC-web": (options) => createGrpcWebTransport({ baseUrl: app.url, ...options }),
  "gRPC-web, JSON": (options) =>
    createGrpcWebTransport({ baseUrl: app.url, useBinaryFormat: false, ...options }),
  "Connect, binary": (options) =>
    createConnectTransport({ baseUrl: app.url, useBinaryFormat: true, ...options }),
  "Connect, JSON": (options) => createConnectTransport({ baseUrl: app.url, ...options }),
};

for (const [name, transport] of Object.entries(transports)) {
  describe(name, () => {
    it("puts and gets", async () => {
      const kv = createClient(KV, transport());
      const put = await kv.put({ key: bytes(`${name}/k`), value: bytes("v") });
      const range = await kv.range({ key: bytes(`${name}/k`) });
      assert.equal(text(range.kvs[0]?.value), "v");
      assert.equal(range.kvs[0]?.modRevision, put.header?.revision);
    });

    it("reports etcd's errors", async () => {
      await assert.rejects(createClient(KV, transport()).put({}), (error: unknown) => {
        assert.ok(error instanceof ConnectError);
        assert.equal(error.code, Code.InvalidArgument);
        assert.equal(error.rawMessage, "etcdserver: key is not provided");
        return true;
      });
    });

    it("fails a call at its deadline, and rejects an unimplemented method", async () => {
      const hasCode = (code: Code) => (error: unknown) => ConnectError.from(error).code === code;
      const hash = createClient(Maintenance, transport()).hash({}, { timeoutMs: 20 });
      await assert.rejects(hash, hasCode(Code.DeadlineExceeded));
      const list = createClient(Cluster, transport()).memberList({});
      await assert.rejects(list, hasCode(Code.Unimplemented));
    });

    it("streams watch events, and cancels the watch when the client disconnects", async () => {
      const kv = createClient(KV, transport());
      const key = bytes(`${name}/w`);
      const controller = new AbortController();
      const createRequest = create(WatchCreateRequestSchema, { key });
      const request = create(WatchRequestSchema, {
        requestUnion: { case: "createRequest", value: createRequest },
      });
      const stream = await transport({ fetch: abortClosingFetch }).stream(
        watchFromBrowser,
        controller.signal,
        undefined,
        undefined,
        (async function* () {
          yield request;
        })(),
      );
      assert.equal(stream.header.get("x-accel-buffering"), "no");
      assert.equal(stream.header.get("cache-control"), "no-transform");
      const responses = stream.message[Symbol.asyncIterator]();
      assert.equal((await responses.next()).value?.created, true);
      for (const value of ["1", "2"]) {
        await kv.put({ key, value: bytes(value) });
        const response = await responses.next();
        assert.equal(text(response.value?.events[0]?.kv?.value), value);
      }
      assert.equal(open.size, 1);
      const [call] = open;
      const cancelled = new Promise<void>((resolve) => call!.onCancel(resolve));
      controller.abort();
      await assert.rejects(responses.next());
      await cancelled;
      assert.equal(open.size, 0);
    });

    it("streams a range", async () => {
      const kv = createClient(KV, transport());
      for (const i of ["1", "2"]) await kv.put({ key: bytes(`${name}/range/${i}`), value: bytes(i) });
      const range = { key: bytes(`${name}/range/`), rangeEnd: bytes(`${name}/range0`) };
      const received: string[] = [];
      for await (const { rangeResponse } of kv.rangeStream(range)) {
        received.push(...(rangeResponse?.kvs ?? []).map(({ value }) => text(value)));
      }
      assert.deepEqual(received, ["1", "2"]);
    });

    it("ends a range stream with a non-empty message that carries the revision and count", async () => {
      const kv = createClient(KV, transport());
      const value = new Uint8Array(100_000);
      for (let i = 0; i < 7; i++) await kv.put({ key: bytes(`${name}/pieces/${i}`), value });
      const range = { key: bytes(`${name}/pieces/`), rangeEnd: bytes(`${name}/pieces0`) };
      for (const [limit, rows] of [
        [0n, 7],
        [1n, 1],
        [6n, 6],
      ] as const) {
        const messages = [];
        for await (const { rangeResponse } of kv.rangeStream({ ...range, limit }))
          messages.push(rangeResponse!);
        const last = messages.pop()!;
        assert.ok(last.kvs.length > 0, `limit ${limit}: the last message is empty`);
        assert.ok((last.header?.revision ?? 0n) > 0n);
        assert.deepEqual([last.more, last.count], [rows < 7, 7n]);
        for (const { header, more, count } of messages)
          assert.deepEqual([header, more, count], [undefined, false, 0n]);
        assert.equal(
          messages.length > 0,
          rows > 1,
          `limit ${limit}: ${messages.length} messages before the last`,
        );
        assert.equal(messages.flatMap(({ kvs }) => kvs).length + last.kvs.length, rows);
      }
    });

    it("returns a transaction's response that spans many chunks", async () => {
      const kv = createClient(KV, transport());
      const key = bytes(`${name}/large`);
      const value = Uint8Array.from({ length: 300_000 }, (_, i) => i % 251);
      await kv.put({ key, value });
      const get = { request: { case: "requestRange", value: { key } } } as const;
      const { responses } = await kv.txn({ success: [get, get, get, get] });
      assert.equal(responses.length, 4);
      for (const { response } of responses) {
        assert.ok(response.case === "responseRange");
        assert.equal(Buffer.compare(response.value.kvs[0]!.value, value), 0);
      }
    });

    it("returns a map field", async () => {
      const { statuses } = await createClient(Health, transport()).list({});
      assert.deepEqual(Object.keys(statuses), [""]);
    });

    it("streams a snapshot", async () => {
      let total = 0;
      let last: bigint | undefined;
      for await (const { blob, remainingBytes } of createClient(Maintenance, transport()).snapshot({})) {
        total += blob.length;
        last = remainingBytes;
      }
      assert.equal(last, 0n);
      assert.equal(total % 512, 32);
    });
  });
}

describe("an invalid request", () => {
  const post = (type: string, body: string | number[], headers: Record<string, string> = {}, url = app.url) =>
    fetch(`${url}/etcdserverpb.KV/Put`, {
      method: "POST",
      headers: { "Content-Type": `application/${type}`, ...headers },
      body: typeof body === "string" ? body : Uint8Array.from(body),
    });
  const errorOf = async (response: Response) => {
    const { code, message } = (await response.json()) as { code: string; message: string };
    return `${response.status} ${code}: ${message}`;
  };

  it("gets an HTTP status if it selects no protocol", async () => {
    for (const type of ["xml", "connect+proto", "grpc-web-text+xml"]) {
      const response = await post(type, "");
      await response.arrayBuffer();
      assert.equal(response.status, 415, type);
    }
    const response = await fetch(`${app.url}/etcdserverpb.KV/Put`);
    await response.arrayBuffer();
    assert.equal(response.status, 405);
  });

  it("gets a Connect error for its headers or its JSON", async () => {
    assert.match(await errorOf(await post("json", "{}", { "Content-Encoding": "br" })), /^501 unimplemented/);
    assert.match(
      await errorOf(await post("json", "{}", { "Connect-Timeout-Ms": "1s" })),
      /^400 invalid_argument/,
    );
    for (const json of ["", "1", '{"key":', '{"key":"YQ=="}{}', '{"key":"YQ=="}1', '{"key":1}']) {
      assert.match(await errorOf(await post("json; charset=utf-8", json)), /^400 invalid_argument/, json);
    }
  });

  it("gets a gRPC-web status for its envelopes, and has no effect", async () => {
    const put = [0, 0, 0, 0, 3, 0x0a, 1, 0x21];
    const oversized = Buffer.alloc(5);
    oversized.writeUInt32BE(maxReceiveBytes + 1, 1);
    for (const [body, code] of [
      [[], Code.Unimplemented],
      [[...put, ...put], Code.Unimplemented],
      [[...put, 0], Code.InvalidArgument],
      [put.with(0, 1), Code.InvalidArgument],
      [[...oversized], Code.ResourceExhausted],
    ] as const) {
      assert.match(await (await post("grpc-web", [...body])).text(), new RegExp(`grpc-status: ${code}\r\n`));
    }
    const { count } = await createClient(KV, transports["gRPC-web"]!()).range({ key: bytes("!") });
    assert.equal(count, 0n);
  });
});

describe("CORS", () => {
  it("allows the headers that gRPC-web and Connect need", async () => {
    const preflight = await fetch(`${app.url}/etcdserverpb.KV/Put`, {
      method: "OPTIONS",
      headers: { Origin: "http://page.example", "Access-Control-Request-Method": "POST" },
    });
    assert.equal(preflight.status, 200);
    assert.equal(preflight.headers.get("access-control-allow-origin"), "*");
    const allowed = preflight.headers.get("access-control-allow-headers")!.split(", ");
    assert.equal(new Set(allowed).size, allowed.length);
    for (const name of [...cors.allowedHeaders, "authorization", "token"]) {
      assert.ok(allowed.includes(name.toLowerCase()), name);
    }
    const exposed = preflight.headers.get("access-control-expose-headers");
    assert.equal(exposed, cors.exposedHeaders.join(", "));
  });

  it("allows the headers that a preflight asks for, and otherwise those of etcd", async () => {
    const allowedFor = async (requested: string) => {
      const headers = { origin: "http://page.example", "access-control-request-headers": requested };
      const preflight = await fetch(`${app.url}/v3/kv/range`, { method: "OPTIONS", headers });
      return preflight.headers.get("access-control-allow-headers");
    };
    assert.equal(await allowedFor("Content-Type"), "accept, content-type, authorization");
    assert.match(
      (await allowedFor("grpc-metadata-token,grpc-timeout"))!,
      /, grpc-metadata-token, grpc-timeout$/,
    );
  });

  it("sends etcd's headers on other paths", async () => {
    const response = await fetch(`${app.url}/version`);
    assert.equal(response.headers.get("access-control-allow-headers"), "accept, content-type, authorization");
    assert.equal(response.headers.get("access-control-expose-headers"), null);
  });
});
