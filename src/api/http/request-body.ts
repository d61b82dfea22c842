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
 * Yields the chunks of a request body, and then undefined while they are still charged to the connection's
 * request budget. Reading pauses until a large message has a memory reservation, which applies backpressure
 * to the client.
 * @throws EtcdError if the message is large and the caller has no identity, or if the connection has used up
 * its share.
 */
export async function* readBody(
  { body, headers }: HttpRequest,
  { call, messageBytesMax, partialBytes }: BodyOptions,
): AsyncGenerator<Uint8Array | undefined, void, undefined> {
  const { account } = call.peer;
  const length = Number(headers.get("content-length")) || Number.POSITIVE_INFINITY;
  const charge = account && new BodyCharge(account, length, messageBytesMax);

  try {
    if (account?.isAnonymous && Number.isFinite(length)) await checkSize(account, call, length);

    for (;;) {
      const chunk = await body.read();
      if (chunk === undefined) break;

      charge?.add(chunk);
      if (account?.isAnonymous) await checkSize(account, call, partialBytes() + chunk.length);
      yield chunk;

      if (charge === undefined || charge.isBodyComplete) continue;
      charge.update(chunk, partialBytes());
      if (charge.mustWait) await charge.waitForChange(body);
    }
    yield undefined;
  } finally {
    charge?.release();
    body.cancel();
  }
}

/** Charges the chunks of one body to its connection's request budget, message by message. */
class BodyCharge {
  readonly #account: Account;
  readonly #message: MessageCharge;
  /** The Content-Length; Infinity if there is none. */
  readonly #length: number;
  readonly #messageBytesMax: number;
  /** The bytes of the body that have arrived. */
  #totalBytes = 0;
  /** The memory of the chunks that the current message keeps alive. */
  #heldBytes = 0;
  #wake: (() => void) | undefined;

  constructor(account: Account, length: number, messageBytesMax: number) {
    this.#account = account;
    this.#message = new MessageCharge(account, () => this.#wake?.());
    this.#length = length;
    this.#messageBytesMax = messageBytesMax;
  }

  get isBodyComplete(): boolean {
    return this.#totalBytes >= this.#length;
  }

  /** Whether the current message has requested a reservation that is not granted yet. */
  get mustWait(): boolean {
    return this.#message.reservedBytes > 0 && !this.#message.isGranted;
  }

  /** The chunk is already in memory, so it is charged even if it exceeds the connection's share. */
  add(chunk: Uint8Array): void {
    this.#totalBytes += chunk.length;
    this.#heldBytes += chunk.length + overheadBytes.chunk;
    this.#message.set(this.#heldBytes);
  }

  /**
   * Call once the consumer has processed `chunk`, and holds `partialBytes` of an incomplete message. Releases
   * the messages that are complete, and requests a reservation if the incomplete one is large.
   * @throws EtcdError if the connection has used up its share.
   */
  update(chunk: Uint8Array, partialBytes: number): void {
    const message = this.#message;
    const isFirstMessage = partialBytes === this.#totalBytes;
    const endedInChunk = !isFirstMessage && partialBytes <= chunk.length;
    if (endedInChunk) {
      message.release();
      this.#heldBytes = partialBytes === 0 ? 0 : chunk.length + overheadBytes.chunk;
    }

    if (message.reservedBytes === 0) {
      // With a Content-Length, the size is known before the bytes arrive.
      const isSizeKnown = isFirstMessage && Number.isFinite(this.#length);
      const expectedBytes = isSizeKnown ? this.#length : partialBytes;
      const smallBytesMax = this.#account.isThrottled ? throttledBytesMax : unreservedBytesMax;
      if (expectedBytes > smallBytesMax) message.reserve(Math.min(this.#length, this.#messageBytesMax));
    }

    message.receivedBytes = partialBytes;
    message.set(this.#heldBytes);
    if (message.exceedsShare) throw this.#account.reject();
  }

  /**
   * Resolves when the reservation changes, or when the body closes or fails. The next read reports the
   * latter.
   */
  waitForChange(body: HttpRequest["body"]): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
      body.onClosed(resolve);
    });
  }

  release(): void {
    this.#message.release();
  }
}

/**
 * Whether a body that has arrived completely must still be read with `readBody`, which checks its sender's
 * identity.
 */
export const needsIdentity = ({ account }: Peer, body: Uint8Array | undefined): boolean =>
  account?.isAnonymous === true && (body?.length ?? 0) > unreservedBytesMax;

async function checkSize(account: Account, call: BodyOptions["call"], bytes: number): Promise<void> {
  if (bytes <= unreservedBytesMax) return;
  const denial = await account.require(call);
  if (denial !== undefined) throw denial;
}
