/** A Watch call over the JSON gateway's WebSocket, which unlike gRPC-web can send many requests. */
import { fromBinary, fromJson, type JsonValue, toBinary, toJsonString } from "@bufbuild/protobuf";
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { WatchRequestSchema, WatchResponseSchema } from "../../codec/gen/etcdserverpb/rpc_pb.ts";
import { statusError, type WebRequest } from "./grpc-web.ts";

/**
 * A WebSocket has no backpressure. Above this many unread characters it is closed, and the watch resumes
 * later.
 */
const unreadCharactersMax = 4 * 1024 * 1024;
/**
 * Applies below a path prefix, where an application with WebSockets of its own may never respond. A member
 * always responds, and waiting for it is better than watches that take all of the browser's connections.
 */
const handshakeTimeoutMs = 3_000;

export class WatchSocket {
  readonly #socket: WebSocket;
  readonly #unread: string[] = [];
  #unreadCharacters = 0;
  #isClosed = false;
  #wake: (() => void) | undefined;

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.onmessage = ({ data }) => {
      if (this.#isClosed) return;
      if (this.#unreadCharacters > unreadCharactersMax) return this.#close();
      this.#unread.push(data as string);
      this.#unreadCharacters += (data as string).length;
      this.#wake?.();
    };
  }

  /** Connects. Returns undefined if the handshake fails or times out, or the page's policy forbids it. */
  static open({ url, headers, signal }: WebRequest): Promise<WatchSocket | undefined> {
    const token = headers.find(([name]) => name === "token")?.[1];
    return new Promise<WatchSocket | undefined>((resolve) => {
      signal.throwIfAborted();
      const socket = new WebSocket(`${url.replace("http", "ws")}/v3/watch`, token ? ["Bearer", token] : []);
      const call = new WatchSocket(socket);
      const close = (): void => {
        clearTimeout(timer);
        call.#close();
        resolve(undefined);
      };
      const hasPrefix = new URL(url).pathname !== "/";
      const timer = hasPrefix ? setTimeout(close, handshakeTimeoutMs) : undefined;
      socket.onclose = close;
      socket.onerror = close;
      signal.addEventListener("abort", close);
      socket.onopen = () => {
        clearTimeout(timer);
        resolve(call);
      };
    }).catch(() => undefined);
  }

  send(message: Uint8Array): void {
    if (this.#isClosed) return;
    const schema = WatchRequestSchema;
    this.#socket.send(toJsonString(schema, fromBinary(schema, message), { useProtoFieldName: true }));
  }

  /** Yields the encoded responses. Ends only by throwing an EtcdError. */
  async *responses(): AsyncGenerator<Uint8Array> {
    const schema = WatchResponseSchema;
    for (;;) {
      for (const text of this.#unread.splice(0)) {
        const { result, error } = JSON.parse(text) as {
          result?: JsonValue;
          error?: { code: number; message: string };
        };
        if (result === undefined) throw statusError(error?.code ?? GrpcCode.internal, error?.message ?? text);
        yield toBinary(schema, fromJson(schema, result, { ignoreUnknownFields: true }));
        this.#unreadCharacters -= text.length;
      }
      if (this.#unread.length > 0) continue;
      if (this.#isClosed) throw new EtcdError(GrpcCode.unavailable, "the WebSocket was closed");
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.close();
    this.#wake?.();
  }
}
