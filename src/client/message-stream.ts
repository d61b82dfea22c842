/** A streaming call: send requests with `send`, and read responses by iterating. */

import type { EtcdError } from "../codec/errors/etcd-error.ts";
import { decodeResponse, encode } from "../codec/messages.ts";
import type { MethodKind, PlainInit } from "../codec/services.ts";
import type { OpenCall, StreamListener } from "./call-channel.ts";
import { clientError } from "./client-error.ts";
import type { Method } from "./methods/method.ts";

/** The stream applies backpressure to the server at this many unread messages or bytes. */
const queueMax = 16;
const queueBytesMax = 1024 * 1024;

export class MessageStream<Request, Response> implements AsyncIterable<Response>, StreamListener {
  readonly #method: Method<MethodKind, Request, Response>;
  readonly #isContextDone: () => boolean;
  readonly #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #call: OpenCall | undefined;
  #isPaused = false;
  #ended: { readonly error: EtcdError | undefined } | undefined;
  #wake: (() => void) | undefined;

  /** For use by `RpcClient`. */
  constructor(method: Method<MethodKind, Request, Response>, isContextDone: () => boolean) {
    this.#method = method;
    this.#isContextDone = isContextDone;
  }

  attach(call: OpenCall): void {
    this.#call = call;
  }

  send(request: PlainInit<Request>): void {
    this.#call?.send(encode(this.#method.request, request));
  }

  /** Signals that no more requests follow. */
  halfClose(): void {
    this.#call?.halfClose();
  }

  /** Cancels the call and ends any iteration in progress. */
  cancel(): void {
    this.#call?.cancel();
    this.#ended ??= { error: undefined };
    this.#queue.length = 0;
    this.#wake?.();
  }

  onMessage(message: Uint8Array): boolean {
    this.#queue.push(message);
    this.#queuedBytes += message.length;
    this.#wake?.();
    this.#isPaused = this.#queue.length >= queueMax || this.#queuedBytes >= queueBytesMax;
    return !this.#isPaused;
  }

  onEnd(error: EtcdError | undefined): void {
    this.#ended ??= { error };
    this.#wake?.();
  }

  /**
   * Returns the next message, or undefined at the end of the stream.
   * @throws ClientError if the call failed.
   */
  async next(): Promise<Response | undefined> {
    for (;;) {
      const message = this.#queue.shift();
      if (message !== undefined) {
        this.#queuedBytes -= message.length;
        if (this.#isPaused && this.#queue.length === 0) {
          this.#isPaused = false;
          this.#call?.resume();
        }
        return decodeResponse(this.#method.response, message);
      }
      if (this.#ended !== undefined) {
        if (this.#ended.error === undefined) return undefined;
        throw clientError(this.#ended.error, this.#isContextDone());
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = undefined;
    }
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Response, void, undefined> {
    try {
      for (let message = await this.next(); message !== undefined; message = await this.next()) yield message;
    } finally {
      this.cancel();
    }
  }
}
