import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { createRequire } from "node:module";
import type { Socket } from "node:net";
import { collectSoon } from "../../runtime/release-memory.ts";
import type { Peer } from "../grpc.ts";
import { UnsentBytes } from "../http2/unsent-bytes.ts";
import { IdleSockets } from "../listen/idle-sockets.ts";
import type { CoarseTimers } from "../timers/coarse-timers.ts";
import { BodyQueue } from "./body-queue.ts";
import { type Http1Head, readHead } from "./http1-head.ts";
import { Http1Response } from "./http1-response.ts";
import type { FetchService } from "./http2-exchange.ts";
import { plainResponse, runHandler } from "./respond.ts";

/** Beyond this many bytes of a request body, the socket is read only on demand. */
const readAheadBytes = 16 * 1024;
const collectAfterBytes = 32 * 1024 * 1024;

/** Only Bun's handle has `pause`; `Socket.resume` undoes it. */
type BunSocket = Socket & { readonly _handle?: { pause?(): void } };

interface Connection {
  readonly peer: Peer;
  readonly unsent: UnsentBytes;
  /** Number of requests in progress. An open WebSocket counts as one. */
  activeRequests: number;
}

/**
 * Serves the sockets that the listener has identified as HTTP/1.1. node:http parses the requests but never
 * listens, so its timeouts are inactive. No other timeouts apply: clients keep idle connections for later
 * use, and a head that arrives byte by byte costs no more than an idle connection.
 */
export class Http1Server {
  readonly #service: FetchService;
  readonly #timers: CoarseTimers;
  #lazyServer: Server | undefined;
  readonly #connections = new Map<Socket, Connection>();
  /** Connections that have not yet sent a request head. */
  readonly newConnections: IdleSockets;
  /** Connections that are idle between requests. */
  readonly idle: IdleSockets;
  readonly #onIdle: () => void;
  #discardedBytes = 0;
  #isStopping = false;
  /** Set by `closeIdle`: connections are closed as soon as they become idle. */
  #closesWhenIdle = false;

  /** `onIdle` is called when the last connection is closed. */
  constructor(service: FetchService, timers: CoarseTimers, onIdle: () => void) {
    this.#onIdle = onIdle;
    this.#service = service;
    this.#timers = timers;
    this.newConnections = new IdleSockets(service.limits.newConnectionsMax, timers);
    this.idle = new IdleSockets(service.limits.idleMax, timers);
  }

