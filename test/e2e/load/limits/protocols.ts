/**
 * A minimal client for each protocol of the client port. They count response bytes and do not decode
 * messages.
 */
import { once } from "node:events";
import { request as httpRequest, type IncomingMessage } from "node:http";
import { gatewayPaths } from "../../../../src/api/http/json/paths.ts";
import { encode } from "../../../../src/codec/messages.ts";
import type { NameOf, ServiceMethod } from "../../../../src/codec/services.ts";
import { GrpcClient } from "../../../framework/grpc-client.ts";

interface Call {
  readonly url: string;
  readonly token: string;
  readonly method: ServiceMethod;
  /** A plain message with the field names of the .proto file. */
  readonly request: object;
  /** Pads the request to the maximum size with an unknown field, which is legal in both encodings. */
  readonly isPadded: boolean;
  /** The client cancels the call once it has received this many bytes. */
  readonly cancelAfterBytes: number;
}

export interface Protocol {
  readonly name: string;
  serves(method: ServiceMethod): boolean;
  /** Resolves to the number of response bytes; rejects with the server's error message. */
  call(call: Call): Promise<number>;
}

/** The default `--max-request-bytes`, less what a Raft entry adds to a request. */
export const requestBytesMax = 1536 * 1024 - 1024;

export const toProtobuf = (method: ServiceMethod, request: object): Uint8Array =>
  encode(method.input as NameOf<object>, request);

const paddingOf = (message: Uint8Array) => Buffer.alloc(Math.max(0, requestBytesMax - message.length));

function protobufOf({ method, request, isPadded }: Call): Uint8Array {
  const message = toProtobuf(method, request);
  if (!isPadded) return message;

  const padding = paddingOf(message);
  const { length } = padding;
  const field1000 = [0xc2, 0x3e, (length & 0x7f) | 0x80, ((length >> 7) & 0x7f) | 0x80, length >> 14];
  return Buffer.concat([message, Uint8Array.from(field1000), padding]);
}

function jsonOf({ method, request, isPadded }: Call): string {
  const message = isPadded ? { ...request, padding: paddingOf(toProtobuf(method, request)) } : request;
  return JSON.stringify(message, function (this: Record<string, unknown>, name, value: unknown) {
    const original = this[name];
    if (original instanceof Uint8Array) return Buffer.from(original).toString("base64");
    return typeof value === "bigint" ? String(value) : value;
  });
}

function enveloped(message: Uint8Array): Uint8Array {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** Matches the error in a gRPC-web trailer, a Connect end-of-stream message or a gateway line. */
const streamError = /grpc-status: [1-9].*|\{"error":.*|^\{"code":.*/s;

async function post(call: Call, path: string, type: string, body: Uint8Array): Promise<number> {
  const headers = { "Content-Type": `application/${type}`, Authorization: call.token };
  const request = httpRequest(call.url + path, { method: "POST", headers, agent: false }).end(body);
  const [response] = (await once(request, "response")) as [IncomingMessage];
  let bytes = 0;
  let tail = "";
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    tail = (tail + chunk.subarray(-1024).toString("latin1")).slice(-1024);
    if (bytes >= call.cancelAfterBytes) break;
  }
  request.destroy();
  const error = response.statusCode === 200 ? streamError.exec(tail)?.[0] : `${response.statusCode} ${tail}`;
  if (error !== undefined) throw new Error(error);
  return bytes;
}

function framed(family: "Connect" | "gRPC-web", codec: "proto" | "json"): Protocol {
  return {
    name: `${family}+${codec}`,
    serves: () => true,
    call(call) {
      const { path, kind } = call.method;
      const message = codec === "json" ? Buffer.from(jsonOf(call)) : protobufOf(call);
      if (family === "Connect" && kind === "unary") return post(call, path, codec, message);
      return post(call, path, `${family.toLowerCase()}+${codec}`, enveloped(message));
    },
  };
}

export const grpc: Protocol = {
  name: "gRPC",
  serves: () => true,
  async call(call) {
    const client = new GrpcClient(call.url);
    const enough = Promise.withResolvers<void>();
    let bytes = 0;
    const count = (message: Uint8Array) => {
      bytes += message.length;
      if (bytes >= call.cancelAfterBytes) enough.resolve();
    };
    const stream = client.call(call.method.path, count, { token: call.token });
    stream.send(protobufOf(call));
    stream.end();
    await Promise.race([stream.ended, enough.promise]).finally(() => client.close());
    return bytes;
  },
};

const gatewayPathOf = ({ path }: ServiceMethod): string | undefined =>
  Object.entries(gatewayPaths).find(([, name]) => `/${name}` === path)?.[0];

export const gateway: Protocol = {
  name: "gateway",
  serves: (method) => gatewayPathOf(method) !== undefined,
  call: (call) => post(call, gatewayPathOf(call.method)!, "json", Buffer.from(jsonOf(call))),
};

const webSocket: Protocol = {
  name: "WebSocket",
  serves: gateway.serves,
  async call(call) {
    const socket = new WebSocket(call.url.replace("http", "ws") + gatewayPathOf(call.method), [
      "Bearer",
      call.token,
    ]);
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    let bytes = 0;
    socket.onopen = () => socket.send(jsonOf(call));
    socket.onmessage = ({ data }: { data: string }) => {
      bytes += data.length;
      if (streamError.test(data.slice(0, 16))) reject(new Error(data.slice(0, 1024)));
      else if (bytes >= call.cancelAfterBytes) resolve();
    };
    socket.onclose = ({ code }) =>
      code === 1000 ? resolve() : reject(new Error(`closed with code ${code}`));
    await promise.finally(() => socket.close());
    return bytes;
  },
};

export const protocols: readonly Protocol[] = [
  grpc,
  framed("gRPC-web", "proto"),
  framed("gRPC-web", "json"),
  framed("Connect", "proto"),
  framed("Connect", "json"),
  gateway,
  webSocket,
];
