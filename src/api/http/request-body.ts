import { type Account, overheadBytes } from "../../transport/admission/account.ts";
import {
  MessageCharge,
  throttledBytesMax,
  unreservedBytesMax,
} from "../../transport/admission/request-budget.ts";
import type { GrpcCall, Peer } from "../../transport/grpc.ts";
import type { HttpRequest } from "../../transport/http.ts";

export interface BodyOptions {
  readonly call: Pick<GrpcCall, "path" | "metadata" | "peer">;
  /** Maximum number of bytes that the consumer buffers for one message. */
  readonly messageBytesMax: number;
  /** Returns the number of bytes that the consumer has buffered for an incomplete message. */
  readonly partialBytes: () => number;
}

/**
 * Yields the chunks of a request body, and then undefined while they are still charged to the connection's request budget.
 * Reading pauses until a large message has a memory reservation, which applies backpressure to the client.
 * @throws EtcdError if the message is large and the caller has no identity, or if the connection has used up its share.
 */
export async function* readBody(
  { body, headers }: HttpRequest,
  { call, messageBytesMax, partialBytes }: BodyOptions,
): AsyncGenerator<Uint8Array | undefined, void, undefined> {
  const { account } = call.peer;
  const length = Number(headers.get("content-length")) || Number.POSITIVE_INFINITY;
  let wake = () => {};
  const charge = account && new MessageCharge(account, () => wake());
  let heldBytes = 0;
  try {
    if (account?.isAnonymous && Number.isFinite(length)) await checkSize(account, call, length);
    for (let totalBytes = 0; ; ) {
      const chunk = await body.read();
      if (chunk === undefined) break;
      heldBytes += chunk.length + overheadBytes.chunk;
      // The chunk is already in memory, so it is charged even if it exceeds the connection's share.
      charge?.set(heldBytes);
      if (account?.isAnonymous) await checkSize(account, call, partialBytes() + chunk.length);
      yield chunk;
      totalBytes += chunk.length;
      if (account === undefined || charge === undefined || totalBytes >= length) continue;
      const bytes = partialBytes();
      const isFirstMessage = bytes === totalBytes;
      if (!isFirstMessage && bytes <= chunk.length) {
        charge.release();
        heldBytes = bytes === 0 ? 0 : chunk.length + overheadBytes.chunk;
      }
      // With a Content-Length, the size is known before the bytes arrive.
      const expectedBytes = isFirstMessage && Number.isFinite(length) ? length : bytes;
      if (
        charge.reservedBytes === 0 &&
        expectedBytes > (account.isThrottled ? throttledBytesMax : unreservedBytesMax)
      )
        charge.reserve(Math.min(length, messageBytesMax));
      charge.receivedBytes = bytes;
      charge.set(heldBytes);
      if (charge.exceedsShare) throw account.reject();
      if (charge.reservedBytes === 0 || charge.isGranted) continue;
      await new Promise<void>((resolve) => {
        wake = resolve;
        // The body closes or fails when the client disconnects; the next read reports which.
        body.onClosed(resolve);
      });
    }
    yield undefined;
  } finally {
    charge?.release();
    body.cancel();
  }
}

/** Whether a body that has arrived completely must still be read with `readBody`, which checks its sender's identity. */
export const needsIdentity = ({ account }: Peer, body: Uint8Array | undefined): boolean =>
  account?.isAnonymous === true && (body?.length ?? 0) > unreservedBytesMax;

async function checkSize(account: Account, call: BodyOptions["call"], bytes: number): Promise<void> {
  if (bytes <= unreservedBytesMax) return;
  const denial = await account.require(call);
  if (denial !== undefined) throw denial;
}
