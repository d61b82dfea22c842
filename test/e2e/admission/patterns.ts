/**
 * Clients that try to make a member hold memory or to delay its other clients. All input is valid HTTP, and
 * none of it is fast: each pattern keeps a fixed number of connections, and replaces those that the server
 * closes.
 */
import { connect, type Socket } from "node:net";
import { gzipSync } from "node:zlib";
import { encode } from "../../../src/codec/messages.ts";
import { encodeFields, type Field } from "../../../src/transport/hpack/encoder.ts";
import { clientPreface } from "../../../src/transport/http2/protocol.ts";
import {
  frameBytes,
  grpcFields,
  grpcMessage,
  requestFields,
  uint32,
} from "../../../src/transport/testing/raw-client.ts";

export interface Target {
  readonly clientPort: number;
  readonly metricsPort: number;
  readonly peerPort: number;
  /** A valid token, for the patterns of a user who misbehaves. */
  readonly token: string;
}

/** The keys that the suite writes first: a list of 20 MB, and one value of 1 MB. */
const bigList = { key: Buffer.from("big/"), range_end: Buffer.from("big0") };
export const largeKey = Buffer.from("large");

const putPath = "/etcdserverpb.KV/Put";
const rangePath = "/etcdserverpb.KV/Range";
const watchPath = "/etcdserverpb.Watch/Watch";
const frameBytesMax = 16_384;
const none = Buffer.alloc(0);

/** Connections that are due. At most 500 are opened per second, also after this process has been delayed. */
const due: (() => void)[] = [];
setInterval(() => {
  for (const open of due.splice(0, 5)) open();
}, 10).unref();

/** One promise for each connection that the patterns keep. It resolves at the first attempt to open it. */
export const firstAttempts: Promise<void>[] = [];

/** Keeps `count` connections to `port`, and replaces at most 20 of them per second. */
function keep(count: number, port: number, use: (socket: Socket) => void): void {
  const open = () => {
    const socket = connect({ port, host: "127.0.0.1", noDelay: true }, () => use(socket));
    socket.on("error", () => {});
    socket.on("close", () => setTimeout(() => due.push(open), Math.max(1_000, 50 * count)));
  };
  // A pattern with many connections does not delay the start of the others.
  for (let at = 0; at < count; at++) {
    const turn = new Promise<void>((resolve) => setTimeout(() => due.push(resolve), 2 * at));
    firstAttempts.push(turn.then(open));
  }
}

/** Sends what `next` returns at intervals, unless earlier bytes are still unsent. */
function every(intervalMs: number, socket: Socket, next: () => Uint8Array | string): void {
  const timer = setInterval(() => socket.writableLength === 0 && socket.write(next()), intervalMs);
  socket.on("close", () => clearInterval(timer));
}

/** Reads about `bytesPerSecond`. */
function readSlowly(socket: Socket, bytesPerSecond: number): void {
  socket.on("data", ({ length }) => {
    socket.pause();
    setTimeout(() => socket.resume(), (1_000 * length) / bytesPerSecond);
  });
}

/**
 * An HTTP/2 connection that only writes. With `isReading`, its windows never close; otherwise they never
 * open.
 */
function http2(socket: Socket, isReading: boolean) {
  const window = Buffer.concat([Buffer.of(0, 4), uint32(isReading ? 2 ** 30 : 0)]);
  socket.write(
    Buffer.concat([Buffer.from(clientPreface), frameBytes(4, 0, 0, window), frameBytes(4, 1, 0, none)]),
  );
  socket.write(frameBytes(8, 0, 0, uint32(2 ** 30)));
  socket.resume();
  let id = -1;
  /** The frames of a new stream. Its ID is `lastId()`. */
  const stream = (block: Uint8Array, body: Uint8Array, isEnd: boolean): Buffer => {
    id += 2;
    return Buffer.concat([
      ...headerFrames(id, block, isEnd && body.length === 0),
      ...dataFrames(id, body, isEnd),
    ]);
  };
  return { stream, lastId: () => id };
}

const times = (count: number, make: () => Uint8Array) => Buffer.concat(Array.from({ length: count }, make));
const tokenFields = (token: string | undefined): Field[] => (token === undefined ? [] : [["token", token]]);
const grpcHead = (path: string, token?: string, more: readonly Field[] = []) =>
  encodeFields([...grpcFields(path), ...tokenFields(token), ...more]);
const putOf = (bytes: number) =>
  grpcMessage(encode("PutRequest", { key: largeKey, value: Buffer.alloc(bytes) }));
const postHead = (path: string, bytes: number, token?: string) =>
  `POST ${path} HTTP/1.1\r\nHost: localhost\r\n${token ? `Authorization: ${token}\r\n` : ""}Content-Length: ${bytes}\r\n\r\n`;

