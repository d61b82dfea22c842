import type { ParserLimits } from "./head.ts";

/** Limits of HTTP/1.1 between members. */
export interface Http1Limits extends ParserLimits {
  /** How long the server waits for a request head, including between requests on one connection. */
  readonly headTimeoutMs: number;
  /** Idle timeout while reading a body. Time during which the reader has paused the body does not count. */
  readonly bodyTimeoutMs: number;
  /**
   * How long the client keeps an idle connection. Shorter than etcd's 5 s, so that etcd does not close it
   * during a new request.
   */
  readonly idleTimeoutMs: number;
  /**
   * Replaces `idleTimeoutMs` after a response with a `Keep-Alive` header, which etcd does not send. Below
   * `headTimeoutMs`.
   */
  readonly keepAliveTimeoutMs: number;
  /**
   * Idle connections that a client keeps per address: enough for a burst of forwarded lease requests to reuse
   * them.
   */
  readonly idleConnections: number;
}

export const defaultHttp1Limits: Http1Limits = {
  headBytes: 16 * 1024,
  headers: 100,
  chunkLineBytes: 256,
  headTimeoutMs: 30_000,
  bodyTimeoutMs: 30_000,
  idleTimeoutMs: 4_000,
  keepAliveTimeoutMs: 25_000,
  idleConnections: 256,
};
