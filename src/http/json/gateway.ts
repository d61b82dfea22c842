/**
 * The JSON gateway: `POST /v3/kv/put {"key": "Zm9v", "value": "YmFy"}`. It matches grpc-gateway as etcd
 * configures it: bytes are base64, 64-bit integers are strings, field names are those of the .proto files,
 * and default values are omitted. Requests may also use camelCase names, and unknown fields are ignored. A
 * streaming response has one `{"result": ...}` per line.
 *
 * etclite extension: with `?keys=utf8`, bytes are plain text in both directions (see `plainTextOf`).
 */
import type { Context, Hono } from "hono";
import { methodsOf, type ServiceTable, type TableMethod } from "../../codec/message-table.ts";
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import type { GrpcRoutes, Metadata, Peer } from "../../transport/grpc.ts";
import type { CallRecords } from "../../transport/grpc-server/call-records.ts";
import { parseGrpcTimeout } from "../../transport/grpc-server/timeout.ts";
import { LocalCall } from "../../transport/local/local-call.ts";
import { readBody } from "../request-body.ts";
import { httpStatusOf, messageTooLarge } from "../status.ts";
import { bufferingHeader, encodeJoined, runSteps, streamOf, yieldIfOverBudget } from "../text-stream.ts";
import { fromBase64, jsonBytesMax, parseMessage } from "./parse-message.ts";
import { gatewayPaths } from "./paths.ts";
import { ValueSplitter } from "./value-splitter.ts";
import { chunkCharacters, escapeHtml, type WriteOptions, writeMessage } from "./write-message.ts";

export interface GatewayOptions {
  readonly services: readonly ServiceTable[];
  readonly routes: GrpcRoutes;
  readonly peerOf: (context: Context) => Peer;
  /** Records call statistics. */
  readonly records?: CallRecords | undefined;
  /** Maximum size of a request message, as protobuf. */
  readonly maxReceiveBytes: number;
}

/** Adds the gateway's paths to `app`. */
export function addGateway(app: Hono, options: GatewayOptions): void {
  const methods = new Map(options.services.flatMap(methodsOf).map((method) => [method.path, method]));
  const served = new Map<string, TableMethod>();
  for (const [path, name] of Object.entries(gatewayPaths)) {
    const method = methods.get(`/${name}`);
    if (method) served.set(path, method);
  }
  const serve = async (context: Context, prefix: string): Promise<Response> => {
    const method = served.get(`/v3${unescaped(new URL(context.req.url).pathname).slice(prefix.length)}`);
    if (method === undefined) return errorResponse(new EtcdError(GrpcCode.notFound, "Not Found"));
    if (context.req.method !== "POST") {
      return errorResponse(new EtcdError(GrpcCode.unimplemented, "Method Not Allowed"));
    }
    try {
      return await new Exchange(context, method, options).respond();
    } catch (error) {
      return errorResponse(EtcdError.from(error));
    }
  };
  app.all("/v3/*", (context) => serve(context, "/v3"));
  app.all("/v3beta/*", (context) => serve(context, "/v3beta"));
}

/**
 * One HTTP request and its response. An error thrown before the response has started becomes an error
 * response.
 */
class Exchange {
  readonly #method: TableMethod;
  readonly #options: GatewayOptions;
  readonly #request: Request;
  readonly #isPlain: boolean;
  readonly #peer: Peer;

  constructor(context: Context, method: TableMethod, options: GatewayOptions) {
    this.#method = method;
    this.#options = options;
    this.#request = context.req.raw;
    this.#isPlain = context.req.query("keys") === "utf8";
    // As in etcd, whose gateway is a proxy, a client certificate does not identify a user here. Users must
    // send a token.
    this.#peer = { ...options.peerOf(context), certificateCommonName: undefined };
  }

