/**
 * All per-connection limits. A well-behaved client reaches none of them; each bounds the cost of a
 * misbehaving one.
 */
import { KiB, MiB } from "../../lib/scales.ts";

export interface ConnectionLimits {
  /** The highest SETTINGS_MAX_CONCURRENT_STREAMS; streams beyond it get REFUSED_STREAM. */
  readonly maxConcurrentStreams: number;
  /**
   * Its initial value. It grows with the long-lived calls, so that they cannot use up the streams of short
   * ones.
   */
  readonly maxShortStreams: number;
  /**
   * SETTINGS_INITIAL_WINDOW_SIZE: bytes that a client may send on a stream before a reservation is granted
   * (see ../admission/request-budget.ts). A larger request costs a round trip.
   */
  readonly streamWindowBytes: number;
  /**
   * The largest connection window. Bytes are credited on arrival, so that an unread stream never stops the
   * others.
   */
  readonly connectionWindowBytes: number;
  /** SETTINGS_MAX_HEADER_LIST_SIZE. A larger list resets its stream (FRAME_SIZE_ERROR, as grpc-go does). */
  readonly maxHeaderListBytes: number;
  /**
   * Maximum size of one header block across HEADERS and CONTINUATION frames. Exceeding it closes the
   * connection.
   */
  readonly maxHeaderBlockBytes: number;
  /** Maximum CONTINUATION frames per header block. Exceeding it closes the connection. */
  readonly maxContinuations: number;
  /**
   * Size of the token bucket for streams that are reset before their response, either by the client or
   * because it violated the protocol. The bucket refills by one per normally completed stream and at
   * `resetRefillPerSecond`. When it is empty, reading is throttled to the refill rate (CVE-2023-44487,
   * CVE-2025-8671).
   */
  readonly maxResets: number;
  readonly resetRefillPerSecond: number;
  /**
   * Resetting a stream that was open at least this long counts as a normal cancellation, not against
   * `maxResets`.
   */
  readonly resetAgeMs: number;
  /**
   * Size of the token bucket for frames that neither start nor end a request. The bucket refills at
   * `controlRefillPerSecond` and with the bytes sent, because a client must send window updates for those.
   * When it is empty, reading is throttled to the refill rate.
   */
  readonly maxControlFrames: number;
  readonly controlRefillPerSecond: number;
  /**
   * Bytes sent that earn one control frame. Go's HTTP client sends two WINDOW_UPDATE frames per 4 KiB. A
   * client that forces small DATA frames with tiny windows earns almost nothing.
   */
  readonly sentBytesPerControlFrame: number;
  /**
   * Maximum PING and SETTINGS acknowledgements queued for a peer that is not reading. Exceeding it closes the
   * connection.
   */
  readonly maxPendingAcks: number;
  /** Once this many bytes are buffered in the socket, stream output stays queued instead of being encoded. */
  readonly socketHighWaterBytes: number;
  /** Time allowed to complete the connection preface once it has started. */
  readonly prefaceTimeoutMs: number;
  /** Maximum size of a cached header block, and the number of cache slots. */
  readonly blockCacheBytes: number;
  readonly blockCacheSlots: number;
  /**
   * Number of server-reset streams to remember, so that frames still in flight to them are not treated as
   * errors.
   */
  readonly maxRememberedResets: number;
}

export const defaultConnectionLimits: ConnectionLimits = {
  maxConcurrentStreams: 2 ** 30,
  maxShortStreams: 65_536,
  streamWindowBytes: 256 * KiB,
  connectionWindowBytes: 16 * MiB,
  maxHeaderListBytes: 64 * KiB,
  maxHeaderBlockBytes: 64 * KiB,
  maxContinuations: 32,
  maxResets: 2_000,
  resetRefillPerSecond: 1_000,
  resetAgeMs: 250,
  maxControlFrames: 10_000,
  controlRefillPerSecond: 100_000,
  sentBytesPerControlFrame: 1 * KiB,
  maxPendingAcks: 1_000,
  socketHighWaterBytes: 256 * KiB,
  prefaceTimeoutMs: 20_000,
  blockCacheBytes: 256,
  blockCacheSlots: 32,
  maxRememberedResets: 256,
};
