/** Tries a member's peer URLs in order, because it may be reachable at only one of them. */

import { EtcdError } from "../../codec/errors/etcd-error.ts";
import { PeerCheckingError } from "../../replication/raft/peer-check.ts";
import type { ClientResponse } from "../../transport/http1/client/messages.ts";
import { announcesCheck } from "../checking.ts";
import { textOf } from "./cluster.ts";

/**
 * Calls `send` with each URL in order and returns the first result.
 * @throws EtcdError or PeerCheckingError immediately if `send` throws one, because that is the member's own
 *   response. If all URLs fail, throws the last error.
 */
export async function atFirstUrl<T>(urls: readonly string[], send: (url: string) => Promise<T>): Promise<T> {
  let failure: unknown;
  for (const url of urls) {
    try {
      return await send(url);
    } catch (error) {
      if (error instanceof EtcdError || error instanceof PeerCheckingError) throw error;
      failure = error;
    }
  }
  throw failure ?? new Error("member has no peer URL");
}

/** Throws PeerCheckingError, or the text of any other response whose status is not 200. */
export function checkStatus(response: ClientResponse): void {
  if (response.status === 200) return;
  if (announcesCheck(response)) throw new PeerCheckingError();
  throw new Error(textOf(response).trim() || `status ${response.status}`);
}

/** Returns the body of a response with status 200. Throws the text of any other response. */
export function bodyOf(response: ClientResponse): Uint8Array {
  checkStatus(response);
  return response.body;
}