  async respond(): Promise<Response> {
    const timeoutMs = timeoutOf(this.#request);
    if (this.#method.kind === "bidi_streaming") {
      const call = this.#open(timeoutMs);
      void this.#sendAll(call);
      return this.#streamingResponse(call);
    }
    const message = await this.#firstMessage();
    const call = this.#open(timeoutMs);
    void call.send(message);
    return this.#method.kind === "unary" ? this.#unaryResponse(call) : this.#streamingResponse(call);
  }

  #open(timeoutMs: number | undefined): LocalCall {
    const { routes, records } = this.#options;
    const { signal, headers } = this.#request;
    const { path } = this.#method;
    const metadata = metadataOf(headers);
    const call = new LocalCall(routes, { path, metadata, peer: this.#peer, timeoutMs, records });
    if (signal.aborted) call.cancel(signal.reason);
    else signal.addEventListener("abort", () => call.cancel(signal.reason), { once: true });
    return call;
  }

  // ---- request ----

  /**
   * Returns the first message of the body, or an empty message if there is none. The rest of the body is
   * ignored.
   */
  async #firstMessage(): Promise<Uint8Array> {
    for await (const message of this.#messages()) return message;
    return new Uint8Array(0);
  }

  /**
   * Forwards all request messages. As in etcd's gateway, a malformed body half-closes the call and responses
   * continue.
   */
  async #sendAll(call: LocalCall): Promise<void> {
    try {
      for await (const message of this.#messages()) {
        await call.send(message);
        if (call.isOver) return;
      }
    } catch {
      // Half-closed below.
    }
    call.halfClose();
  }

  async *#messages(): AsyncGenerator<Uint8Array, void, undefined> {
    const messageBytesMax = jsonBytesMax(this.#options.maxReceiveBytes);
    const splitter = new ValueSplitter(messageBytesMax);
    const options = { peer: this.#peer, messageBytesMax, partialBytes: () => splitter.partialBytes };
    for await (const chunk of readBody(this.#request, options)) {
      for (const value of splitter.pushInSteps(chunk)) {
        if (value === undefined) await yieldIfOverBudget();
        else yield this.#parse(value);
      }
    }
    const last = splitter.end();
    if (last !== undefined) yield this.#parse(last);
  }

  async #parse(value: Uint8Array): Promise<Uint8Array> {
    const bytesOf = this.#isPlain ? bytesOfPlainText : fromBase64;
    const message = await runSteps(parseMessage(this.#method.input, value, bytesOf));
    const { maxReceiveBytes } = this.#options;
    if (message.length > maxReceiveBytes) throw messageTooLarge(message.length, maxReceiveBytes);
    return message;
  }

  // ---- response ----

  async #unaryResponse(call: LocalCall): Promise<Response> {
    const message = (await call.next()) ?? [];
    const chunks = writeMessage(this.#method.output, message, this.#writeOptions);
    const first = chunks.next().value as string;
    const second = chunks.next();
    if (second.done) {
      call.release();
      return new Response(first, { headers: { ...okHeaders, ...lengthOf(first) } });
    }
    const all = (function* () {
      yield first;
      yield second.value;
      yield* chunks;
    })();
    return new Response(
      streamOf(
        async () => {
          const chunk = all.next().value as string | undefined;
          if (chunk === undefined) call.release();
          return chunk;
        },
        () => call.release(),
      ),
      { headers: okHeaders },
    );
  }

  /** Streams the responses as lines. Waits for the first message, because it determines the HTTP status. */
  async #streamingResponse(call: LocalCall): Promise<Response> {
    let first: readonly Uint8Array[] | undefined;
    try {
      first = await call.next();
      if (first === undefined) return new Response(null, { status: 200 });
    } catch (error) {
      const { code, message } = EtcdError.from(error);
      const headers = { "Content-Type": "application/json" };
      return new Response(errorLine(code, message), { status: httpStatusOf(code), headers });
    }
    // Each message is one write and therefore one HTTP chunk, as in etcd: etcd3gw and etcd3-py parse chunk by chunk.
    const next = async (): Promise<string | Uint8Array | undefined> => {
      try {
        const message = first ?? (await call.next());
        first = undefined;
        return message && (await encodeJoined(this.#line(message)));
      } catch (error) {
        if (failed) return undefined;
        failed = true;
        const { code, message } = EtcdError.from(error);
        return errorLine(code, message);
      }
    };
    let failed = false;
    return new Response(
      streamOf(next, () => call.cancel()),
      { headers: { ...okHeaders, [bufferingHeader]: "no" } },
    );
  }

  *#line(message: readonly Uint8Array[]): Generator<string, void, undefined> {
    const options = { ...this.#writeOptions, escapeHtml: true };
    let buffered = '{"result":';
    for (const chunk of writeMessage(this.#method.output, message, options)) {
      if (buffered.length >= chunkCharacters) {
        yield buffered;
        buffered = "";
      }
      buffered += chunk;
    }
    yield `${buffered}}\n`;
  }

  get #writeOptions(): WriteOptions {
    return this.#isPlain ? { textOf: plainTextOf } : {};
  }
}

function unescaped(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}

const okHeaders = {
  "Content-Type": "application/json",
  "Grpc-Metadata-Content-Type": "application/grpc",
};

const lengthOf = (text: string) => ({ "Content-Length": String(Buffer.byteLength(text)) });

/**
 * Returns the `Grpc-Timeout` header in milliseconds.
 * @throws EtcdError InvalidArgument if it is malformed.
 */
function timeoutOf(request: Request): number | undefined {
  const text = request.headers.get("grpc-timeout");
  if (text === null) return undefined;
  const timeout = parseGrpcTimeout(text);
  if (typeof timeout === "number") return timeout;
  throw new EtcdError(GrpcCode.invalidArgument, `invalid grpc-timeout: ${text}`);
}

const errorLine = (code: number, message: string): string =>
  `${escapeHtml(JSON.stringify({ error: { code, message } }))}\n`;

function errorResponse({ code, message }: EtcdError): Response {
  const body = JSON.stringify({ code, message });
  const headers: Record<string, string> = { "Content-Type": "application/json", ...lengthOf(body) };
  if (code === GrpcCode.unauthenticated) headers["WWW-Authenticate"] = message;
  return new Response(body, { status: httpStatusOf(code), headers });
}

const prefix = "grpc-metadata-";

/**
 * Converts HTTP headers to gRPC metadata as grpc-gateway does: `Authorization` is kept, and `Grpc-Metadata-X`
 * becomes `x`.
 */
function metadataOf(headers: Headers): Metadata {
  const entries = new Map<string, string>();
  for (const [name, value] of headers) {
    if (name === "authorization") entries.set(name, value);
    else if (name.startsWith(prefix)) entries.set(name.slice(prefix.length), value);
  }
  return { get: (name) => entries.get(name), entries: () => entries };
}

const marker = "base64:";
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

/**
 * Encodes bytes as plain text, for hand-written requests (`?keys=utf8`). Bytes that are not valid UTF-8, or
 * that themselves start with `base64:`, are written as `base64:...`. Input with that prefix is decoded as
 * base64.
 */
function plainTextOf(bytes: Uint8Array): string {
  try {
    const text = decoder.decode(bytes);
    if (!text.startsWith(marker)) return text;
  } catch {
    // Not UTF-8.
  }
  return marker + Buffer.from(bytes).toString("base64");
}

function bytesOfPlainText(text: string): Uint8Array | undefined {
  return text.startsWith(marker) ? fromBase64(text.slice(marker.length)) : encoder.encode(text);
}
