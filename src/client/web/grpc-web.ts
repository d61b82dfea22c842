/**
 * One gRPC-web call through `@connectrpc/connect-web`. Messages are already encoded, so the browser build gives
 * the transport `encoded-messages.ts` in place of its protobuf runtime; see scripts/browser-client.ts.
 */
import { ConnectError, type Transport } from "@connectrpc/connect";
import { createGrpcWebTransport } from "@connectrpc/connect-web";
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import { parseReason } from "../../errors/reasons.ts";

export interface WebRequest {
  /** The endpoint's base URL. */
  readonly url: string;
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly headers: readonly (readonly [string, string])[];
  readonly timeoutMs: number | undefined;
  readonly signal: AbortSignal;
}

/** A call ended without a gRPC status. The server may or may not have received it. */
export class NetworkError extends EtcdError {
  constructor(message: string) {
    super(GrpcCode.unavailable, message);
  }
}

export const statusError = (code: number, text: string): EtcdError =>
  new EtcdError(code as GrpcCode, text, { reason: parseReason(text) });

/**
 * Sends one request and yields the responses. On the wire, every kind of call is a server-streaming call.
 * @throws EtcdError with the server's status, or NetworkError.
 */
export async function* grpcWebResponses(
  request: WebRequest,
  message: Uint8Array,
): AsyncGenerator<Uint8Array> {
  const { url, path, headers, timeoutMs, signal } = request;
  const [, typeName, name] = path.split("/");
  const method = { name, parent: { typeName }, methodKind: "server_streaming" } as Parameters<
    Transport["stream"]
  >[0];
  async function* messages() {
    yield message as never;
  }
  try {
    const transport = createGrpcWebTransport({ baseUrl: url });
    const response = await transport.stream(
      method,
      signal,
      timeoutMs,
      Object.fromEntries(headers),
      messages(),
    );
    yield* response.message as AsyncIterable<unknown> as AsyncIterable<Uint8Array>;
  } catch (cause) {
    const { code, rawMessage, metadata } = ConnectError.from(cause);
    throw metadata.has("grpc-status") ? statusError(code, rawMessage) : new NetworkError(rawMessage);
  }
}
