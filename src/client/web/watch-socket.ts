/** A Watch call over the JSON gateway's WebSocket, which unlike gRPC-web can send many requests. */
import { layoutOf, type MessageTable, plainTable, type TableField } from "../../codec/message-table.ts";
import { decode, encode } from "../../codec/messages.ts";
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import { watch } from "../methods/watch.ts";
import { statusError, type WebRequest } from "./grpc-web.ts";

/** A WebSocket has no backpressure. Above this many unread characters it is closed, and the watch resumes later. */
const unreadCharactersMax = 4 * 1024 * 1024;

type Fields = Record<string, unknown>;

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

  /** Connects. Returns undefined if a proxy or the page's policy does not allow WebSockets. */
  static open({ url, headers, signal }: WebRequest): Promise<WatchSocket | undefined> {
    const token = headers.find(([name]) => name === "token")?.[1];
    return new Promise<WatchSocket | undefined>((resolve) => {
      signal.throwIfAborted();
      const socket = new WebSocket(`${url.replace("http", "ws")}/v3/watch`, token ? ["Bearer", token] : []);
      const call = new WatchSocket(socket);
      const close = (): void => {
        call.#close();
        resolve(undefined);
      };
      socket.onclose = close;
      socket.onerror = close;
      signal.addEventListener("abort", close);
      socket.onopen = () => resolve(call);
    }).catch(() => undefined);
  }

  send(message: Uint8Array): void {
    if (this.#isClosed) return;
    const request = decode(watch.request, message);
    this.#socket.send(JSON.stringify(convert(plainTable(watch.request), request, toJson)));
  }

  /** Yields the encoded responses. Ends only by throwing an EtcdError. */
  async *responses(): AsyncGenerator<Uint8Array> {
    for (;;) {
      for (const text of this.#unread.splice(0)) {
        const { result, error } = JSON.parse(text) as {
          result?: Fields;
          error?: { code: number; message: string };
        };
        if (result === undefined) throw statusError(error?.code ?? GrpcCode.internal, error?.message ?? text);
        yield encode(watch.response, convert(plainTable(watch.response), result, fromJson));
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

/** Copies a message with `scalar` applied to each value. Plain messages and the gateway use the same names. */
function convert(
  table: MessageTable,
  message: object,
  scalar: (field: TableField, value: unknown) => unknown,
): Fields {
  const converted: Fields = {};
  for (const field of layoutOf(table).fields) {
    const value = (message as Fields)[field.name];
    if (value === undefined || value === null) continue;
    const one = (item: unknown) =>
      field.message ? convert(field.message, item as Fields, scalar) : scalar(field, item);
    converted[field.name] = field.isRepeated ? (value as unknown[]).map(one) : one(value);
  }
  return converted;
}

function toJson(_field: TableField, value: unknown): unknown {
  if (value instanceof Uint8Array)
    return btoa(Array.from(value, (byte) => String.fromCharCode(byte)).join(""));
  return typeof value === "bigint" ? String(value) : value;
}

function fromJson(field: TableField, value: unknown): unknown {
  if (field.enum) return field.enum.numbers[value as string] ?? value;
  if (field.scalar === "int64" || field.scalar === "uint64") return BigInt(value as string);
  if (field.scalar !== "bytes") return value;
  const text = atob(value as string);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  return bytes;
}
