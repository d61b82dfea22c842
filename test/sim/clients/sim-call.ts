/**
 * A gRPC call over the simulated network: the server-side call object, which forwards its output to the
 * client.
 */
import type { EtcdError } from "../../../src/codec/errors/etcd-error.ts";
import type { GrpcCall, Metadata, Peer } from "../../../src/transport/grpc.ts";

export interface CallEnds {
  onMessage(message: Uint8Array): void;
  /** `error` is undefined if the call ended with status OK. */
  onEnd(error: EtcdError | undefined): void;
}

const noMetadata: Metadata = { get: () => undefined, entries: () => [] };

export class SimCall implements GrpcCall {
  readonly path: string;
  readonly metadata: Metadata;
  readonly peer: Peer;
  readonly timeoutMs = undefined;
  readonly pendingBytes = 0;
  readonly #ends: CallEnds;
  readonly #onCancel: (() => void)[] = [];
  readonly #onDrain: (() => void)[] = [];
  #cancelled = false;
  #ended = false;
  /** Whether the send buffer is full because the client is not reading. */
  isFull = false;

  constructor(
    path: string,
    ends: CallEnds,
    metadata = noMetadata,
    peer: Peer = { address: "sim:1", secure: false },
  ) {
    this.peer = peer;
    this.path = path;
    this.metadata = metadata;
    this.#ends = ends;
  }

  get cancelled(): boolean {
    return this.#cancelled;
  }

  onCancel(callback: () => void): void {
    if (this.#cancelled) callback();
    else this.#onCancel.push(callback);
  }

  /** Called when the client disconnects. */
  cancel(): void {
    if (this.#cancelled || this.#ended) return;
    this.#cancelled = true;
    for (const callback of this.#onCancel) callback();
  }

  respond(message: Uint8Array): void {
    this.write(message);
    this.end();
  }

  respondParts(chunks: readonly Uint8Array[]): void {
    this.respond(Uint8Array.from(chunks.flatMap((chunk) => [...chunk])));
  }

  sendHeaders(): void {}

  write(message: Uint8Array): boolean {
    if (this.#cancelled || this.#ended) return true;
    this.#ends.onMessage(message);
    return !this.isFull;
  }

  writeSharedPayload(head: Uint8Array, news: readonly Uint8Array[]): boolean {
    return this.write(Uint8Array.from([head, ...news].flatMap((chunk) => [...chunk])));
  }

  onDrain(callback: () => void): void {
    this.#onDrain.push(callback);
  }

  /** Called when the client resumes reading. */
  drained(): void {
    this.isFull = false;
    for (const callback of this.#onDrain) callback();
  }

  end(): void {
    this.#finish(undefined);
  }

  fail(error: EtcdError): void {
    this.#finish(error);
  }

  #finish(error: EtcdError | undefined): void {
    if (this.#cancelled || this.#ended) return;
    this.#ended = true;
    this.#ends.onEnd(error);
  }

  pause(): void {}
  resume(): void {}
}
