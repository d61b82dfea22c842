/** Limits of HTTP/1.1 between members. */
export interface Http1Limits {
  /** Start line and headers of a message; trailers together, too. */
  readonly headBytes: number;
  readonly headers: number;
  /** The line with a chunk's size, with whatever extensions it has. */
  readonly chunkLineBytes: number;
  /** How long a server waits for the head of a request, also between two requests of a connection. */
  readonly headTimeoutMs: number;
  /** How long a body may bring nothing before its connection ends. Time in which the reader paused the body does not count. */
  readonly bodyTimeoutMs: number;
  /** How long the body of a refused request is read and thrown away: a reset at once could lose the answer. */
  readonly lingerMs: number;
  /** How long a client keeps an unused connection. Less than the 5 s of an etcd, which would close it under a new request. */
  readonly idleTimeoutMs: number;
  /** Idle connections that a client keeps per address: enough for a burst of forwarded lease requests to reuse them. */
  readonly idleConnections: number;
}

export const defaultHttp1Limits: Http1Limits = {
  headBytes: 16 * 1024,
  headers: 100,
  chunkLineBytes: 256,
  headTimeoutMs: 10_000,
  bodyTimeoutMs: 30_000,
  lingerMs: 2_000,
  idleTimeoutMs: 4_000,
  idleConnections: 256,
};
