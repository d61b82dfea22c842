import type { YieldClock } from "../../lib/yielding-queue.ts";
import type { CoarseTimers } from "../timers/coarse-timers.ts";
import type { KeepaliveLimits } from "./keepalive.ts";
import type { ConnectionLimits } from "./limits.ts";
import type { BufferPool, FlushQueue } from "./output.ts";
import type { RequestHead } from "./request-head.ts";
import type { Http2Stream } from "./stream.ts";

/** The application layer on top of HTTP/2. */
export interface Http2Application<Connection> {
  /** Creates the stream for a new request. Its `onOpen` is called once the connection has registered it. */
  createStream(connection: Connection, id: number, head: RequestHead): Http2Stream;
  /**
   * Returns the header block of the response to a request whose connection has used up its share of memory.
   */
  overShareResponse(head: RequestHead, error: { code: number; message: string }): Uint8Array;
  /** The peer set SETTINGS_HEADER_TABLE_SIZE (`connection.peerHeaderTableBytes`). */
  onPeerHeaderTable(connection: Connection): void;
}

/** State shared by all connections of a server. */
export interface Http2Environment<Connection> {
  readonly limits: ConnectionLimits;
  /** If undefined, pings are acknowledged, but neither sent nor rate-limited. */
  readonly keepalive: KeepaliveLimits | undefined;
  readonly application: Http2Application<Connection>;
  readonly timers: CoarseTimers;
  /** Lets long-running work yield to the event loop. */
  readonly clock: YieldClock;
  readonly pool: BufferPool;
  readonly flushQueue: FlushQueue;
  /** Counters for metrics. */
  readonly counters: Http2Counters;
  /** Receives internal errors and peer protocol errors, for logging. */
  readonly onError: (cause: unknown, connection: Connection) => void;
  /**
   * Debugging hook that receives every decoded header list (alternating names and values). Setting it
   * bypasses the block cache.
   */
  readonly onFields: ((fields: readonly string[]) => void) | undefined;
  /** Called once the socket has closed and no streams remain. */
  readonly onClosed: (connection: Connection) => void;
}

interface Http2Counters {
  streamsOpened: number;
  streamsRefused: number;
  /** RST_STREAM frames received from clients. */
  streamsReset: number;
  /** Connections that the server closed with an error. */
  connectionErrors: number;
}
