/**
 * An in-process gRPC call. JSON, gRPC-web, Connect, the library client and internal services use it to reach
 * the same handlers as gRPC clients. As elsewhere in the transport, messages are bytes.
 */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { assert } from "../../lib/assert.ts";
import { goQuote } from "../../lib/go-quote.ts";
import { limitDelay } from "../../lib/sleep.ts";
import { overheadBytes } from "../admission/account.ts";
import { AdmittedRequest } from "../admission/backpressure.ts";
import { largeResponseBytes, type PendingResponse } from "../admission/connection-send-budget.ts";
import { metadataBytes } from "../admission/credentials.ts";
import type {
  GrpcCall,
  GrpcHandler,
  GrpcRoutes,
  Metadata,
  Peer,
  ResponseSource,
  SingleRequestHandler,
} from "../grpc.ts";
import type { CallRecord, CallRecords } from "../grpc-server/call-records.ts";
import { BatchedMessage } from "./batched-message.ts";

/** At this many pending bytes `write` returns false. `onDrain` callbacks run below half of it. */
export const localHighWaterBytes = 256 * 1024;
/** A call whose handler ignores backpressure fails at this many pending bytes. */
export const localPendingMaxBytes = 128 * 1024 * 1024;

/** Timeouts up to this value are treated as already expired. */
const minTimeoutMs = 0.001;

/** One message, as parts to be concatenated. */
export type MessageParts = readonly Uint8Array[];

/** Only a call that `acceptsBatches` receives a `BatchedMessage`. */
export type ResponseMessage = MessageParts | BatchedMessage;

type StreamSink = { onMessage(message: Uint8Array): void; onHalfClose(): void };

export interface LocalCallOptions {
  readonly path: string;
  readonly metadata: Metadata;
  readonly peer: Peer;
  readonly timeoutMs?: number | undefined;
  /** Metrics in which to record the call. */
  readonly records?: CallRecords | undefined;
  /**
   * The already authenticated user on whose behalf an internal service makes the call. If absent, the
   * metadata identifies the user.
   */
  readonly actsFor?: string | undefined;
  /** Path of the outer call for which an internal service makes this one. */
  readonly parentPath?: string | undefined;
  /** @see GrpcCall.guestWriteId */
  readonly guestWriteId?: number | undefined;
  /** @see GrpcCall.grantTtlSeconds */
  readonly grantTtlSeconds?: number | undefined;
  /** Set if the caller passes each response on in parts, so that a large one need not be in memory. */
  readonly acceptsBatches?: boolean;
  /** Set if the caller will use `invoke`, which needs no timer if the handler responds at once. */
  readonly isInvoked?: boolean;
}

export class LocalCall implements GrpcCall {
  readonly path: string;
  readonly metadata: Metadata;
  readonly peer: Peer;
  readonly actsFor: string | undefined;
  readonly parentPath: string | undefined;
  readonly guestWriteId: number | undefined;
  readonly grantTtlSeconds: number | undefined;
  readonly respondInBatches: GrpcCall["respondInBatches"];
  readonly writeInBatches: GrpcCall["writeInBatches"];
  cancelled = false;
  pendingBytes = 0;

  readonly #deadlineMs: number | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  readonly #handler: GrpcHandler;
  readonly #record: CallRecord | undefined;
  /** The message of a single-request call, retained for slow-call logging. */
  #request: Uint8Array | undefined;
  #response: MessageParts = [];
  #sink: StreamSink | undefined;
  #dispatched = false;
  #admitted: AdmittedRequest | undefined;

  #responses: ResponseMessage[] = [];
  /**
   * The message of this kind that is queued or that the client is reading. It charges the send budget itself.
   */
  #batched: BatchedMessage | undefined;
  /**
   * Bytes of messages that are queued or that the client is reading. They are charged to the connection's
   * send budget.
   */
  #chargedBytes = 0;
  #deliveredBytes = 0;
  /** Set by the first `write`. A streaming producer waits for its own reader, not for the connection. */
  #isStreaming = false;
  /** The final status, once known. Queued messages are delivered before it. */
  #status: EtcdError | "ok" | undefined;
  #wake: (() => void) | undefined;
  #onOver: (() => void) | undefined;
  #wantsDrain = false;

  #paused = false;
  #onResume: (() => void)[] = [];
  #onCancel: (() => void)[] = [];
  #onDrain: (() => void)[] = [];

