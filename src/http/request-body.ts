import type { Peer } from "../transport/grpc.ts";
import type { HttpRequest } from "../transport/http.ts";
import {
  overflowError,
  type Reservation,
  stalledRequestError,
  throttledBytesMax,
  unreservedBytesMax,
} from "../transport/request-budget.ts";

export interface BodyOptions {
  readonly peer: Peer;
  /** Maximum number of bytes that the consumer buffers for one message. */
  readonly messageBytesMax: number;
  /** Returns the number of bytes that the consumer has buffered for an incomplete message. */
  readonly partialBytes: () => number;
}

/**
 * Yields the chunks of a request body and charges incomplete messages to the connection's request budget.
 * Reading pauses until a large message has a memory reservation, which applies backpressure to the client.
 * @throws EtcdError `ResourceExhausted` if the client stalls in mid-message while other requests wait for the
 *   memory, or if too many requests are waiting.
 */
export async function* readBody(
  { body, headers }: HttpRequest,
  options: BodyOptions,
): AsyncGenerator<Uint8Array, void, undefined> {
  const account = options.peer.requests;
  const length = Number(headers.get("content-length")) || Number.POSITIVE_INFINITY;
  let reservation: Reservation | undefined;
  let chargedBytes = 0;
  let isEvicted = false;
  let wake = () => {};
  const charge = (bytes: number) => {
    account?.changeBuffered(bytes - chargedBytes);
    chargedBytes = bytes;
  };
  const holder = {
    onGranted: () => wake(),
    onEvicted: () => {
      isEvicted = true;
      body.cancel();
    },
  };
  try {
    for (let totalBytes = 0; ; ) {
      const value = await body.read();
      if (isEvicted) throw stalledRequestError();
      if (value === undefined) return;
      yield value;
      totalBytes += value.length;
      if (account === undefined || totalBytes >= length) continue;
      const bytes = options.partialBytes();
      const isFirstMessage = bytes === totalBytes;
      if (reservation !== undefined && !isFirstMessage && bytes <= value.length) {
        account.release(reservation);
        reservation = undefined;
      }
      // With a Content-Length, the size is known before the bytes arrive.
      const expectedBytes = isFirstMessage && Number.isFinite(length) ? length : bytes;
      if (expectedBytes > (account.isThrottled ? throttledBytesMax : unreservedBytesMax)) {
        reservation ??= account.reserve(Math.min(length, options.messageBytesMax), holder);
      }
      if (reservation?.isGranted === false) {
        if (!account.budget.mayWait(bytes)) throw overflowError();
        charge(bytes);
        await new Promise<void>((resolve) => {
          wake = resolve;
          // The body closes or fails when the client disconnects; the next read reports which.
          body.onClosed(resolve);
        });
      }
      if (reservation !== undefined) reservation.receivedBytes = bytes;
      charge(reservation === undefined ? bytes : 0);
    }
  } finally {
    if (reservation !== undefined) account?.release(reservation);
    charge(0);
    body.cancel();
  }
}