function pages(port: number, path: string, isReading: boolean): void {
  const head = encodeFields(requestFields("GET", path));
  keep(1, port, (socket) => {
    const { stream } = http2(socket, isReading);
    const burst = () => times(1_000, () => stream(head, none, true));
    socket.write(burst());
    every(5_000, socket, burst);
  });
}

function slowUploads({ clientPort }: Target, count: number, token?: string): void {
  keep(count, clientPort, (socket) => {
    socket.resume().write(`${postHead("/v3/kv/put", 2_000_000, token)}{"key":"aw==","value":"`);
    every(1_000, socket, () => "A".repeat(10_000));
  });
  const start = putOf(1_500_000).subarray(0, 100);
  keep(count, clientPort, (socket) => {
    socket.write(http2(socket, true).stream(grpcHead(putPath, token), start, false));
    every(1_000, socket, () => frameBytes(0, 0, 1, Buffer.alloc(2_000)));
  });
}

function largeHeads({ clientPort }: Target, token?: string): void {
  const head = grpcHead(putPath, token, [["padding", "~".repeat(60_000)]]);
  keep(1, clientPort, (socket) => {
    const { stream } = http2(socket, true);
    every(50, socket, () => times(10, () => stream(head, none, false)));
  });
}

function connectPieces({ clientPort }: Target, token?: string): void {
  const type: Field = ["content-type", "application/proto"];
  const head = encodeFields([...requestFields("POST", putPath), type, ...tokenFields(token)]);
  keep(1, clientPort, (socket) => {
    const { stream } = http2(socket, true);
    socket.write(times(200, () => stream(head, none, false)));
    const pieces = Buffer.concat(
      Array.from({ length: 200 }, (_, at) => frameBytes(0, 0, 2 * at + 1, Buffer.of(0))),
    );
    every(10, socket, () => pieces);
  });
}

function incompleteHeads(port: number, count: number, bytes: number): void {
  const head = Buffer.from(`GET / HTTP/1.1\r\nHost: localhost\r\nPadding: ${"a".repeat(bytes)}`);
  keep(count, port, (socket) => socket.resume().write(head));
}

/** Requests on which a member waits, because their token belongs to a log entry that does not exist yet. */
function waitingRequests({ clientPort }: Target, cancels: boolean): void {
  const head = grpcHead(putPath, "unknown.999999999");
  const body = putOf(60_000);
  keep(4, clientPort, (socket) => {
    const { stream, lastId } = http2(socket, true);
    const cancel = () => (cancels ? frameBytes(3, 0, lastId(), uint32(8)) : none);
    every(20, socket, () => Buffer.concat([stream(head, body, true), cancel()]));
  });
}

/**
 * Like `waitingRequests`, in ways that end the call or bypass the charge of a unary request while its handler
 * holds it.
 */
function abandonedRequests({ clientPort }: Target): void {
  const token = "unknown.999999999";
  const watchOf = (bytes: number) =>
    encode("WatchRequest", { create_request: { key: Buffer.alloc(bytes, 1) } });
  const compressed = grpcMessage(gzipSync(watchOf(1_500_000))).fill(1, 0, 1);
  const tooLarge = Buffer.concat([Buffer.of(0), uint32(2 ** 30)]);
  for (const [head, body] of [
    [grpcHead(putPath, token), Buffer.concat([putOf(60_000), tooLarge])],
    [grpcHead("/v3lockpb.Lock/Lock", token), putOf(60_000)],
    [grpcHead(watchPath, token, [["padding", "~".repeat(60_000)]]), grpcMessage(watchOf(1))],
    [grpcHead(watchPath, token, [["grpc-encoding", "gzip"]]), compressed],
  ] as const) {
    keep(10, clientPort, (socket) => {
      const { stream, lastId } = http2(socket, true);
      const cancelled = () =>
        Buffer.concat([stream(head, body, false), frameBytes(3, 0, lastId(), uint32(8))]);
      every(100, socket, cancelled);
    });
  }
}

/** Short transactions with many values, which take long to convert. */
function denseJson({ clientPort }: Target, token?: string): void {
  const body = JSON.stringify({ success: Array(400).fill({ request_range: {} }) });
  const request = postHead("/v3/kv/txn", body.length, token) + body;
  keep(300, clientPort, (socket) => {
    socket.on("data", () => setTimeout(() => socket.write(request), 1_000)).write(request);
  });
}

/**
 * The patterns of the first group need no credentials. Those of the second are open to anyone while
 * authentication is disabled.
 */