  /** Opens the call. A path that is not in `routes` fails with grpc-go's error. */
  constructor(routes: GrpcRoutes, options: LocalCallOptions) {
    this.path = options.path;
    this.metadata = options.metadata;
    this.peer = options.peer;
    this.actsFor = options.actsFor;
    this.parentPath = options.parentPath;
    this.guestWriteId = options.guestWriteId;
    this.grantTtlSeconds = options.grantTtlSeconds;
    if (options.acceptsBatches) {
      this.respondInBatches = (bytes, reread) => this.#respondInBatches(bytes, reread());
      this.writeInBatches = (bytes, source) => this.#writeInBatches(bytes, source);
    }
    this.#record = options.records?.start(options.path);
    this.#handler = routes.get(options.path) ?? unimplementedHandler(routes, options.path);
    const { timeoutMs } = options;
    this.#deadlineMs = timeoutMs === undefined ? undefined : performance.now() + timeoutMs;
    if (timeoutMs !== undefined) {
      if (!options.isInvoked) this.#startTimer(timeoutMs);
      // A call whose deadline has already expired never reaches the handler.
      if (timeoutMs <= minTimeoutMs) this.#expire();
    }
    void this.peer.account?.identify(this);
    if (this.isOver) return;
    if (this.#handler.kind === "stream") {
      const { open } = this.#handler;
      this.#guard(() => {
        this.#sink = open.call(this.#handler, this);
      });
      if (this.isOver || this.parentPath !== undefined) return;
      this.#admitted = this.peer.account && AdmittedRequest.ofStream(this.peer.account);
      this.#admitted?.admit(this, this.#handler);
    }
  }

  /** What the HTTP exchange of this call has charged to its connection. */
  get openBytes(): number {
    return overheadBytes.exchange + metadataBytes(this.metadata);
  }

  // ---- client side ----

  /**
   * Sends a request message. Resolves once it has been delivered, which is delayed while the handler has
   * paused the call.
   */
  async send(message: Uint8Array): Promise<void> {
    if (this.#paused && !this.isOver) await new Promise<void>((resolve) => this.#onResume.push(resolve));
    this.#deliver(message);
  }

  /**
   * Runs a unary call, and returns what `convert` makes of its response or error. The result is a promise
   * only if the handler does not respond at once. The response stays charged to the send budget until
   * `release` or `next`.
   */
  invoke<T>(
    message: Uint8Array,
    convert: (outcome: ResponseMessage | EtcdError) => T | Promise<T>,
  ): T | Promise<T> {
    this.#deliver(message);
    if (this.isOver) return convert(this.#takeOutcome());

    const { timeoutMs } = this;
    if (timeoutMs !== undefined) this.#startTimer(timeoutMs);
    return new Promise((resolve, reject) => {
      this.#onOver = () => {
        try {
          resolve(convert(this.#takeOutcome()));
        } catch (cause) {
          reject(cause);
        }
      };
    });
  }

  #startTimer(timeoutMs: number): void {
    this.#timer ??= setTimeout(() => this.#expire(), limitDelay(timeoutMs));
  }

  #takeOutcome(): ResponseMessage | EtcdError {
    this.#deliveredBytes = this.#chargedBytes;
    return this.#responses.pop() ?? (this.#status instanceof EtcdError ? this.#status : []);
  }

  #deliver(message: Uint8Array): void {
    if (this.isOver) return;
    const handler = this.#handler;
    this.#record?.received(message.length);
    if (handler.kind === "stream") {
      this.#guard(() => this.#sink?.onMessage(message));
    } else if (!this.#dispatched) {
      this.#dispatched = true;
      this.#request = message;
      this.#dispatch(handler, message);
    }
  }

  #dispatch(handler: SingleRequestHandler, message: Uint8Array): void {
    const start = () => this.#guard(() => handler.onRequest(this, message));
    const { account } = this.peer;
    if (account === undefined || AdmittedRequest.isTrivial(account, handler, message.length)) {
      start();
      if (account !== undefined && !this.isOver)
        this.#admitted = AdmittedRequest.of(account, message.length, true);
      return;
    }
    // An internal call belongs to a call that has been admitted, and may be needed to undo that call's
    // effects.
    const isUrgent = handler.isUrgent === true || this.parentPath !== undefined;
    this.#admitted = AdmittedRequest.of(account, message.length, isUrgent, this.path);
    if (this.#admitted === undefined) this.fail(account.reject());
    else if (isUrgent) start();
    else this.#admitted.admit(this, handler, start);
  }

  /** The handler has finished with the request. */
  #releaseRequest(): void {
    this.#admitted?.release();
    this.#admitted = undefined;
  }

  /** Signals that no more request messages follow. */
  halfClose(): void {
    if (this.isOver) return;
    if (this.#handler.kind === "stream") this.#guard(() => this.#sink?.onHalfClose());
    else if (!this.#dispatched) this.fail(new EtcdError(GrpcCode.unknown, "EOF"));
  }

  /**
   * Resolves to the next response message, or undefined after the last. Calls must not overlap, and each call
   * releases the previous message from the send budget. A caller that stops early must call `release`.
   * @throws EtcdError if the call failed.
   */
  async next(): Promise<ResponseMessage | undefined> {
    this.#charge(-this.#deliveredBytes);
    this.#deliveredBytes = 0;

    const hasReadBatches = this.#batched !== undefined && !this.#responses.includes(this.#batched);
    if (hasReadBatches) {
      this.#releaseBatched();
      this.#wantsDrain = true;
      this.#onDelivered(0);
    }

    for (;;) {
      const message = this.#responses.shift();
      if (message instanceof BatchedMessage) return message;
      if (message !== undefined) {
        this.#deliveredBytes = sizeOf(message);
        this.#onDelivered(this.#deliveredBytes);
        return message;
      }
      if (this.#status === "ok") return undefined;
      if (this.#status !== undefined) throw this.#status;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  /**
   * Cancels the call. If `reason` is an EtcdError, as when the server cancels, it becomes the status.
   * Otherwise the status is Canceled.
   */
  cancel(reason?: unknown): void {
    const status = reason instanceof EtcdError ? reason : errors.contextCanceled();
    if (this.#status === undefined) this.#cancelWith(status);
    this.release();
  }

  /** Discards queued responses and releases their bytes from the send budget. */
  release(): void {
    this.#responses = [];
    this.#releaseBatched();
    this.#charge(-this.#chargedBytes);
    this.#deliveredBytes = 0;
  }

  #releaseBatched(): void {
    this.#batched?.release();
    this.#batched = undefined;
  }

  #asPendingResponse(): PendingResponse {
    const bytes = () => this.#chargedBytes;
    return {
      get pendingBytes() {
        return bytes();
      },
    };
  }

  /** Charges `bytes` to the connection's send budget, or releases them if negative. */
  #charge(bytes: number): void {
    if (bytes === 0) return;
    this.#chargedBytes += bytes;
    const { sendBudget } = this.peer;
    if (sendBudget !== undefined && this.#isStreaming) {
      sendBudget.unreadBytes += bytes;
      sendBudget.unconvertedBytes += bytes;
    }
    sendBudget?.changePending(bytes);
  }

  #expire(): void {
    if (this.#status !== undefined) return;
    this.#cancelWith(errors.contextDeadlineExceeded());
  }

  #cancelWith(status: EtcdError): void {
    this.release();
    this.#admitted?.onCancelled(this.#onCancel.length > 0, this.openBytes);
    this.#finish(status);
    this.#notifyCancelled();
  }

  #notifyCancelled(): void {
    this.cancelled = true;
    const callbacks = this.#onCancel;
    this.#onCancel = [];
    for (const callback of callbacks) this.#guard(callback);
  }

  // ---- handler side ----

  get request(): Uint8Array | undefined {
    return this.#request;
  }

  get timeoutMs(): number | undefined {
    return this.#deadlineMs === undefined ? undefined : Math.max(0, this.#deadlineMs - performance.now());
  }

  onCancel(callback: () => void): void {
    if (!this.cancelled) {
      this.#onCancel.push(callback);
      return;
    }
    this.#releaseRequest();
    callback();
  }

  onDrain(callback: () => void): void {
    this.#onDrain.push(callback);
  }

  respond(message: Uint8Array): void {
    this.respondParts([message]);
  }

  respondParts(parts: MessageParts): void {
    this.#releaseRequest();
    if (this.isOver) return;
    this.#response = parts;
    this.#queue(parts);
    const { sendBudget } = this.peer;
    if (sendBudget !== undefined && this.pendingBytes > largeResponseBytes)
      sendBudget.addLarge(this.#asPendingResponse());
    this.#finish("ok");
  }

  #respondInBatches(bytes: number, source: ResponseSource): void {
    this.#releaseRequest();
    this.#queueBatched(bytes, source);
    if (!this.isOver) this.#finish("ok");
  }

  #writeInBatches(bytes: number, source: ResponseSource): void {
    this.#isStreaming = true;
    this.#queueBatched(bytes, source);
  }

  #queueBatched(bytes: number, source: ResponseSource): void {
    if (this.isOver) {
      source.release();
      return;
    }

    this.#batched = new BatchedMessage(bytes, source, (heldBytes) => this.#charge(heldBytes));
    this.#responses.push(this.#batched);
    this.#record?.sent(bytes);
    this.#notify();
  }

  sendHeaders(): void {}

  write(message: Uint8Array): boolean {
    return this.#write([message]);
  }

  writeSharedPayload(head: Uint8Array, payload: readonly Uint8Array[]): boolean {
    return this.#write([head, ...payload]);
  }

  #write(parts: MessageParts): boolean {
    if (this.isOver) return true;
    this.#isStreaming = true;
    this.#queue(parts);
    if (this.pendingBytes > localPendingMaxBytes + sizeOf(parts)) {
      this.#cancelWith(new EtcdError(GrpcCode.resourceExhausted, "client is not reading responses"));
    }
    if (this.pendingBytes < localHighWaterBytes) return !this.waitIfUnread();
    this.#wantsDrain = true;
    return false;
  }

  waitIfUnread(): boolean {
    if (this.pendingBytes === 0 || this.peer.sendBudget?.isBacklogged !== true) return false;
    this.#wantsDrain = true;
    return true;
  }

  end(): void {
    this.#releaseRequest();
    if (!this.isOver) this.#finish("ok");
  }

  fail(error: EtcdError): void {
    this.#releaseRequest();
    if (this.isOver) return;
    this.#finish(error);
    // `fail` may be called by code other than the handler, so notify the handler.
    this.#notifyCancelled();
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    const waiting = this.#onResume;
    this.#onResume = [];
    for (const resolve of waiting) resolve();
  }

  /** Whether the call has a final status. Messages may still be queued. */
  get isOver(): boolean {
    return this.#status !== undefined;
  }

  #queue(parts: MessageParts): void {
    this.#responses.push(parts);
    const bytes = sizeOf(parts);
    this.#record?.sent(bytes);
    this.#charge(bytes);
    this.pendingBytes += bytes;
    this.#notify();
  }

  #onDelivered(bytes: number): void {
    this.pendingBytes -= bytes;
    if (!this.#wantsDrain || this.pendingBytes >= localHighWaterBytes / 2 || this.isOver) return;
    if (this.waitIfUnread()) return;
    this.#wantsDrain = false;
    for (const callback of this.#onDrain) this.#guard(callback);
  }

  #finish(status: EtcdError | "ok"): void {
    this.#status = status;
    if (this.#timer !== undefined) clearTimeout(this.#timer);
    this.#recordEnd(status === "ok" ? GrpcCode.ok : status.code);
    if (this.#paused) this.resume();
    this.#notify();
    this.#onOver?.();
  }

  #recordEnd(code: GrpcCode): void {
    const { path, peer } = this;
    this.#record?.ended(code, { path, peer, request: this.#request, response: this.#response });
    this.#request = undefined;
    this.#response = [];
  }

  #notify(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }

  /** Runs handler code. An exception fails only this call. */
  #guard(run: () => void): void {
    try {
      run();
    } catch (cause) {
      this.fail(EtcdError.from(cause));
    }
  }
}

/** Concatenates the parts of a message. */
export function joinParts(parts: ResponseMessage): Uint8Array {
  assert(!(parts instanceof BatchedMessage), "a message that is read in batches must not be joined");
  return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
}

/** The length of a message in bytes. */
export function sizeOf(parts: ResponseMessage): number {
  if (parts instanceof BatchedMessage) return parts.bytes;

  let bytes = 0;
  for (const part of parts) bytes += part.length;
  return bytes;
}

function unimplementedHandler(routes: GrpcRoutes, path: string): GrpcHandler {
  const slash = path.lastIndexOf("/");
  const service = path.slice(1, slash);
  const isKnown = [...routes.keys()].some((route) => route.startsWith(`/${service}/`));
  let message = `unknown service ${service}`;
  if (slash <= 0) message = `malformed method name: ${goQuote(path)}`;
  else if (isKnown) message = `unknown method ${path.slice(slash + 1)} for service ${service}`;
  const error = new EtcdError(GrpcCode.unimplemented, message);
  return { kind: "single", onRequest: (call) => call.fail(error) };
}
