/** The client's request and buffered response types. */
import type { HttpHeaders } from "../../http.ts";

export interface ClientRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | undefined;
  /** Send at most once: the request is not retried if it may already have arrived. */
  readonly isOnce?: boolean;
}

export interface ClientResponse {
  readonly status: number;
  readonly headers: HttpHeaders;
  readonly body: Uint8Array;
}

/**
 * Returns a plain Uint8Array view. Slices of it become Raft entries, which must not depend on Node's Buffer.
 */
export function plain(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer as ArrayBuffer, bytes.byteOffset, bytes.length);
}
