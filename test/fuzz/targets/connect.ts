/**
 * Connect and gRPC-web. The first byte of an input selects the method, the second the protocol and codec; the
 * rest is the body.
 */

import assert from "node:assert/strict";
import { type DescMessage, fromBinary, fromJsonString, toBinary, toJsonString } from "@bufbuild/protobuf";
import { GrpcCode } from "../../../src/codec/errors/etcd-error.ts";
import { randomMessage } from "../../../src/codec/testing/random-message.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import { callHandler } from "../../../src/transport/testing/standard-fetch.ts";
import type { Random } from "../../framework/random.ts";
import { awaitResponse, checkStatus, LiveServer, peer } from "../live-server.ts";
import { methods } from "../methods.ts";
import type { Target } from "../target.ts";

const variants = [true, false].flatMap((isConnect) => [true, false].map((isJson) => ({ isConnect, isJson })));
const prefixBytes = 5;

/** A Connect unary call has a bare message as its body. All other calls have length-prefixed messages. */
function formatOf(isUnary: boolean, variant: number) {
  const { isConnect, isJson } = variants[variant % variants.length]!;
  const isEnveloped = !(isConnect && isUnary);
  const protocol = isEnveloped ? (isConnect ? "connect+" : "grpc-web+") : "";
  return {
    isConnect,
    isJson,
    isEnveloped,
    contentType: `application/${protocol}${isJson ? "json" : "proto"}`,
  };
}

type Format = ReturnType<typeof formatOf>;

function envelope(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(prefixBytes);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

export async function open(random: Random): Promise<Target> {
  const live = await LiveServer.start();
  const seeds = methods.flatMap(({ input, isUnary }, at) =>
    variants.map((_, variant) => {
      const { isJson, isEnveloped } = formatOf(isUnary, variant);
      const message = randomMessage(new Prng(random.next()), input, { wide: false, depth: 2 });
      const bytes = isJson ? Buffer.from(toJsonString(input, message)) : toBinary(input, message);
      return Buffer.concat([Uint8Array.of(at, variant), isEnveloped ? envelope(bytes) : bytes]);
    }),
  );
  return {
    seeds,
    dictionary: [
      '"key":"YQ=="',
      "null",
      "{}",
      "[",
      "]",
      "1e3",
      "-1",
      Uint8Array.of(0x0a, 1, 0x61),
      envelope(Buffer.alloc(0)),
    ],
    slowMs: 1000,
    // Corrects the length prefix, so that a changed message is decoded.
    repair(input) {
      const { isUnary } = methods[(input[0] ?? 0) % methods.length]!;
      if (!formatOf(isUnary, input[1] ?? 0).isEnveloped) return input;
      return Buffer.concat([input.subarray(0, 2), envelope(input.subarray(2 + prefixBytes))]);
    },
    async run(input) {
      const { path, output, isUnary } = methods[(input[0] ?? 0) % methods.length]!;
      const format = formatOf(isUnary, input[1] ?? 0);
      const client = new AbortController();
      const headers = { "content-type": format.contentType, "connect-protocol-version": "1" };
      const sent = Uint8Array.from(input.subarray(2));
      // A body that arrives with the head and one that is read later take different paths.
      const [arrived, body = null] = input.length % 2 === 0 ? [sent] : [undefined, sent];
      const request = new Request(`http://a${path}`, {
        method: "POST",
        headers,
        body,
        signal: client.signal,
      });
      const response = await awaitResponse(path, callHandler(live.fetch, request, peer, arrived));
      const bytes = response && (await awaitResponse(path, response.arrayBuffer()));
      client.abort();
      if (response && bytes) checkResponse(response, Buffer.from(bytes), format, output);
      await live.assertResponsive(path);
    },
    close: () => live.close(),
  };
}

/** Every message must be decodable, and the response must end with exactly one status. */
function checkResponse(response: Response, body: Buffer, format: Format, output: DescMessage): void {
  const decode = (bytes: Buffer) =>
    format.isJson ? fromJsonString(output, bytes.toString()) : fromBinary(output, bytes);
  if (!format.isEnveloped) {
    if (response.ok) decode(body);
    else checkConnectError(JSON.parse(body.toString()));
    return;
  }
  assert.equal(response.status, 200);
  let rest = body;
  while (rest[0] === 0) {
    const end = prefixBytes + rest.readUInt32BE(1);
    assert.ok(end <= rest.length, "truncated message");
    decode(rest.subarray(prefixBytes, end));
    rest = rest.subarray(end);
  }
  // gRPC-web may put the status into the headers of a response without a body.
  if (!format.isConnect && body.length === 0 && response.headers.has("grpc-status")) return;
  assert.equal(rest[0], format.isConnect ? 0x02 : 0x80, "the last frame carries the status");
  assert.equal(rest.readUInt32BE(1), rest.length - prefixBytes);
  const trailers = rest.subarray(prefixBytes).toString();
  if (format.isConnect) {
    const { error } = JSON.parse(trailers);
    if (error !== undefined) checkConnectError(error);
    return;
  }
  const status = /^grpc-status: ?(\d+)/m.exec(trailers);
  assert.ok(status, `trailers without a status: ${trailers}`);
  checkStatus(Number(status[1]), decodeURIComponent(/^grpc-message: ?(.*)/m.exec(trailers)?.[1] ?? ""));
}

function checkConnectError({
  code,
  message = "",
}: {
  readonly code: string;
  readonly message?: string;
}): void {
  assert.match(code, /^[a-z_]+$/);
  if (code === "unknown") checkStatus(GrpcCode.unknown, message);
}
