import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ErrorCode, StreamError } from "./protocol.ts";
import { checkTrailers, parseRequestHead } from "./request-head.ts";

const good = [":method", "POST", ":scheme", "http", ":path", "/a", ":authority", "host"];

describe("parseRequestHead", () => {
  it("reads pseudo-headers, content-type and content-length", () => {
    const head = parseRequestHead(1, [
      ...good,
      "content-type",
      "text/plain",
      "content-length",
      "12",
      "x",
      "y",
    ]);
    const { method, scheme, path, authority, contentType, contentLength } = head;
    assert.deepEqual(
      { method, scheme, path, authority, contentType, contentLength },
      {
        ...{ method: "POST", scheme: "http", path: "/a", authority: "host" },
        ...{ contentType: "text/plain", contentLength: 12 },
      },
    );
    assert.deepEqual(head.fields.slice(4), ["x", "y"]);
  });

  it("accepts a request without :authority and content-length", () => {
    const head = parseRequestHead(1, good.slice(0, 6));
    assert.equal(head.authority, undefined);
    assert.equal(head.contentLength, -1);
  });

  for (const [what, fields] of [
    ["a missing method", good.slice(2)],
    ["a missing scheme", [...good.slice(0, 2), ...good.slice(4)]],
    ["a missing path", good.slice(0, 4)],
    ["an empty path", [...good.slice(0, 4), ":path", ""]],
    ["a duplicate pseudo-header", [...good, ":path", "/b"]],
    ["an unknown pseudo-header", [...good, ":what", "x"]],
    ["a response pseudo-header", [...good, ":status", "200"]],
    ["a pseudo-header after a field", [...good.slice(0, 6), "a", "b", ":authority", "host"]],
    ["an upper-case name", [...good, "X-A", "b"]],
    ["a space in a name", [...good, "x a", "b"]],
    ["an empty name", [...good, "", "b"]],
    ["a NUL in a value", [...good, "a", "b\0"]],
    ["a line feed in a value", [...good, "a", "b\nc: d"]],
    ["a carriage return in a pseudo-header", [...good.slice(0, 4), ":path", "/\r"]],
    ["connection", [...good, "connection", "close"]],
    ["keep-alive", [...good, "keep-alive", "1"]],
    ["proxy-connection", [...good, "proxy-connection", "x"]],
    ["transfer-encoding", [...good, "transfer-encoding", "chunked"]],
    ["upgrade", [...good, "upgrade", "h2c"]],
    ["te other than trailers", [...good, "te", "gzip"]],
    ["an invalid content-length", [...good, "content-length", "-1"]],
    ["two different content-lengths", [...good, "content-length", "1", "content-length", "2"]],
    ["CONNECT", [":method", "CONNECT", ":authority", "host:1"]],
  ] as const) {
    it(`rejects ${what}`, () => {
      assert.throws(
        () => parseRequestHead(7, fields),
        (cause) =>
          cause instanceof StreamError && cause.code === ErrorCode.protocolError && cause.streamId === 7,
      );
    });
  }

  it("accepts te: trailers and, like Go, whitespace around values", () => {
    parseRequestHead(1, [...good, "te", "trailers", "a", " b "]);
  });
});

describe("checkTrailers", () => {
  it("rejects pseudo-headers", () => {
    checkTrailers(1, ["a", "b"]);
    assert.throws(() => checkTrailers(1, [":status", "200"]), StreamError);
  });
});
