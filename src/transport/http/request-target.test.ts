import assert from "node:assert/strict";
import { connect } from "node:net";
import { describe, it } from "node:test";
import type { FetchHandler } from "../http.ts";
import { RawClient } from "../testing/raw-client.ts";
import { TestServer } from "../testing/test-server.ts";
import { parseTarget } from "./request-target.ts";

describe("parseTarget", () => {
  const addressOf = (target: string) => {
    const { url: href, path, host } = parseTarget(target, false)!;
    const url = new URL(href);
    assert.deepEqual([href, path], [url.href, url.pathname]);
    assert.equal(url.origin, "http://localhost");
    return [url.pathname + url.search, host];
  };

  it("preserves the path and query", () => {
    for (const target of [
      "/",
      "/etcdserverpb.KV/Range",
      "/v3/kv/put?keys=utf8",
      "//x/version",
      "/a%2fb%2F%2e%2e%2fc",
      "/a/...?b=/../c",
    ]) {
      assert.deepEqual(addressOf(target), [target, undefined]);
    }
    assert.deepEqual(addressOf("*"), ["/", undefined]);
    assert.equal(parseTarget("/", true)?.url, "https://localhost/");
  });

  it("escapes characters that the URL parser would strip or reinterpret", () => {
    assert.deepEqual(addressOf("/version#/../x"), ["//x", undefined]);
    assert.deepEqual(addressOf("/version#x?a#b"), ["/version%23x?a%23b", undefined]);
    assert.deepEqual(addressOf("/\\x\\..\\version"), ["/%5Cx%5C..%5Cversion", undefined]);
    assert.deepEqual(addressOf("/ver\tsion "), ["/ver%09sion%20", undefined]);
  });

  it("adds a leading slash to paths with dot segments", () => {
    for (const target of ["/a/../version", "/./version", "/a/%2e%2E/version", "/../../version"]) {
      assert.deepEqual(addressOf(target), ["//version", undefined]);
    }
    assert.deepEqual(addressOf("/version/.."), ["//", undefined]);
  });

  it("accepts the absolute form", () => {
    assert.deepEqual(addressOf("http://a:1/version?x"), ["/version?x", "a:1"]);
    assert.deepEqual(addressOf("https://me:pw@[::1]:1?x"), ["/?x", "[::1]:1"]);
    assert.deepEqual(addressOf("http:///version"), ["/version", undefined]);
    assert.deepEqual(addressOf("http://a\\b/version"), ["/version", "a\\b"]);
  });

  it("rejects invalid targets", () => {
    for (const target of ["", "version", "?x", "a:1"]) assert.equal(parseTarget(target, false), undefined);
  });
});

/** Responds with the request's URL and Host header. */
const echoUrl: FetchHandler = ({ url, headers }) => new Response(`${url} ${headers.get("host") ?? null}`);

describe("the host of a request", () => {
  const unusual = ["[fe80::1%eth0]:1", "[fe80::1%25eth0]:1", "::1", ":1", "", "a:b:c", "[::1", "a%zz", "a,b"];
  const malformed = ["x/v3/kv/put?", "x?", "x#", "x\\", "x y", "me@x", '"x"'];

  it("appears in the Host header but not in the URL over HTTP/1.1", async () => {
    const server = await TestServer.start({ fetch: echoUrl });
    const send = async (line: string, ...fields: string[]) => {
      const socket = connect(server.port, "127.0.0.1");
      let text = "";
      socket.on("data", (chunk) => {
        text += chunk;
      });
      socket.write([line, ...fields, "Connection: close", "", ""].join("\r\n"));
      await new Promise((resolve) => socket.on("close", resolve));
      return text;
    };
    try {
      for (const host of unusual) {
        const response = await send("GET /a HTTP/1.1", `Host: ${host}`);
        assert.ok(response.includes(`http://localhost/a ${host}\r\n`), response);
      }
      for (const host of malformed) {
        const response = await send("GET /a HTTP/1.1", `Host: ${host}`);
        assert.match(response, /^HTTP\/1\.1 400 .*malformed Host header/s);
      }
      assert.match(await send("GET /a HTTP/1.1", "Host: a", "Host: b"), /^HTTP\/1\.1 400 /);
      assert.match(await send("GET /a HTTP/1.1"), /^HTTP\/1\.1 400 /);
      assert.match(await send("GET /a HTTP/1.0"), /^HTTP\/1\.[01] 200 .*http:\/\/localhost\/a null/s);
      assert.match(await send("GET http://b/a HTTP/1.1", "Host: c"), /http:\/\/localhost\/a b\r\n/);
    } finally {
      await server.stop();
    }
  });

  it("appears in the Host header but not in the URL over HTTP/2", async () => {
    const server = await TestServer.start({ fetch: echoUrl });
    const client = await RawClient.open(server.port);
    let id = -1;
    const send = async (scheme: string, ...hosts: [string, string][]) => {
      id += 2;
      client.headers(id, [[":method", "GET"], [":scheme", scheme], [":path", "/a"], ...hosts], true);
      return (await client.response(id)).body.toString();
    };
    try {
      for (const host of [...unusual, ...malformed]) {
        assert.equal(await send("http", [":authority", host]), `http://localhost/a ${host || null}`);
        assert.equal(await send("http", ["host", host]), `http://localhost/a ${host}`);
      }
      assert.equal(await send("http", [":authority", "a"], ["host", "b"]), "http://localhost/a a");
      assert.equal(await send("http", [":authority", ""], ["host", "b"]), "http://localhost/a b");
      assert.equal(await send("http"), "http://localhost/a null");
      assert.equal(await send("http://x/v3/kv/put?", [":authority", "a"]), "http://localhost/a a");
    } finally {
      client.destroy();
      await server.stop();
    }
  });
});
