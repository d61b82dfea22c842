import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ErrorCode, StreamError } from "./protocol.ts";
import { checkTrailers, parseRequestHead } from "./request-head.ts";

const valid = [":method", "POST", ":scheme", "http", ":path", "/a", ":authority", "host"];

describe("parseRequestHead", () => {
  it("reads pseudo-headers, content-type and content-length", () => {
    const head = parseRequestHead(1, [
      ...valid,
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
    const head = parseRequestHead(1, valid.slice(0, 6));
    assert.equal(head.authority, undefined);
    assert.equal(head.contentLength, -1);
  });

  for (const [what, fields] of [
    ["a missing method", valid.slice(2)],
    ["a missing scheme", [...valid.slice(0, 2), ...valid.slice(4)]],
    ["a missing path", valid.slice(0, 4)],
    ["an empty path", [...valid.slice(0, 4), ":path", ""]],
    ["a duplicate pseudo-header", [...valid, ":path", "/b"]],
    ["an unknown pseudo-header", [...valid, ":what", "x"]],
    ["a response pseudo-header", [...valid, ":status", "200"]],
    ["a pseudo-header after a field", [...valid.slice(0, 6), "a", "b", ":authority", "host"]],
    ["an upper-case name", [...valid, "X-A", "b"]],
    ["a space in a name", [...valid, "x a", "b"]],
    ["an empty name", [...valid, "", "b"]],
    ["a NUL in a value", [...valid, "a", "b\0"]],
    ["a line feed in a value", [...valid, "a", "b\nc: d"]],
    ["a carriage return in a pseudo-header", [...valid.slice(0, 4), ":path", "/\r"]],
    ["connection", [...valid, "connection", "close"]],
    ["keep-alive", [...valid, "keep-alive", "1"]],
    ["proxy-connection", [...valid, "proxy-connection", "x"]],
    ["transfer-encoding", [...valid, "transfer-encoding", "chunked"]],
    ["upgrade", [...valid, "upgrade", "h2c"]],
    ["te other than trailers", [...valid, "te", "gzip"]],
    ["an invalid content-length", [...valid, "content-length", "-1"]],
    ["two different content-lengths", [...valid, "content-length", "1", "content-length", "2"]],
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
    parseRequestHead(1, [...valid, "te", "trailers", "a", " b "]);
  });
});

describe("checkTrailers", () => {
  it("rejects pseudo-headers", () => {
    checkTrailers(1, ["a", "b"]);
    assert.throws(() => checkTrailers(1, [":status", "200"]), StreamError);
  });
});
