import assert from "node:assert/strict";
import { connect } from "node:net";
import { after, before, describe, it } from "node:test";
import type { GrpcCall, GrpcHandler } from "../../../transport/grpc.ts";
import { maxReceiveBytes, startTestApp, type TestApp } from "../testing/test-app.ts";

const base64 = (text: string): string => Buffer.from(text).toString("base64");

let app: TestApp;
/** How much the endless stream has written, and whether it was cancelled. */
const endless = { writtenBytes: 0, cancelled: Promise.withResolvers<void>() };
/** Replaces Snapshot with a stream that continues for as long as the client reads. */
const endlessHandler: GrpcHandler = {
  kind: "single",
  onRequest(call: GrpcCall) {
    // SnapshotResponse with 64 KiB of blob.
    const message = Buffer.concat([Buffer.from([0x1a, 0x80, 0x80, 0x04]), Buffer.alloc(65536, 7)]);
    const produce = () => {
      do endless.writtenBytes += message.length;
      while (!call.cancelled && call.write(message));
    };
    call.onDrain(produce);
    call.onCancel(() => endless.cancelled.resolve());
    produce();
  },
};
before(async () => {
  app = await startTestApp({
    wrapRoutes: (routes) => new Map([...routes, ["/etcdserverpb.Maintenance/Snapshot", endlessHandler]]),
  });
});
after(() => app?.stop());

const post = (path: string, body: unknown, headers: Record<string, string> = {}): Promise<Response> =>
  fetch(app.url + path, {
    method: "POST",
    headers,
    body: typeof body === "string" ? body : JSON.stringify(body),
  });
const request = async (path: string, body: unknown, headers?: Record<string, string>) => {
  const response = await post(path, body, headers);
  return { status: response.status, json: (await response.json()) as Record<string, unknown> };
};

/** Parses the lines of a streaming response. */
async function* linesOf(response: Response): AsyncGenerator<Record<string, unknown>> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of response.body as unknown as AsyncIterable<Uint8Array>) {
    rest += decoder.decode(chunk, { stream: true });
    const lines = rest.split("\n");
    rest = lines.pop()!;
    for (const line of lines) yield JSON.parse(line);
  }
  assert.equal(rest, "");
}

