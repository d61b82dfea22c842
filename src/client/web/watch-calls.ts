/** Stands in for a Watch stream where WebSockets are blocked, with one gRPC-web call for each watch. */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { decode, decodeResponse, encode } from "../../codec/messages.ts";
import { watch } from "../methods/watch.ts";
import { childController } from "../waiting.ts";
import { grpcWebResponses, type WebRequest } from "./grpc-web.ts";

export class WatchCalls {
  readonly #request: WebRequest;
  readonly #calls = new Map<bigint, AbortController>();
  /** Merges the responses of all calls. A write waits until its response has been read. */
  readonly #merged = new TransformStream<Uint8Array, Uint8Array>();
  readonly #writer = this.#merged.writable.getWriter();
  /**
   * Resolves when all requested watches exist. Create responses must arrive in the order of their requests.
   */
  #created = Promise.resolve();
  #lastId = 0n;

  constructor(request: WebRequest) {
    this.#request = request;
  }

  /** Progress requests are dropped. The watches still receive the server's periodic notifications. */
  send(message: Uint8Array): void {
    const { create_request, cancel_request } = decode(watch.request, message);
    if (cancel_request) this.#calls.get(cancel_request.watch_id)?.abort();
    if (!create_request) return;
    const watch_id = ++this.#lastId;
    const request = encode(watch.request, { create_request: { ...create_request, watch_id } });
    this.#created = this.#created.then(() => new Promise((resolve) => this.#run(watch_id, request, resolve)));
  }

  async #run(id: bigint, message: Uint8Array, onCreated: () => void): Promise<void> {
    const call = childController(this.#request.signal);
    this.#calls.set(id, call);
    try {
      for await (const response of grpcWebResponses({ ...this.#request, signal: call.signal }, message)) {
        await this.#writer.write(response);
        onCreated();
        if (decodeResponse(watch.response, response).canceled) return;
      }
      throw new EtcdError(GrpcCode.unavailable, "the server ended the watch");
    } catch (error) {
      if (!call.signal.aborted) await this.#writer.abort(error);
    } finally {
      call.abort();
      this.#calls.delete(id);
    }
  }

  /** Yields the encoded responses. Ends only by throwing the error of a call. */
  async *responses(): AsyncGenerator<Uint8Array> {
    const reader = this.#merged.readable.getReader();
    for (;;) yield (await reader.read()).value!;
  }
}