export const patterns: Readonly<Record<string, (target: Target) => void>> = {
  scrapes: ({ metricsPort }) => pages(metricsPort, "/metrics", true),
  "many-scrapers": ({ metricsPort }) => {
    const head = encodeFields(requestFields("GET", "/metrics"));
    keep(50, metricsPort, (socket) => {
      const { stream } = http2(socket, true);
      every(250, socket, () => stream(head, none, true));
    });
  },
  "unread-pages": ({ clientPort, metricsPort }) => {
    pages(clientPort, "/openapi.json", false);
    pages(metricsPort, "/metrics", false);
    const pipelined = "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(1_000);
    keep(20, metricsPort, (socket) => socket.pause().write(pipelined));
  },
  "slow-uploads": (target) => slowUploads(target, 5),
  "waiting-handlers": (target) => waitingRequests(target, false),
  "cancelled-calls": (target) => waitingRequests(target, true),
  "abandoned-requests": abandonedRequests,
  "decoded-headers": (target) => largeHeads(target),
  "incomplete-heads": ({ clientPort }) => incompleteHeads(clientPort, 3_000, 60_000),
  "incomplete-header-blocks": ({ clientPort }) => {
    const frames = [1, 9, 9].map((type) => frameBytes(type, 0, 1, Buffer.alloc(frameBytesMax)));
    keep(300, clientPort, (socket) => http2(socket, true) && socket.write(Buffer.concat(frames)));
  },
  "connect-pieces": (target) => connectPieces(target),
  "dense-json": (target) => denseJson(target),
  "bad-tokens": ({ clientPort }) => {
    const [head, body] = [grpcHead(putPath, "bad"), putOf(10)];
    keep(2, clientPort, (socket) => {
      const { stream } = http2(socket, true);
      every(100, socket, () => times(100, () => stream(head, body, true)));
    });
  },
  "peer-port": ({ peerPort }) => {
    incompleteHeads(peerPort, 300, 16_000);
    const pipelined = "GET /members HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(1_000);
    keep(10, peerPort, (socket) => every(100, socket.pause(), () => pipelined));
    const upload = postHead("/leases", 65_000) + "a".repeat(64_000);
    keep(100, peerPort, (socket) => socket.resume().write(upload));
  },

  "slow-readers": ({ clientPort, token }) => {
    const request = grpcMessage(encode("RangeRequest", bigList));
    keep(3, clientPort, (socket) => {
      socket.write(http2(socket, true).stream(grpcHead(rangePath, token), request, true));
      readSlowly(socket, 375_000);
    });
  },
  "user-slow-uploads": (target) => slowUploads(target, 10, target.token),
  "user-decoded-headers": (target) => largeHeads(target, target.token),
  "user-connect-pieces": (target) => connectPieces(target, target.token),
  "user-dense-json": (target) => denseJson(target, target.token),
  "user-watchers": ({ clientPort, token }) => {
    const create = grpcMessage(encode("WatchRequest", { create_request: { key: Buffer.alloc(4_000, "w") } }));
    keep(1, clientPort, (socket) => {
      socket.write(http2(socket, true).stream(grpcHead(watchPath, token), none, false));
      every(20, socket, () => times(50, () => frameBytes(0, 0, 1, create)));
    });
  },
  "user-unread-gets": ({ clientPort, token }) => {
    const request = grpcMessage(encode("RangeRequest", { key: largeKey }));
    keep(100, clientPort, (socket) => {
      const { stream } = http2(socket, false);
      socket.write(times(5, () => stream(grpcHead(rangePath, token), request, true)));
    });
  },
  "user-unread-replays": ({ clientPort, token }) => {
    const create = grpcMessage(
      encode("WatchRequest", { create_request: { ...bigList, start_revision: 1n } }),
    );
    keep(100, clientPort, (socket) =>
      socket.write(http2(socket, false).stream(grpcHead(watchPath, token), create, false)),
    );
  },
};

/** A HEADERS frame, and the CONTINUATION frames that `block` needs. */
function* headerFrames(id: number, block: Uint8Array, isEnd: boolean): Generator<Buffer> {
  for (let at = 0; at < block.length; at += frameBytesMax) {
    const isFirst = at === 0;
    const endHeaders = at + frameBytesMax >= block.length ? 4 : 0;
    const endStream = isFirst && isEnd ? 1 : 0;
    yield frameBytes(isFirst ? 1 : 9, endHeaders | endStream, id, block.subarray(at, at + frameBytesMax));
  }
}

function* dataFrames(id: number, body: Uint8Array, isEnd: boolean): Generator<Buffer> {
  for (let at = 0; at < body.length; at += frameBytesMax) {
    const endStream = isEnd && at + frameBytesMax >= body.length ? 1 : 0;
    yield frameBytes(0, endStream, id, body.subarray(at, at + frameBytesMax));
  }
}
