/** Sends a request with a large body, with backpressure. */
import { Buffer } from "node:buffer";
import { toError } from "../../../lib/caught.ts";
import type { Clock, Timer } from "../../../lib/clock.ts";
import type { Http1ClientConnection } from "./connection.ts";
import { aborted } from "./dial.ts";
import type { ClientResponse } from "./messages.ts";
import { bufferResponse } from "./response-stream.ts";

export interface UploadBody {
  /** The body, in chunks of any size. */
  readonly chunks: AsyncIterable<Uint8Array>;
  /** Called after the last chunk is sent. The names must be declared in a `Trailer` header. */
  readonly trailers?: () => Readonly<Record<string, string>>;
  /** If set, the body is sent only after the server's `100 Continue`, or after this time. */
  readonly continueTimeoutMs?: number;
  /** The upload fails if the server accepts no data for this long. */
  readonly stallTimeoutMs: number;
  /** Timeout from the last byte sent to the response. */
  readonly responseTimeoutMs: number;
  readonly maxResponseBytes: number;
  readonly signal: AbortSignal;
}

/** Uploads `body`. An early response stops the upload. */
export async function upload(
  connection: Http1ClientConnection,
  head: Uint8Array,
  body: UploadBody,
  clock: Clock,
): Promise<ClientResponse> {
  const { signal } = body;
  let hasResponded = false;
  const mayContinue = Promise.withResolvers<void>();
  const response = bufferResponse(connection, head, body.maxResponseBytes, mayContinue.resolve);
  const settled = response.then(
    () => {
      hasResponded = true;
    },
    () => {
      hasResponded = true;
    },
  );
  const onAbort = (): void => connection.destroy(aborted());
  if (signal.aborted) onAbort();
  signal.addEventListener("abort", onAbort);
  let timer: Timer | undefined;
  const expire = (): void => connection.destroy(new Error("i/o timeout"));
  try {
    if (body.continueTimeoutMs !== undefined) {
      timer = clock.after(body.continueTimeoutMs, mayContinue.resolve);
      await Promise.race([mayContinue.promise, settled]);
      timer.cancel();
    }
    for await (const chunk of body.chunks) {
      if (hasResponded) break;
      if (chunk.length === 0) continue;
      timer = clock.after(body.stallTimeoutMs, expire);
      await Promise.race([sendChunk(connection, chunk), settled]);
      timer.cancel();
    }
    if (!hasResponded) {
      connection.write(lastChunk(body.trailers?.() ?? {}));
      timer = clock.after(body.responseTimeoutMs, expire);
    }
    return await response;
  } catch (error) {
    // Abort the connection, so that a failed source does not look like a complete body.
    connection.destroy(toError(error));
    await settled;
    throw error;
  } finally {
    timer?.cancel();
    signal.removeEventListener("abort", onAbort);
  }
}

/** Resolves when the connection can accept the next chunk. */
function sendChunk(connection: Http1ClientConnection, chunk: Uint8Array): Promise<void> {
  return new Promise((resolve) => {
    const framed = Buffer.concat([Buffer.from(`${chunk.length.toString(16)}\r\n`), chunk, crlf]);
    if (connection.write(framed, resolve)) resolve();
  });
}

const crlf = Buffer.from("\r\n");

function lastChunk(trailers: Readonly<Record<string, string>>): Buffer {
  const lines = Object.entries(trailers).map(([name, value]) => `${name}: ${value}\r\n`);
  return Buffer.from(`0\r\n${lines.join("")}\r\n`, "latin1");
}
