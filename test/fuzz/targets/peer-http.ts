/**
 * Peer HTTP/1.1. The first byte of an input selects requests or responses, and the second the split point.
 */
import assert from "node:assert/strict";
import {
  HttpError,
  parseRequestHead,
  parseResponseHead,
  type RequestHead,
  type ResponseHead,
} from "../../../src/transport/http1/head.ts";
import { defaultHttp1Limits } from "../../../src/transport/http1/limits.ts";
import { HttpParser } from "../../../src/transport/http1/parser.ts";
import { outcome, splitInTwo } from "../split.ts";
import type { Target } from "../target.ts";

function parse(isResponse: boolean, chunks: readonly Uint8Array[]): unknown[] {
  const seen: unknown[] = [];
  let body = "";
  const parseHead = isResponse ? parseResponseHead : parseRequestHead;
  const parser = new HttpParser<RequestHead | ResponseHead>(parseHead, defaultHttp1Limits, {
    onHead: (head) => seen.push(head),
    onBody: (bytes) => {
      body += Buffer.from(bytes).toString("latin1");
    },
    onEnd: (trailers) => {
      seen.push(body, trailers);
      body = "";
    },
  });
  for (const chunk of chunks) parser.push(chunk);
  parser.end();
  return seen;
}

const requests =
  "GET /raft/stream/message/1f?x=1 HTTP/1.1\r\nHost: a:1\r\nX-Raft-To:  2 \r\n\r\n" +
  "POST /raft/snapshot HTTP/1.1\r\nHost: a:1\r\nTransfer-Encoding: chunked\r\n\r\n" +
  "3\r\nabc\r\nA;ext=1\r\n0123456789\r\n0\r\nX-Sum: ff\r\n\r\n" +
  "POST /raft HTTP/1.1\r\nHost: a:1\r\nContent-Length: 5\r\n\r\nhello";
const responses =
  "HTTP/1.1 204 No Content\r\nX-Server-Version: 3.7.4\r\n\r\n" +
  "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\nHTTP/1.1 200 OK\r\n\r\nrest";

export function open(): Target {
  return {
    seeds: [
      Buffer.from(`\0\x50${requests}`, "latin1"),
      Buffer.from(`\x01\x50${responses}`, "latin1"),
      Buffer.from("\0\x03GET http://a/members HTTP/1.0\r\nConnection: close\r\n\r\n", "latin1"),
    ],
    dictionary: [
      "\r\n",
      "\r\n\r\n",
      "Content-Length: ",
      "Transfer-Encoding: chunked",
      "0\r\n\r\n",
      "HTTP/1.1",
    ],
    inputBytesMax: 20 * 1024,
    slowMs: 50,
    run(input) {
      const isResponse = (input[0] ?? 0) % 2 === 1;
      const bytes = input.slice(2);
      const unsplit = outcome(HttpError, () => parse(isResponse, [bytes]));
      const split = outcome(HttpError, () => parse(isResponse, splitInTwo(bytes, input[1] ?? 0)));
      assert.deepEqual(split, unsplit, "the result depends on the split point");
    },
  };
}
