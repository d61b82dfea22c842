/** The limit on the keys that LeaseTimeToLive returns, which a member must hold in memory. */

import { ResponseTooLargeError } from "../../state/mvcc/read/range.ts";
import { type EtcdServerSettings, heldResponseBytesMax } from "../server-options.ts";

/**
 * Returns a function that counts the bytes of one lease's keys, and throws `ResponseTooLargeError` above the
 * limit. That is half of the largest response, because one list is built while the previous one is sent.
 */
export function leaseKeysLimit(
  settings: Pick<EtcdServerSettings, "heldResponseBytesMax">,
): (bytes: number) => void {
  const bytesMax = Math.floor(heldResponseBytesMax(settings) / 2);
  let totalBytes = 0;

  return (bytes) => {
    totalBytes += bytes;
    if (totalBytes <= bytesMax) return;

    throw new ResponseTooLargeError(
      `etclite: the keys of the lease need more than ${bytesMax} bytes of memory. Request its TTL without the keys, read them with Range, or give the member more memory`,
    );
  };
}