  /**
   * Created on the first connection, so that a server used only over gRPC or in-process never loads
   * node:http.
   */
  get #server(): Server {
    this.#lazyServer ??= this.#createServer();
    return this.#lazyServer;
  }

  #createServer(): Server {
    const service = this.#service;
    // `import()` is asynchronous, and the socket would have to be paused until it resolved.
    const { createServer } = createRequire(import.meta.url)("node:http") as typeof import("node:http");
    const shouldUpgradeCallback = (incoming: IncomingMessage): boolean => this.#isForWebSocket(incoming);
    const server = createServer(
      { keepAliveTimeout: 0, maxHeaderSize: service.limits.maxHeadBytes, shouldUpgradeCallback },
      (request, response) => this.#onRequest(request, response),
    );
    if (service.handler.webSockets !== undefined) {
      server.on("upgrade", (incoming, socket, head) => {
        void this.#onUpgrade(incoming, socket as Socket, head).catch(service.onError);
      });
    }
    // Deno closes a connection after the first response unless the server appears to be listening.
    Object.defineProperty(server, "listening", { value: true });
    server.on("clientError", (cause, socket) => rejectMalformed(cause, socket as Socket));
    return server;
  }

  /** Takes ownership of a socket. `first` holds the bytes already read from it. */
  accept(socket: Socket, peer: Peer, first: Buffer): void {
    const unsent = new UnsentBytes(socket, peer.sendBudget);
    this.#connections.set(socket, { peer, unsent, activeRequests: 0 });
    this.newConnections.add(socket);
    const { sendBudget } = peer;
    if (sendBudget !== undefined) {
      // Close the connection when other connections need the memory held by its unread responses.
      sendBudget.shed = () => {
        unsent.count();
        if (sendBudget.pendingBytes > 0) socket.destroy();
      };
    }
    socket.on("drain", () => unsent.count());
    socket.on("close", () => {
      unsent.count();
      peer.requests?.close();
      this.newConnections.delete(socket);
      this.idle.delete(socket);
      this.#connections.delete(socket);
      if (this.#connections.size === 0) this.#onIdle();
    });
    socket.unshift(first);
    this.#server.emit("connection", socket);
    socket.resume();
  }

  get openConnections(): number {
    return this.#connections.size;
  }

  /** Adds `Connection: close` to all further responses. */
  stop(): void {
    this.#isStopping = true;
  }

  /** Closes idle connections now, and the others after their current response. */
  closeIdle(): void {
    this.#closesWhenIdle = true;
    for (const [socket, { activeRequests }] of this.#connections) {
      if (activeRequests === 0) socket.destroy();
    }
  }

  destroyAll(): void {
    for (const socket of this.#connections.keys()) socket.destroy();
  }

  /** Marks the connection as busy with a request. */
  #onRequestStart(socket: Socket, connection: Connection): void {
    connection.activeRequests++;
    this.newConnections.delete(socket);
    this.idle.delete(socket);
  }

  #onRequestFinish(socket: Socket, connection: Connection, isLast: boolean): void {
    connection.unsent.count();
    if (--connection.activeRequests > 0 || socket.destroyed) return;
    if (isLast || this.#closesWhenIdle) socket.end();
    else this.idle.add(socket);
  }

  #onRequest(incoming: IncomingMessage, outgoing: ServerResponse): void {
    const { socket } = incoming;
    const connection = this.#connections.get(socket);
    if (connection === undefined) {
      socket.destroy();
      return;
    }
    this.#onRequestStart(socket, connection);
    const { handler, limits, onError } = this.#service;
    const sink = new Http1Response(outgoing, {
      highWaterBytes: limits.bodyHighWaterBytes,
      unsent: connection.unsent,
      isLast: () => this.#isStopping,
    });
    outgoing.on("finish", () => this.#onRequestFinish(socket, connection, sink.wasLast));
    if (Number(incoming.headers["content-length"] ?? 0) > limits.maxBodyBytes) {
      outgoing.setHeader("connection", "close");
      void sendError(sink, 413, "request body too large");
      return;
    }
    let request: Request;
    try {
      request = this.#toRequest(incoming, outgoing, connection.peer);
    } catch (error) {
      void sendError(sink, 400, `400 Bad Request: ${(error as Error).message}`);
      return;
    }
    void runHandler(handler, request, connection.peer, sink, onError);
  }

  #isForWebSocket(incoming: IncomingMessage): boolean {
    const { webSockets } = this.#service.handler;
    const path = (incoming.url ?? "").replace(/[?#].*/, "");
    return webSockets?.hasPath(path) === true && isWebSocketUpgrade(incoming);
  }

  async #onUpgrade(incoming: IncomingMessage, socket: Socket, head: Buffer): Promise<void> {
    const connection = this.#connections.get(socket);
    // A well-behaved client does not request an upgrade while a response is in progress.
    if (connection?.activeRequests !== 0 || this.#isStopping) {
      socket.destroy();
      return;
    }
    socket.pause();
    if (!this.#isForWebSocket(incoming)) {
      // Some runtimes ignore `shouldUpgradeCallback`. Parse the request again without its upgrade headers.
      socket.unshift(Buffer.concat([serializeWithoutUpgrade(incoming), head]));
      this.#server.emit("connection", socket);
      socket.resume();
      return;
    }
    const { peer, unsent } = connection;
    let request: Http1Head;
    try {
      request = readHead(incoming, peer.secure);
    } catch (error) {
      rejectMalformed(error as Error, socket);
      return;
    }
    const { openWebSocket } = await import("./web-socket/open.ts");
    const upgrade = { ...request, incoming, socket, head, peer };
    const webSocket = await openWebSocket(upgrade, { ...this.#service, timers: this.#timers, unsent });
    if (webSocket !== undefined) this.#onRequestStart(socket, connection);
  }

  #toRequest(incoming: IncomingMessage, outgoing: ServerResponse, peer: Peer): Request {
    const { method = "GET" } = incoming;
    const { url, headers } = readHead(incoming, peer.secure);
    const controller = new AbortController();
    const { signal } = controller;
    const { inFlight } = this.#service;
    inFlight.add(controller);
    outgoing.on("finish", () => inFlight.delete(controller));
    outgoing.on("close", () => {
      inFlight.delete(controller);
      if (!outgoing.writableFinished) controller.abort();
    });
    if (method === "GET" || method === "HEAD") return new Request(url, { method, headers, signal });
    const body = this.#readBody(incoming, outgoing);
    return new Request(url, { method, headers, body, signal, duplex: "half" } as RequestInit);
  }

  /**
   * Discards a chunk of a rejected request's body and periodically triggers garbage collection, because such
   * bodies arrive faster than Bun would collect them by itself.
   */
  #discard(chunk: Buffer): void {
    this.#discardedBytes += chunk.length;
    if (this.#discardedBytes < collectAfterBytes) return;
    this.#discardedBytes = 0;
    collectSoon();
  }

  /** Returns the request body as a stream that applies backpressure to the client. */
  #readBody(incoming: IncomingMessage, outgoing: ServerResponse): ReadableStream<Uint8Array> {
    const { maxBodyBytes } = this.#service.limits;
    let received = 0;
    const { socket } = incoming;
    let isPaused = false;
    let isComplete = false;
    const resume = () => {
      if (!isPaused) return;
      isPaused = false;
      incoming.resume();
      socket.resume();
    };
    const queue: BodyQueue = new BodyQueue(() => {
      if (!queue.isOpen) resume();
    }, resume);
    outgoing.on("finish", () => {
      if (!isComplete) queue.fail(new Error("the response is complete"));
    });
    incoming.on("data", (chunk: Buffer) => {
      received += chunk.length;
      if (received > maxBodyBytes && !outgoing.headersSent) {
        queue.fail(new Error("request body too large"));
        incoming.socket.destroy();
      } else if (queue.isOpen) {
        queue.push(chunk);
        if (received < readAheadBytes || received === Number(incoming.headers["content-length"])) return;
        isPaused = true;
        incoming.pause();
        // Bun keeps reading the socket of a paused request, and keeps reading a paused socket until its
        // buffer is full, so pause the socket and its handle too.
        socket.pause();
        setImmediate(() => isPaused && (socket as BunSocket)._handle?.pause?.());
      } else this.#discard(chunk);
    });
    incoming.on("end", () => {
      isComplete = true;
      queue.end();
      resume();
    });
    incoming.on("error", () => {});
    incoming.on("close", () => {
      if (!isComplete) queue.fail(new Error("client disconnected"));
    });
    return queue.stream;
  }
}

