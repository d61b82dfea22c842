/**
 * The wire formats of Connect and gRPC-web: content types, headers, and how a call's status is encoded.
 * @see https://connectrpc.com/docs/protocol and doc/PROTOCOL-WEB.md in the gRPC repository.
 */
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { codeNames } from "../../../codec/errors/table.ts";
import { messagePrefixBytes } from "../../../transport/grpc-server/deframer.ts";
import { encodeGrpcMessage } from "../../../transport/grpc-server/response-blocks.ts";
import { parseGrpcTimeout } from "../../../transport/grpc-server/timeout.ts";
import { type HttpHeaders, PreparedHead } from "../../../transport/http.ts";
import { putUint32 } from "../../../transport/http2/frame-writer.ts";

export interface Protocol {
  readonly contentType: string;
  readonly isJson: boolean;
  /** Whether both bodies are base64, envelopes included: gRPC-web's text format. */
  readonly isBase64: boolean;
  /** The head of a response with status 200 that is sent at once. */
  readonly head: PreparedHead;
  /** The request header that names a compression algorithm. */
  readonly encodingHeader: string;
  readonly timeoutHeader: string;
  /** Returns milliseconds, or undefined if the header's value is malformed. */
  parseTimeout(value: string): number | undefined;
  /**
   * Encodes the last envelope of a response, which carries the status. Undefined for unary Connect calls,
   * which have no envelopes and report errors with the HTTP status.
   */
  readonly trailer: ((error: EtcdError | undefined) => Uint8Array) | undefined;
}

type Family = Omit<Protocol, "contentType" | "isJson" | "isBase64" | "head">;

const connectUnary: Family = {
  encodingHeader: "content-encoding",
  timeoutHeader: "connect-timeout-ms",
  parseTimeout: (value) => (/^\d{1,10}$/.test(value) ? Number(value) : undefined),
  trailer: undefined,
};

const connectStreaming: Family = {
  ...connectUnary,
  encodingHeader: "connect-content-encoding",
  trailer: (error) => textEnvelope(0x02, JSON.stringify({ error: error && connectError(error) })),
};

const grpcWebOk = textEnvelope(0x80, "grpc-status: 0\r\n");

const grpcWeb: Family = {
  encodingHeader: "grpc-encoding",
  timeoutHeader: "grpc-timeout",
  parseTimeout(value) {
    const timeoutMs = parseGrpcTimeout(value);
    return typeof timeoutMs === "number" ? timeoutMs : undefined;
  },
  trailer(error) {
    if (error === undefined) return grpcWebOk;
    return textEnvelope(
      0x80,
      `grpc-status: ${error.code}\r\ngrpc-message: ${encodeGrpcMessage(error.message)}\r\n`,
    );
  },
};

function byContentType(connect: Family, connectPrefix: string): ReadonlyMap<string, Protocol> {
  const protocols = new Map<string, Protocol>();
  const add = (family: Family, contentType: string) =>
    protocols.set(contentType, {
      ...family,
      contentType,
      isJson: contentType.endsWith("json"),
      isBase64: contentType.includes("-text"),
      head: new PreparedHead(200, { "Content-Type": contentType }),
    });
  for (const codec of ["proto", "json"]) {
    add(connect, `${connectPrefix}${codec}`);
    add(grpcWeb, `application/grpc-web+${codec}`);
  }
  add(grpcWeb, "application/grpc-web-text");
  add(grpcWeb, "application/grpc-web-text+proto");
  return protocols.set("application/grpc-web", protocols.get("application/grpc-web+proto")!);
}

const unaryProtocols = byContentType(connectUnary, "application/");
const streamingProtocols = byContentType(connectStreaming, "application/connect+");

/**
 * The protocol that a `Content-Type` selects for a unary or a streaming method; undefined if there is none.
 */
export function protocolOf(contentType: string, isUnary: boolean): Protocol | undefined {
  const protocols = isUnary ? unaryProtocols : streamingProtocols;
  return (
    protocols.get(contentType) ?? protocols.get(contentType.toLowerCase().replace(/; ?charset=utf-?8$/, ""))
  );
}

/**
 * Validates the protocol's request headers and returns the timeout in milliseconds, if there is one.
 * @throws EtcdError Unimplemented for a compressed request, InvalidArgument for a malformed timeout.
 */
export function checkHeaders(protocol: Protocol, headers: HttpHeaders): number | undefined {
  const encoding = headers.get(protocol.encodingHeader) ?? "identity";
  if (encoding !== "identity") {
    throw new EtcdError(
      GrpcCode.unimplemented,
      `unknown compression "${encoding}": only identity is supported`,
    );
  }
  const timeout = headers.get(protocol.timeoutHeader);
  if (timeout === undefined) return undefined;
  const timeoutMs = protocol.parseTimeout(timeout);
  if (timeoutMs !== undefined) return timeoutMs;
  throw new EtcdError(GrpcCode.invalidArgument, `invalid ${protocol.timeoutHeader}: ${timeout}`);
}

/** Connect's JSON form of an error. Its code names are gRPC's in snake case. */
export function connectError({ code, message }: EtcdError): { code: string; message: string } {
  const name = codeNames[code] ?? "Unknown";
  return { code: name.replaceAll(/\B[A-Z]/g, "_$&").toLowerCase(), message };
}

/** The five bytes that precede a message of `length` bytes. */
export function envelopePrefix(flags: number, length: number): Uint8Array {
  const prefix = new Uint8Array(messagePrefixBytes);
  prefix[0] = flags;
  putUint32(prefix, 1, length);
  return prefix;
}

function textEnvelope(flags: number, text: string): Uint8Array {
  const bytes = Buffer.from(text);
  return Buffer.concat([envelopePrefix(flags, bytes.length), bytes]);
}
