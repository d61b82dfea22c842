import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { decode, encode } from "../../../codec/messages.ts";
import { Base64Decoder } from "../base64-body.ts";
import { abortClosingFetch } from "../testing/abort-closing-fetch.ts";
import { maxReceiveBytes, startTestApp, type TestApp } from "../testing/test-app.ts";
import { envelopePrefix } from "./protocols.ts";

const base64 = (bytes: Uint8Array | string) => Buffer.from(bytes).toString("base64");

describe("Base64Decoder", () => {
  it("decodes concatenated padded strings, wherever the body is split", () => {
    const body = Buffer.from(`${["a", "bc", "def", "ghij"].map(base64).join("")}\r\n`);
    for (let at = 0; at <= body.length; at++) {
      const decoder = new Base64Decoder();
      const parts = [decoder.decode(body.subarray(0, at)), decoder.decode(body.subarray(at))];
      decoder.end();
      assert.equal(Buffer.concat(parts).toString(), "abcdefghij", `split at ${at}`);
    }
  });
});

describe("application/grpc-web-text", () => {
  let app: TestApp;
  before(async () => {
    app = await startTestApp();
  });
  after(() => app?.stop());

  /** The prefix and the message are padded separately. */
  const bodyOf = (message: Uint8Array) => base64(envelopePrefix(0, message.length)) + base64(message);

  /** Yields the response's envelopes, of which the last is the trailer. */
  async function* call(method: string, body: string, type = "application/grpc-web-text") {
    const abort = new AbortController();
    const init = { method: "POST", headers: { "Content-Type": type }, body, signal: abort.signal };
    const response = await abortClosingFetch(`${app.url}/etcdserverpb.${method}`, init);
    assert.equal(response.headers.get("content-type"), type);
    const reader = response.body!.getReader();
    let text = "";
    let bytes = Buffer.alloc(0);
    try {
      for (let read = await reader.read(); !read.done; read = await reader.read()) {
        text += Buffer.from(read.value).toString();
        const complete = text.slice(0, text.length - (text.length % 4));
        text = text.slice(complete.length);
        const strings = complete.match(/[^=]+=*/g) ?? [];
        bytes = Buffer.concat([bytes, ...strings.map((part) => Buffer.from(part, "base64"))]);
        while (bytes.length >= 5 && bytes.length >= 5 + bytes.readUInt32BE(1)) {
          const end = 5 + bytes.readUInt32BE(1);
          yield bytes.subarray(5, end);
          bytes = bytes.subarray(end);
        }
      }
    } finally {
      abort.abort();
    }
  }

  async function unary(method: string, body: string, type?: string) {
    const messages: Buffer[] = [];
    for await (const message of call(method, body, type)) messages.push(message);
    return { trailer: decodeURIComponent(messages.pop()!.toString()), messages };
  }

  const put = (key: Uint8Array, value: Uint8Array) =>
    unary("KV/Put", bodyOf(encode("PutRequest", { key, value })));

  it("carries small and large messages", async () => {
    for (const [size, type] of [
      [1, "application/grpc-web-text+proto"],
      [400_001, undefined],
    ] as const) {
      const key = Buffer.from(`size/${size}`);
      const value = Buffer.alloc(size, "\xfb\xff\x00etc", "latin1");
      assert.equal((await put(key, value)).trailer, "grpc-status: 0\r\n");
      const { messages } = await unary("KV/Range", bodyOf(encode("RangeRequest", { key })), type);
      assert.ok(value.equals(decode("RangeResponse", messages[0]!).kvs[0]!.value));
    }
  });

  it("delivers each message of a stream without waiting for the next", async () => {
    const key = Buffer.from("watched");
    const seen: string[] = [];
    for await (const message of call(
      "Watch/Watch",
      bodyOf(encode("WatchRequest", { create_request: { key } })),
    )) {
      for (const { kv } of decode("WatchResponse", message).events)
        seen.push(Buffer.from(kv!.value).toString());
      if (seen.length === 3) break;
      await put(key, Buffer.from("x".repeat(seen.length + 1)));
    }
    assert.deepEqual(seen, ["x", "xx", "xxx"]);
  });

  it("reports errors in the trailer", async () => {
    for (const [body, expected] of [
      [bodyOf(new Uint8Array(0)), /status: 3\r\n.*key is not provided/],
      ["AAAA*AAA", /status: 3\r\n.*expected a padded base64 body: invalid byte at offset 4/],
      ["A===", /invalid byte at offset 1/],
      ["AA=A", /invalid byte at offset 3/],
      ["AAAAAAA", /fewer than four characters/],
      [base64(envelopePrefix(0, maxReceiveBytes + 1)), /status: 8\r\n.*larger than max/],
    ] as const) {
      assert.match((await unary("KV/Put", body)).trailer, expected);
    }
  });
});
