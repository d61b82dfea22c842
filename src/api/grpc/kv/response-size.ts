/**
 * Estimates the pairs that a write returns. Its request can be tiny, and apply reads them whatever the
 * memory, so a burst of such writes must reserve it first.
 */

import type { RangeRequest } from "../../../codec/kv.ts";
import { emptyRangeRequest } from "../../../codec/range.ts";
import { currentBytes } from "../../../lib/byte-limit.ts";
import { lightResponseBytesMax } from "../../../server/memory/heavy-work.ts";
import { pairsOfRead } from "../../../state/mvcc/read/txn-reads.ts";
import { unlessCorrupt } from "../../../storage/backend/errors.ts";
import { runUnaryRead } from "../../../transport/admission/backpressure.ts";
import { type ReadReservation, smallReadBytes } from "../../../transport/admission/read-reservation.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";
import type { ServerView } from "../server-view.ts";

/**
 * Nothing is read while the responses of all pending writes could take at most this fraction of the limit.
 */
const uncheckedFraction = 1 / 16;
/** A short response is held as pairs, as a message, and as JSON or in the socket's buffer. */
const copiesPerResponse = 3;

type Read = Pick<RangeRequest, "key" | "rangeEnd" | "limit" | "revision">;

/**
 * Returns the bytes to reserve for the pairs of `reads`, or undefined if they must wait for the send budget,
 * like a large read.
 */
export function estimateResponse(
  server: ServerView,
  call: GrpcCall,
  reads: readonly Read[],
): number | undefined {
  const { maxRequestBytes, memory } = server.settings;
  if (memory === undefined || reads.length === 0) return 0;
  // Its write will be denied, and must not make the member read large values.
  if (server.auth.enabled && call.peer.account?.isAnonymous) return 0;

  const pairs = reads.reduce((sum, read) => sum + pairsOfRead(read), 0);
  const unreadBytes = call.peer.sendBudget?.serverPendingBytes ?? 0;
  const worstBytes = (server.pendingProposals + 1) * pairs * maxRequestBytes + unreadBytes;
  if (worstBytes <= currentBytes(memory.limitBytes) * uncheckedFraction) return 0;

  let bytes = 0;
  for (const read of reads) {
    bytes += pairsOfRead(read) * pairBytesOf(server, read);
    if (bytes > smallReadBytes) return undefined;
  }
  return bytes > lightResponseBytesMax ? copiesPerResponse * bytes : 0;
}

/** Like `estimateResponse`, for the previous value of `key`. */
export function estimatePrevious(server: ServerView, call: GrpcCall, key: Uint8Array): number | undefined {
  return estimateResponse(server, call, [readOfKey(key)]);
}

/**
 * Calls `ready` once the send budget and the memory have room for the previous value of `key`. The caller
 * must end the reservation.
 */
export function reservePrevious(
  server: ServerView,
  call: GrpcCall,
  key: Uint8Array,
  ready: (reservation: ReadReservation) => void,
): void {
  runUnaryRead(server, {
    call,
    requestBytes: 0,
    isLarge: true,
    *steps(reservation) {
      reservation.add(pairBytesOf(server, readOfKey(key)));
      yield;
    },
    done(_, reservation) {
      ready(reservation);
      return true;
    },
    failed: (error) => call.fail(error),
  });
}

const readOfKey = (key: Uint8Array): Read => ({ ...emptyRangeRequest(), key });

/** Apply handles a corrupt row. */
function pairBytesOf({ store }: ServerView, read: Read): number {
  const isLatestKey = read.rangeEnd.length === 0 && read.revision <= 0;
  return (
    unlessCorrupt(() => (isLatestKey ? store.get(read.key)?.value.length : store.samplePairBytes(read))) ?? 0
  );
}
