/**
 * Connect and gRPC-web as a framing layer over the gRPC handlers. Protobuf messages pass through as bytes;
 * JSON is converted in steps, as in the gateway.
 *
 * Request streams (Watch, LeaseKeepAlive) work over both HTTP versions. A browser can send only one request
 * and then read, so it calls them as server-streaming methods, which is identical on the wire.
 */

import { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { schemaOf } from "../../../codec/messages.ts";
import type { ServiceMethod } from "../../../codec/services.ts";
import type { GrpcRoutes, Peer } from "../../../transport/grpc.ts";
import type { CallRecords } from "../../../transport/grpc-server/call-records.ts";
import { messagePrefixBytes } from "../../../transport/grpc-server/deframer.ts";
import {
  CompleteResponse,
  type HttpRequest,
  type HttpResponse,
  inOneChunk,
} from "../../../transport/http.ts";
import { BatchedMessage } from "../../../transport/local/batched-message.ts";
import { LocalCall, type ResponseMessage, sizeOf } from "../../../transport/local/local-call.ts";
import { encodeBase64, encodeBase64Chunks } from "../base64-body.ts";
import { type Conversions, RequestConverter } from "../json/convert-request.ts";
import { jsonBytesMax, parseDocument, parseIfSmall } from "../json/requests.ts";
import { isSingleStep, messageJson, writeMessage } from "../json/responses.ts";
import { streamJson, unsharedBytesMax } from "../json/stream-json.ts";
import { elementCheckOf } from "../json/value-splitter.ts";
import { needsIdentity, readBody } from "../request-body.ts";
import { httpStatusOf, messageTooLarge } from "../status.ts";
import { textResponse } from "../text-response.ts";
import {
  isWithinBudget,
  type Measured,
  measure,
  runStep,
  streamOf,
  unbufferedHeaders,
  yieldIfOverBudget,
} from "../text-stream.ts";
import { checkHeaders, connectError, envelopePrefix, type Protocol, protocolOf } from "./protocols.ts";
import { EnvelopeReader, singleMessageReader } from "./request-framing.ts";

export interface ConnectOptions {
  readonly routes: GrpcRoutes;
  readonly heavyWork: Conversions;
  readonly records?: CallRecords | undefined;
  /** Maximum size of a request message, as protobuf. */
  readonly maxReceiveBytes: number;
}

/** Response parts are coalesced into HTTP chunks of about this size. */
const chunkBytes = 64 * 1024;
const jsonOptions = { camelCase: true };

/** Serves one Connect or gRPC-web call. RPC errors are reported in the protocol's format. */
export function serveConnect(
  request: HttpRequest,
  method: ServiceMethod,
  peer: Peer,
  options: ConnectOptions,
): HttpResponse | Promise<HttpResponse> {
  if (request.method !== "POST") return new Response(null, { status: 405, headers: { Allow: "POST" } });

  const { headers, body } = request;
  const protocol = protocolOf(headers.get("content-type") ?? "", method.kind === "unary");
  if (protocol === undefined) return new Response(null, { status: 415 });

  try {
    const { routes, records } = options;
    const timeoutMs = checkHeaders(protocol, headers);
    const call = new LocalCall(routes, {
      path: method.path,
      metadata: headers,
      peer,
      timeoutMs,
      records,
      acceptsBatches: true,
    });
    request.onAbort((reason) => call.cancel(reason));
    const exchange = { call, method, protocol, options };

    const message = method.kind === "unary" ? commonMessage(exchange, body.peek()) : undefined;
    if (message !== undefined) {
      body.cancel();
      return call.invoke(message, (outcome) =>
        outcome instanceof EtcdError ? errorResponse(protocol, outcome) : respond(exchange, outcome),
      );
    }

    const forward = method.kind === "bidi_streaming" ? forwardRequestStream : forwardSingleRequest;
    forward(exchange, request).catch((error: unknown) => call.fail(EtcdError.from(error)));
    return call.next().then(
      (first) => respond(exchange, first),
      (cause: unknown) => errorResponse(protocol, cause),
    );
  } catch (cause) {
    return errorResponse(protocol, cause);
  }
}

function errorResponse(protocol: Protocol, cause: unknown): HttpResponse {
  const error = EtcdError.from(cause);
  if (protocol.trailer) return completeResponse(protocol, [protocol.trailer(error)]);
  return textResponse(JSON.stringify(connectError(error)), httpStatusOf(error.code), {
    "Content-Type": "application/json",
  });
}

function completeResponse({ head, isBase64 }: Protocol, parts: readonly Uint8Array[]): CompleteResponse {
  return new CompleteResponse(head, isBase64 ? [encodeBase64(Buffer.concat(parts))] : parts);
}

interface Exchange {
  readonly call: LocalCall;
  readonly method: ServiceMethod;
  readonly protocol: Protocol;
  readonly options: ConnectOptions;
}

/**
 * The message of a unary request whose entire `body` has arrived and needs no waiting. Returns undefined for
 * any other request, including every invalid one, which `forwardSingleRequest` then reads.
 */
function commonMessage(exchange: Exchange, body: Uint8Array | undefined): Uint8Array | undefined {
  const { call, method, protocol, options } = exchange;
  if (body === undefined || protocol.isBase64 || needsIdentity(call.peer, body)) return undefined;

  let message = protocol.trailer === undefined ? body : unwrapEnvelope(body);
  if (message === undefined) return undefined;

  if (protocol.isJson) {
    if (!isWithinBudget()) return undefined;
    message = parseIfSmall(schemaOf(method.input), message);
  }

  if (message === undefined || message.length > options.maxReceiveBytes) return undefined;
  return message;
}

/** Returns undefined unless `body` is exactly one envelope with an uncompressed message. */
function unwrapEnvelope(body: Uint8Array): Uint8Array | undefined {
  if (body.length < messagePrefixBytes) return undefined;

  const flags = body[0];
  const length = (body[1]! << 24) | (body[2]! << 16) | (body[3]! << 8) | body[4]!;
  if (flags !== 0 || length !== body.length - messagePrefixBytes) return undefined;
  return body.subarray(messagePrefixBytes);
}

/** Passes the request to the handler, which therefore runs only once the body is complete and valid. */
async function forwardSingleRequest(exchange: Exchange, request: HttpRequest): Promise<void> {
  const { call, protocol } = exchange;
  const messageBytesMax = requestBytesMax(exchange);
  const decode = createDecoder(exchange, request);
  const reader = singleMessageReader(protocol, messageBytesMax);
  const partialBytes = () => reader.heldBytes;

  let message: Uint8Array | undefined;
  for await (const chunk of readBody(request, { call, messageBytesMax, partialBytes })) {
    if (call.isOver) return;

    // The message is decoded inside the loop, where the body is still charged to the request budget.
    if (chunk === undefined) message = await decode(reader.end());
    else reader.append(chunk);
  }
  await call.send(message!);
}

/** Passes each request to the handler as it arrives. */
async function forwardRequestStream(exchange: Exchange, request: HttpRequest): Promise<void> {
  const { call, protocol } = exchange;
  const messageBytesMax = requestBytesMax(exchange);
  const decode = createDecoder(exchange, request);
  const envelopes = new EnvelopeReader(protocol, messageBytesMax);
  const partialBytes = () => envelopes.heldBytes;

  for await (const chunk of readBody(request, { call, messageBytesMax, partialBytes })) {
    if (call.isOver) return;
    if (chunk === undefined) {
      envelopes.end();
      return call.halfClose();
    }

    envelopes.append(chunk);
    for (let message = envelopes.take(); message; message = envelopes.take()) {
      await call.send(await decode(message));
      await yieldIfOverBudget();
    }
  }
}

/** Maximum size of a request message in the protocol's encoding. */
function requestBytesMax({ protocol, options }: Exchange): number {
  return protocol.isJson ? jsonBytesMax(options.maxReceiveBytes) : options.maxReceiveBytes;
}

/** Returns the function that converts a request message from the protocol's encoding to protobuf. */
function createDecoder(
  exchange: Exchange,
  request: HttpRequest,
): (message: Uint8Array) => Uint8Array | Promise<Uint8Array> {
  const { call, method, protocol, options } = exchange;
  if (!protocol.isJson) return (message) => message;

  const converter = new RequestConverter(request, call, options.heavyWork);
  const checkElements = elementCheckOf(options.routes, method.path);
  return async (json) => {
    const steps = parseDocument(schemaOf(method.input), json, requestBytesMax(exchange), { checkElements });
    const message = await converter.convert(json, steps);
    if (message.length > options.maxReceiveBytes) {
      throw messageTooLarge(message.length, options.maxReceiveBytes);
    }
    return message;
  };
}

/** Responds once the first response message is known. `first` is undefined if the call ended without one. */
function respond(
  exchange: Exchange,
  first: ResponseMessage | undefined,
): HttpResponse | Promise<HttpResponse> {
  return exchange.protocol.isJson ? runStep(() => responseOf(exchange, first)) : responseOf(exchange, first);
}

function responseOf(exchange: Exchange, first: ResponseMessage | undefined): HttpResponse {
  const { call, method, protocol } = exchange;
  if (method.kind === "unary" && first !== undefined && isSingleStep(first)) {
    call.release();
    const parts = protocol.isJson ? [messageJson(schemaOf(method.output), first, jsonOptions)] : first;
    if (protocol.trailer === undefined) return new CompleteResponse(protocol.head, parts);
    return completeResponse(protocol, [
      envelopePrefix(0, sizeOf(parts)),
      ...parts,
      protocol.trailer(undefined),
    ]);
  }

  const chunks = responseChunks(exchange, first);
  const body = streamOf(
    async () => (await chunks.next()).value,
    () => call.cancel(),
  );
  return new Response(body, { headers: { "Content-Type": protocol.contentType, ...unbufferedHeaders } });
}

/**
 * Every message is one HTTP chunk. A message counts against the connection's send budget until its last part
 * is read.
 */
async function* responseChunks(
  exchange: Exchange,
  first: ResponseMessage | undefined,
): AsyncGenerator<Uint8Array, undefined> {
  const { call, protocol } = exchange;
  const onWire = (chunks: Iterable<Uint8Array>) => (protocol.isBase64 ? encodeBase64Chunks(chunks) : chunks);
  let error: EtcdError | undefined;
  let isInMessage = false;
  try {
    for (let message = first; message; message = await call.next()) {
      const { length, parts } = await encode(exchange, message);
      const wireBytes = protocol.isBase64 ? 4 * Math.ceil(length / 3) : length;
      isInMessage = true;
      yield* inOneChunk(wireBytes, onWire(coalesce(parts)));
      isInMessage = false;
    }
  } catch (cause) {
    call.cancel(cause);
    // Where no trailer can follow, only an aborted response shows that the body is incomplete.
    if (protocol.trailer === undefined || isInMessage) throw cause;
    error = EtcdError.from(cause);
  }
  if (protocol.trailer) yield* onWire([protocol.trailer(error)]);
  return undefined;
}

/** One response message in the protocol's encoding, with its envelope prefix if the protocol has one. */
async function encode({ method, protocol }: Exchange, message: ResponseMessage): Promise<Measured> {
  const { length, parts } = protocol.isJson
    ? await convertToJson(method, message)
    : { length: sizeOf(message), parts: message };
  if (protocol.trailer === undefined) return { length, parts };

  const prefix = envelopePrefix(0, length);
  return { length: prefix.length + length, parts: prefixed(prefix, parts) };
}

function convertToJson(method: ServiceMethod, message: ResponseMessage): Measured | Promise<Measured> {
  const generate = () => writeMessage(schemaOf(method.output), message, jsonOptions);
  if (message instanceof BatchedMessage) return measure(generate);

  const mayShare = method.kind !== "unary" && sizeOf(message) > unsharedBytesMax;
  return mayShare ? streamJson(`connect ${method.path}`, message, generate) : measure(generate);
}

function* prefixed(prefix: Uint8Array, parts: Iterable<Uint8Array>): Generator<Uint8Array> {
  yield prefix;
  yield* parts;
}

/**
 * Joins small parts into chunks. Large parts pass through without being copied, and so do empty ones, which
 * are pauses.
 */
function* coalesce(parts: Iterable<Uint8Array>): Generator<Uint8Array> {
  let held: Uint8Array[] = [];
  let heldBytes = 0;
  for (const part of parts) {
    if (part.length === 0) {
      yield part;
      continue;
    }

    if (heldBytes > 0 && heldBytes + part.length > chunkBytes) {
      yield held.length === 1 ? held[0]! : Buffer.concat(held);
      held = [];
      heldBytes = 0;
    }
    held.push(part);
    heldBytes += part.length;
  }
  if (heldBytes > 0) yield held.length === 1 ? held[0]! : Buffer.concat(held);
}
