/** Limits for non-gRPC HTTP requests, which go to the fetch handler. */
export interface FetchLimits {
  /**
   * A larger request body is rejected with 413, or its connection is closed. The limit no longer applies once
   * the response has started, because the request is then a stream whose messages are consumed one at a time.
   */
  readonly maxBodyBytes: number;
  /** A larger WebSocket message closes its connection. */
  readonly maxMessageBytes: number;
  /** Bytes of a request or response body that may be buffered before backpressure applies. */
  readonly bodyHighWaterBytes: number;
  /** HTTP/1.1: a larger request head is rejected with 431. */
  readonly maxHeadBytes: number;
}

export const defaultFetchLimits: FetchLimits = {
  maxBodyBytes: 16 * 1024 * 1024,
  maxMessageBytes: 4 * 1024 * 1024,
  bodyHighWaterBytes: 256 * 1024,
  maxHeadBytes: 64 * 1024,
};