describe("JSON gateway", () => {
  it("sends a large event to many watches, each with its own ID", async () => {
    const [key, value] = [base64("shared"), base64("0123456789".repeat(10_000))];
    const ids = ["1", "1", "2", "1", "2"];
    const watches = await Promise.all(
      ids.map(async (watch_id) => linesOf(await post("/v3/watch", { create_request: { key, watch_id } }))),
    );
    await request("/v3/kv/put", { key, value });
    for (const [at, lines] of watches.entries()) {
      await lines.next();
      const { watch_id, events } = (await lines.next()).value.result;
      assert.deepEqual([watch_id, events[0].kv.value], [ids[at], value]);
      await lines.return(undefined);
    }
  });

  it("puts and gets with either field naming style", async () => {
    const put = await request("/v3/kv/put", { key: base64("a"), value: base64("1") });
    assert.equal(put.status, 200);
    for (const name of ["range_end", "rangeEnd"]) {
      const { json } = await request("/v3/kv/range", { key: base64("a"), [name]: base64("b") });
      const { kvs, count } = json as { kvs: { key: string; mod_revision: string }[]; count: string };
      assert.equal(count, "1");
      assert.equal(kvs[0]!.key, base64("a"));
      assert.match(kvs[0]!.mod_revision, /^\d+$/);
    }
  });

  it("sends a small response with Content-Length and grpc-gateway's headers", async () => {
    const response = await post("/v3/kv/range", { key: base64("a") });
    const text = await response.text();
    assert.equal(response.headers.get("content-type"), "application/json");
    assert.equal(response.headers.get("grpc-metadata-content-type"), "application/grpc");
    assert.equal(response.headers.get("content-length"), String(text.length));
  });

  it("redirects unclean paths and decodes percent escapes", async () => {
    // Use a raw socket, because HTTP clients normalize URLs.
    const request = async (path: string): Promise<{ status: string; location: string | undefined }> => {
      const { hostname, port } = new URL(app.url);
      const socket = connect(Number(port), hostname);
      const body = '{"key":"YQ=="}';
      socket.write(`POST ${path} HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
      const text = String(await new Promise<Buffer>((resolve) => socket.once("data", resolve)));
      socket.destroy();
      return { status: text.slice(9, 12), location: /^location: (.*)\r$/im.exec(text)?.[1] };
    };
    for (const path of ["//v3/kv/range?a=b", "/v3//kv/range?a=b"]) {
      assert.deepEqual(await request(path), { status: "307", location: "/v3/kv/range?a=b" });
    }
    assert.deepEqual(await request("/v3"), { status: "307", location: "/v3/" });
    assert.deepEqual(await request("/health/../v3/kv/range"), { status: "307", location: "/v3/kv/range" });
    assert.equal((await request("/v3/kv/%72ange")).status, "200");
    assert.equal((await request("/v3/kv/%zz")).status, "404");
  });

  it("sets Content-Length and Content-Type on non-streaming responses", async () => {
    for (const [path, type] of [
      ["/health", "text/plain; charset=utf-8"],
      ["/livez", "text/plain; charset=utf-8"],
      ["/version", "application/json"],
      ["/nothing", "text/plain; charset=utf-8"],
    ] as const) {
      const response = await fetch(app.url + path);
      const text = await response.text();
      assert.equal(response.headers.get("content-type"), type, path);
      assert.equal(response.headers.get("content-length"), String(text.length), path);
    }
  });

  it("sends a stream line in one chunk", async () => {
    const { hostname, port } = new URL(app.url);
    const socket = connect(Number(port), hostname);
    const text = await new Promise<string>((resolve) => {
      let seen = "";
      socket.on("data", (chunk) => {
        seen += chunk;
        if (seen.endsWith("0\r\n\r\n")) resolve(seen);
      });
      const body = '{"ID":"404"}';
      socket.write(
        `POST /v3/lease/keepalive HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
      );
    });
    socket.destroy();
    const chunks = text.slice(text.indexOf("\r\n\r\n") + 4);
    assert.match(chunks, /^[0-9a-f]+\r\n\{"result":.*\}\n\r\n0\r\n\r\n$/);
  });

  it("preserves the precision of 64-bit integers", async () => {
    const id = "7587869134578126337";
    await request("/v3/lease/grant", `{"TTL":60,"ID":${id}}`);
    const { json } = await request("/v3/lease/timetolive", `{"ID":${id}}`);
    assert.equal(json["ID"], id);
    assert.equal(json["grantedTTL"], "60");
  });

  it("reports errors with an HTTP status, a gRPC code and a message", async () => {
    assert.deepEqual(await request("/v3/kv/range", '{"key":5}'), {
      status: 400,
      json: { code: 3, message: "invalid JSON request: invalid value for bytes field key: 5" },
    });
    assert.deepEqual(await request("/v3/kv/nothing", {}), {
      status: 404,
      json: { code: 5, message: "Not Found" },
    });
    const get = await fetch(`${app.url}/v3/kv/range`);
    assert.equal(get.status, 501);
    await get.body?.cancel();
  });

  it("rejects an oversized request without buffering all of it", async () => {
    const value = "A".repeat(3 * 1024 * 1024);
    const { status, json } = await request("/v3/kv/put", { key: base64("b"), value });
    assert.equal(status, 429);
    assert.match(json["message"] as string, /^grpc: received message larger than max \(\d+ vs\. 2097152\)$/);
    const huge = await request("/v3/kv/put", `{"key":"${"A".repeat(3 * maxReceiveBytes)}"}`);
    assert.equal(huge.status, 429);
  });

  it("honours the client's Grpc-Timeout", async () => {
    const late = await request("/v3/kv/range", { key: base64("a") }, { "Grpc-Timeout": "1n" });
    assert.equal(late.status, 504);
    const nonsense = await request("/v3/kv/range", { key: base64("a") }, { "Grpc-Timeout": "soon" });
    assert.deepEqual(nonsense.json, { code: 3, message: "invalid grpc-timeout: soon" });
  });

  it("reports an unimplemented service with gRPC's text", async () => {
    const bare = await startTestApp({ wrapRoutes: () => new Map() });
    const response = await fetch(`${bare.url}/v3/lock/lock`, { method: "POST", body: "{}" });
    assert.equal(response.status, 501);
    assert.deepEqual(await response.json(), { code: 12, message: "unknown service v3lockpb.Lock" });
    await bare.stop();
  });

  it("with ?keys=utf8, takes every string for text and an object for other bytes", async () => {
    const large = Buffer.alloc(100_000, 0xff).toString("base64");
    const pairs = [
      { key: "plain/large", value: { base64: large } },
      { key: "plain/prefixed", value: "base64:/wA=" },
      { key: "plain/x", value: { base64: "/wA=" } },
      { key: "plain/é", value: "\ufefftext" },
      { key: { base64: Buffer.from("plain/\xff", "latin1").toString("base64") }, value: "binary key" },
    ];
    for (const pair of pairs) assert.equal((await request("/v3/kv/put?keys=utf8", pair)).status, 200);

    const { json } = await request("/v3/kv/range?keys=utf8", { key: "plain/", range_end: "plain0" });
    assert.deepEqual(
      json.kvs.map(({ key, value }) => ({ key, value })),
      pairs,
    );
    const stored = await request("/v3/kv/range", { key: base64("plain/prefixed") });
    assert.equal(stored.json.kvs[0].value, base64("base64:/wA="));
  });

  it("with ?keys=utf8, deletes nothing for a bound that could be text or base64", async () => {
    await request("/v3/kv/put?keys=utf8", { key: "b/kept", value: "v" });
    const ranges = [
      { key: "a", range_end: "base64:Yf8=" },
      { key: "a", rangeEnd: "base64:Yf8=" },
      { key: "base64:/w==", range_end: "\0" },
    ];
    for (const range of ranges) {
      const direct = await request("/v3/kv/deleterange?keys=utf8", range);
      const nested = await request("/v3/kv/txn?keys=utf8", { success: [{ request_delete_range: range }] });
      for (const { status, json } of [direct, nested]) {
        assert.equal(status, 400);
        assert.match(json.message, /starts with "base64:".* as \{"base64": /);
      }
    }
    assert.equal((await request("/v3/kv/range?keys=utf8", { key: "b/kept" })).json.count, "1");
  });

  it("with ?keys=utf8, names the form of binary data also for a watch and a lock", async () => {
    const watch = await post("/v3/watch?keys=utf8", { create_request: { key: "base64:/w==" } });
    const lock = await post("/v3/lock/lock?keys=utf8", { name: "base64:/w==" });
    for (const response of [watch, lock]) {
      assert.equal(response.status, 400);
      assert.match(await response.text(), /starts with .*base64:/);
    }
  });

  it("takes no other value of ?keys for base64", async () => {
    await request("/v3/kv/put?keys=UTF-8", { key: "name", value: "John" });
    assert.equal((await request("/v3/kv/range?keys=utf8", { key: "name" })).json.kvs[0].value, "John");
    assert.equal((await request("/v3/kv/put?keys=text", { key: "name", value: "John" })).status, 400);
  });

  it("with ?keys=utf8, rejects a value that it would have to change or guess", async () => {
    const values = ['"\\ud800"', "{}", '{"base64":"*"}', '{"base64":1}', '{"base64":"","hex":""}', "1"];
    for (const value of [...values, '{"base64":"YQ==","base64":"Yg=="}']) {
      const { status } = await request("/v3/kv/put?keys=utf8", `{"key":"guessed","value":${value}}`);
      assert.equal(status, 400, value);
    }
    const withUnknownFields = { key: { base64: "YQ==", bytes: 2000 }, unknown: 1 };
    assert.equal((await request("/v3/kv/put?keys=utf8", withUnknownFields)).status, 400);
    assert.equal((await request("/v3/kv/put", { key: { base64: "YQ==" } })).status, 400);
  });

  it("writes each message of a stream as one HTTP chunk", async () => {
    const key = base64("chunked");
    const value = base64("v".repeat(700_000));
    const { json } = await request("/v3/kv/put", { key, value });
    const start_revision = (json["header"] as { revision: string }).revision;
    const body = JSON.stringify({ create_request: { key, start_revision } });
    const socket = connect(Number(new URL(app.url).port), "127.0.0.1");
    socket.write(`POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
    let text = "";
    for await (const bytes of socket) {
      text += bytes;
      if (text.length > value.length && text.endsWith("\n\r\n")) break;
    }
    const lines = text.slice(text.indexOf("\r\n\r\n") + 4).split("\r\n");
    const results = lines.filter((_, index) => index % 2 === 1).map((chunk) => JSON.parse(chunk).result);
    assert.equal(results.length, 2);
    assert.equal(results[1].events[0].kv.value, value);
  });

  for (const path of ["/v3/kv/range", "/etcdserverpb.KV/Range"]) {
    it(`writes a large response of ${path} as one HTTP chunk`, async () => {
      for (const bytes of [path.startsWith("/v3") ? 1_300 : 66_000, 70_000, 1_200_000]) {
        const [key, value] = [base64("unary"), base64("v".repeat(bytes))];
        await request("/v3/kv/put", { key, value });
        const body = JSON.stringify({ key });
        const socket = connect(Number(new URL(app.url).port), "127.0.0.1");
        socket.write(`POST ${path} HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n`);
        socket.write(`Connection: close\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
        let text = "";
        for await (const received of socket) text += received;
        const [size, chunk, ...rest] = text.slice(text.indexOf("\r\n\r\n") + 4).split("\r\n");
        assert.deepEqual([size, ...rest], [chunk!.length.toString(16), "0", "", ""]);
        assert.equal(JSON.parse(chunk!).kvs[0].value, value);
      }
    });
  }

  it("streams events for several watch requests in one body", async () => {
    const create = { create_request: { key: base64("w") } };
    const body = `${JSON.stringify(create)} ${JSON.stringify(create)}`;
    const response = await post("/v3/watch", body);
    assert.equal(response.headers.get("x-accel-buffering"), "no");
    const lines = linesOf(response);
    for (const id of [undefined, "1"]) {
      const { result } = (await lines.next()).value as { result: { created: boolean; watch_id?: string } };
      assert.deepEqual([result.created, result.watch_id], [true, id]);
    }
    await request("/v3/kv/put", { key: base64("w"), value: base64("<&>") });
    const ids = new Set<string>();
    for (let i = 0; i < 2; i++) {
      const { result } = (await lines.next()).value as {
        result: { watch_id?: string; events: { kv: { value: string } }[] };
      };
      ids.add(result.watch_id ?? "0");
      assert.equal(result.events[0]!.kv.value, base64("<&>"));
    }
    assert.equal(ids.size, 2);
    await lines.return(undefined);
  });

  it("sends one keepalive response per request and ends with the request body", async () => {
    await request("/v3/lease/grant", { TTL: "60", ID: "77" });
    const responses: unknown[] = [];
    for await (const { result } of linesOf(await post("/v3/lease/keepalive", '{"ID":"77"}{"ID":"5"}'))) {
      const { ID, TTL } = result as { ID: string; TTL?: string };
      responses.push([ID, TTL]);
    }
    assert.deepEqual(responses, [
      ["77", "60"],
      ["5", undefined],
    ]);
  });

  it("streams a range, or an error for an invalid request", async () => {
    let count: string | undefined;
    for await (const { result } of linesOf(await post("/v3/kv/rangestream", { key: base64("a") }))) {
      count = (result as { range_response: { count?: string } }).range_response.count ?? count;
    }
    assert.equal(count, "1");
    const rejected = await post("/v3/kv/rangestream", {});
    assert.equal(rejected.status, 400);
    assert.deepEqual(await rejected.json(), {
      error: { code: 3, message: "etcdserver: key is not provided" },
    });
  });

  it("generates a large response as the client reads it", async () => {
    const value = base64("x".repeat(300_000));
    for (let i = 0; i < 8; i++) await request("/v3/kv/put", { key: base64(`large/${i}`), value });
    const response = await post("/v3/kv/range", { key: base64("large/"), range_end: base64("large0") });
    assert.equal(response.headers.get("content-length"), null);
    const { kvs } = (await response.json()) as { kvs: { value: string }[] };
    assert.deepEqual(
      kvs.map((kv) => kv.value),
      Array(8).fill(value),
    );
  });

  it("bounds buffering for a slow reader, and cancels the call when it disconnects", async () => {
    const response = await post("/v3/maintenance/snapshot", {});
    const reader = response.body!.getReader();
    await reader.read();
    // Output must stop growing once the intermediate buffers are full.
    let before = -1;
    while (before !== endless.writtenBytes) {
      before = endless.writtenBytes;
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    assert.ok(
      endless.writtenBytes < 32 * 1024 * 1024,
      `${endless.writtenBytes} bytes were written for a stalled reader`,
    );
    await reader.cancel();
    await endless.cancelled.promise;
  });
});
