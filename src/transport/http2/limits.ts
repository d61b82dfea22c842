/**
 * Every limit of a connection, by name. None of them is reached by a client that behaves; each of them bounds what
 * one that does not can cost.
 */
import { unreservedBytesMax } from "../request-budget.ts";

const KiB = 1024;
const MiB = 1024 * KiB;

export interface ConnectionLimits {
  /** SETTINGS_MAX_CONCURRENT_STREAMS; streams beyond it get REFUSED_STREAM. */
  readonly maxConcurrentStreams: number;
  /** SETTINGS_INITIAL_WINDOW_SIZE: what a client may send on a stream without a reservation (../request-budget.ts). */
  readonly streamWindowBytes: number;
  /** The largest connection window. Bytes are credited on arrival, so that an unread stream never stops the others. */
  readonly connectionWindowBytes: number;
  /** Unreserved bytes of incomplete or unread requests beyond which a connection's stream windows shrink. */
  readonly maxBufferedRequestBytes: number;
  /** SETTINGS_MAX_HEADER_LIST_SIZE. A larger list resets its stream (FRAME_SIZE_ERROR, as grpc-go does). */
  readonly maxHeaderListBytes: number;
  /** Octets of one header block over HEADERS and its CONTINUATIONs. More ends the connection. */
  readonly maxHeaderBlockBytes: number;
  /** CONTINUATION frames of one header block. More ends the connection. */
  readonly maxContinuations: number;
  /** Streams that a client may reset before their answer, or make us reset by breaking rules: a bucket of this size,
   * refilled by one for each stream that ends well and by `resetRefillPerSecond`. With an empty one the connection is
   * read no faster than that (CVE-2023-44487, CVE-2025-8671). */
  readonly maxResets: number;
  readonly resetRefillPerSecond: number;
  /** A stream that was open for this long is not counted there: its client has given it up, and did not only open it to
   * make us work. */
  readonly resetAgeMs: number;
  /** Frames that neither begin nor end a request: a bucket of them, refilled by `controlRefillPerSecond` and by what we
   * send, since a client has to give its windows back. With an empty one the connection is read no faster than that. */
  readonly maxControlFrames: number;
  readonly controlRefillPerSecond: number;
  /** Octets. Go's HTTP client sends two WINDOW_UPDATEs for 4 KiB; DATA frames that are small because their windows are
   * bring next to nothing. */
  readonly sentBytesPerControlFrame: number;
  /** Answers to PING and SETTINGS that wait because the peer does not read. More ends the connection. */
  readonly maxPendingAcks: number;
  /** When this much encoded output waits in the socket, streams are no longer encoded but wait their turn. */
  readonly socketHighWaterBytes: number;
  /** Output that may wait (besides the largest single answer) before new requests wait, whatever their handler. */
  readonly maxPendingOutputBytes: number;
  /** The longest a connection may take for the rest of its preface, once that has begun. */
  readonly prefaceTimeoutMs: number;
  /** Headers of at most this many octets are worth remembering, in this many places. */
  readonly blockCacheBytes: number;
  readonly blockCacheSlots: number;
  /** Streams reset by us that are remembered, so that frames still under way to them are no error. */
  readonly maxRememberedResets: number;
}

export const defaultConnectionLimits: ConnectionLimits = {
  maxConcurrentStreams: 65_536,
  streamWindowBytes: unreservedBytesMax,
  connectionWindowBytes: 16 * MiB,
  maxBufferedRequestBytes: 16 * MiB,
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
  maxPendingOutputBytes: 64 * MiB,
  prefaceTimeoutMs: 20_000,
  blockCacheBytes: 256,
  blockCacheSlots: 32,
  maxRememberedResets: 256,
};