function sendError(sink: Http1Response, status: number, text: string): Promise<void> {
  const request = new Request("http://localhost/");
  return runHandler(
    () => plainResponse(status, text),
    request,
    { address: "", secure: false },
    sink,
    () => {},
  );
}

function rejectMalformed(cause: Error, socket: Socket): void {
  if (!socket.writable) {
    socket.destroy();
    return;
  }
  const isHeadTooLarge = (cause as { code?: string }).code === "HPE_HEADER_OVERFLOW";
  const status = isHeadTooLarge ? "431 Request Header Fields Too Large" : "400 Bad Request";
  socket.end(
    `HTTP/1.1 ${status}\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n` +
      `Content-Length: ${status.length}\r\n\r\n${status}`,
  );
}

const tokens = (value: string | undefined): string[] =>
  (value ?? "").split(",").map((token) => token.trim().toLowerCase());

/** HTTP/1.1 protocol upgrade requests (RFC 9110, 7.8). */
function isWebSocketUpgrade({ headers }: Pick<IncomingMessage, "headers">): boolean {
  return tokens(headers.connection).includes("upgrade") && tokens(headers.upgrade).includes("websocket");
}

const upgradeHeaders: ReadonlySet<string> = new Set(["upgrade", "connection", "http2-settings"]);

/** Serializes the request head as received, minus the upgrade headers. */
function serializeWithoutUpgrade({ method, url, httpVersion, rawHeaders }: IncomingMessage): Buffer {
  let text = `${method} ${url} HTTP/${httpVersion}\r\n`;
  for (let at = 0; at < rawHeaders.length; at += 2) {
    if (!upgradeHeaders.has(rawHeaders[at]!.toLowerCase()))
      text += `${rawHeaders[at]}: ${rawHeaders[at + 1]}\r\n`;
  }
  return Buffer.from(`${text}\r\n`, "latin1");
}
