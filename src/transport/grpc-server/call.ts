import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { type Denial, overheadBytes } from "../admission/account.ts";
import { AdmittedRequest } from "../admission/backpressure.ts";
import { largeResponseBytes } from "../admission/connection-send-budget.ts";
import { followsRedirects } from "../admission/credentials.ts";
import { unreservedBytesMax } from "../admission/request-budget.ts";
import type {
  CallTimes,
  GrpcCall,
  Metadata,
  PartialMessage,
  Peer,
  Reread,
  SingleRequestHandler,
} from "../grpc.ts";
import type { Http2Connection } from "../http2/connection.ts";
import { putUint32 } from "../http2/frame-writer.ts";
import { defaultMaxFrameBytes, ErrorCode } from "../http2/protocol.ts";
import type { RequestHead } from "../http2/request-head.ts";
import { Http2Stream } from "../http2/stream.ts";
import type { TimerTarget } from "../timers/coarse-timers.ts";
import { CallListeners } from "./call-listeners.ts";
import { messagePrefixBytes } from "./deframer.ts";
import { gunzipMessage } from "./gunzip.ts";
import { MessageBuffer } from "./message-buffer.ts";
import type { ServedCallPlan } from "./plan.ts";
import { RereadResponse } from "./reread-response.ts";
import { headersFor, type ResponseBlocks, trailersFor, trailersOnly } from "./response-blocks.ts";
import { putMessage, putSmallResponse, smallResponseOverhead } from "./small-response.ts";
import { Deadline } from "./timeout.ts";

/** At this many pending bytes `write` returns false. `onDrain` callbacks run below half of it. */
const callHighWaterBytes = 256 * 1024;
/** A streaming call whose producer ignores backpressure is terminated at this many pending bytes. */
const callPendingMaxBytes = 128 * 1024 * 1024;

/**
 * A message is copied if it would keep a socket chunk alive that is larger than itself by this factor, plus
 * 4 KiB.
 */
const viewFactorMax = 4;
/**
 * A response is discarded only if it has this much queued. Each further time repeats the read from its start,
 * and so needs more.
 */
const discardedBytesMin = { first: 128 * 1024, again: 512 * 1024 };
/** This much of a discarded response stays queued, which shows when the client continues. */
const undiscardedBytes = 4096;

const noParts: readonly Uint8Array[] = [];

type StreamSink = { onMessage(message: Uint8Array): void; onHalfClose(): void };

/**
 * One gRPC call: an HTTP/2 stream that extracts request messages from DATA frames and frames the responses.
 */
export class Call extends Http2Stream<Http2Connection> implements GrpcCall, TimerTarget {
  readonly #plan: ServedCallPlan;
  #sink: StreamSink | undefined = undefined;
  #buffer: MessageBuffer | undefined = undefined;
  #deadline: Deadline | undefined = undefined;
  #listeners: CallListeners | undefined = undefined;
  /** Whether the request of a single-request call has been dispatched. */
  #isDispatched = false;
  #areHeadersSent = false;
  /** Set once a status is queued or the call is cancelled. Later writes are ignored. */
  isOver = false;
  cancelled = false;
  #startMs = 0;
  /** Retained for slow-call logging until the call ends. */
  #request: Uint8Array | undefined = undefined;
  #response: Uint8Array | readonly Uint8Array[] | undefined = undefined;
  #admitted: AdmittedRequest | undefined = undefined;
  /** Set for a large response that can be read again. */
  #reread: RereadResponse | undefined = undefined;
  /** The part of a `PartialMessage` that has not been queued yet. */
  #missingBytes = 0;

  constructor(connection: Http2Connection, id: number, head: RequestHead, plan: ServedCallPlan) {
    super(connection, id, head);
    this.#plan = plan;
  }

  get path(): string {
    return this.head.path;
  }

  get metadata(): Metadata {
    return this.#plan.metadata;
  }

  get peer(): Peer {
    return this.connection.peer as Peer;
  }

  get request(): Uint8Array | undefined {
    return this.#request;
  }

  get timeoutMs(): number | undefined {
    // The deadline is cleared when the call ends. Report 0 ms then, so that a handler does not assume it has
    // no timeout.
    return this.#deadline?.remainingMs ?? (this.#plan.timeoutMs === undefined ? undefined : 0);
  }

  override get overheadBytes(): number {
    return this.#plan.route.handler.kind === "stream" ? overheadBytes.streamingCall : overheadBytes.stream;
  }

  get openBytes(): number {
    return this.head.sizeBytes + this.overheadBytes;
  }

  override get isUrgent(): boolean {
    return this.#plan.route.handler.isUrgent === true;
  }

  // ---- request ----

  onOpen(): void {
    const { route, timeoutMs, service } = this.#plan;
    route.counters.started++;
    if (service.times !== undefined) this.#startMs = service.times.now();
    if (timeoutMs !== undefined) {
      this.#deadline = new Deadline(this.connection.environment.timers, timeoutMs, this);
    }
    if (route.handler.kind !== "stream") return;
    try {
      this.#sink = route.handler.open(this);
      if (this.isOver) return;
      this.#admitted = AdmittedRequest.ofStream(this.connection.account);
      this.#admitted.admit(this, route.handler);
    } catch (cause) {
      this.#onHandlerError(cause);
    }
  }

  onData(bytes: Buffer, start: number, end: number): void {
    if (this.isOver) return;
    const count = end - start;
    if (this.#buffer === undefined && count >= messagePrefixBytes && bytes[start] === 0) {
      const length = count - messagePrefixBytes;
      // Fast path: the frame contains exactly one message.
      if (bytes.readUInt32BE(start + 1) === length && length <= this.#plan.service.maxReceiveBytes) {
        const { buffer } = bytes;
        const view = new Uint8Array(buffer, bytes.byteOffset + start + messagePrefixBytes, length);
        this.#deliver(buffer.byteLength > viewFactorMax * length + 4096 ? view.slice() : view);
        return;
      }
    }
    const buffer = this.#openBuffer();
    buffer.append(bytes, start, end);
    this.#deliverBuffered(buffer);
    if (this.#buffer !== buffer) return;
    // A reservation, if it is granted at once, covers the bytes.
    this.refillWindow();
    if (buffer.exceedsShare && !this.isUrgent) this.#fail(this.connection.account.reject());
  }

  #openBuffer(): MessageBuffer {
    this.#buffer ??= new MessageBuffer(this.connection.account, () => this.refillWindow());
    return this.#buffer;
  }

  /** Pauses the call until its caller has an identity, or fails it. */
  #requireIdentity(): void {
    const { account } = this.connection;
    const proceed = (denial: Denial) => {
      if (denial !== undefined) this.#fail(denial);
      else if (!account.isAnonymous) this.resume();
    };
    this.pause();
    const denial = account.require(this);
    if (denial instanceof Promise) void denial.then(proceed);
    else proceed(denial);
  }

  protected override wantedWindow(baseBytes: number): number {
    if (this.#buffer === undefined) return baseBytes;
    const wantedBytes = this.#buffer.wantedWindow(baseBytes);
    const { deframer } = this.#buffer;
    // Save the WINDOW_UPDATE if the call's only message can complete without it.
    const isEnough =
      this.#sink === undefined && deframer.hasPrefix && deframer.missingBytes <= this.receiveWindow;
    return isEnough ? 0 : wantedBytes;
  }

  onRequestEnd(): void {
    if (!this.isOver && this.#buffer?.isPaused !== true) this.#deliverEnd();
  }

  #deliverBuffered(buffer: MessageBuffer): void {
    const { maxReceiveBytes } = this.#plan.service;
    const { deframer } = buffer;
    while (!buffer.isPaused && !this.isOver && deframer.hasPrefix) {
      const length = deframer.messageLength;
      if (length > maxReceiveBytes) {
        const text = `grpc: received message larger than max (${length} vs. ${maxReceiveBytes})`;
        this.#fail(new EtcdError(GrpcCode.resourceExhausted, text));
        return;
      }
      if (buffer.needsIdentity) {
        this.#requireIdentity();
        return;
      }
      if (!deframer.hasMessage) return;
      const flag = deframer.messageFlag;
      const message = buffer.take();
      if (flag === 0) this.#deliver(message);
      else this.#deliverFlagged(flag, message);
    }
    if (this.#buffer === buffer && deframer.heldBytes === 0 && !buffer.isPaused) this.#buffer = undefined;
  }

  #deliverFlagged(flag: number, message: Uint8Array): void {
    const { isGzip, service } = this.#plan;
    const { account } = this.connection;
    const maxBytes = Math.min(service.maxReceiveBytes, account.isAnonymous ? unreservedBytesMax : Infinity);
    try {
      const plain = gunzipMessage(flag, message, isGzip, maxBytes);
      account.spend(0, plain.length);
      this.#deliver(plain);
    } catch (cause) {
      account.spend(0, maxBytes);
      this.#fail(EtcdError.from(cause));
    }
  }

  #deliver(message: Uint8Array): void {
    const { route, service } = this.#plan;
    route.counters.messagesReceived++;
    service.counters.receivedBytes += message.length;
    try {
      if (route.handler.kind === "stream") {
        this.#sink?.onMessage(message);
      } else if (!this.#isDispatched) {
        this.#isDispatched = true;
        this.#request = message;
        this.#dispatch(route.handler, message);
      }
    } catch (cause) {
      this.#onHandlerError(cause);
    }
  }

  #dispatch(handler: SingleRequestHandler, message: Uint8Array): void {
    const { account } = this.connection;
    if (AdmittedRequest.isTrivial(account, handler, message.length)) {
      handler.onRequest(this, message);
      if (!this.isOver) this.#admitted = AdmittedRequest.of(account, message.length, true);
      return;
    }
    this.#admitted = AdmittedRequest.of(account, message.length, handler.isUrgent === true, this.path);
    if (this.#admitted === undefined) this.fail(account.reject());
    else this.#dispatchOnceAdmitted(handler, message);
  }

  #dispatchOnceAdmitted(handler: SingleRequestHandler, message: Uint8Array): void {
    this.#admitted!.admit(this, handler, () => {
      try {
        handler.onRequest(this, message);
      } catch (cause) {
        this.#onHandlerError(cause);
      }
    });
  }

  /** Handles the client's half-close, after all its messages have been delivered. */
  #deliverEnd(): void {
    // Codes and messages match grpc-go, whose unary and streaming paths differ.
    if (this.#sink === undefined) {
      if (this.#isDispatched) return;
      const text = this.#buffer?.deframer.hasPrefix === true ? "unexpected EOF" : "EOF";
      this.fail(new EtcdError(GrpcCode.unknown, text));
      return;
    }
    if (this.#buffer !== undefined) {
      this.fail(new EtcdError(GrpcCode.internal, "unexpected EOF"));
      return;
    }
    try {
      this.#sink.onHalfClose();
    } catch (cause) {
      this.#onHandlerError(cause);
    }
  }

  #onHandlerError(cause: unknown): void {
    if (!(cause instanceof EtcdError)) this.#plan.service.onError(cause);
    this.fail(EtcdError.from(cause));
  }

  pause(): void {
    if (this.isOver) return;
    this.#openBuffer().isPaused = true;
  }

  resume(): void {
    const buffer = this.#buffer;
    if (buffer === undefined || !buffer.isPaused) return;
    buffer.isPaused = false;
    this.#deliverBuffered(buffer);
    this.refillWindow();
    if (this.remoteClosed && !this.isOver && this.#buffer?.isPaused !== true) this.#deliverEnd();
  }

  // ---- response ----

  respond(message: Uint8Array): void {
    this.#releaseRequest();
    if (this.isOver) return;
    this.#response = message;
    const { connection } = this;
    const count = message.length + messagePrefixBytes;
    const blocks = connection.encoding as ResponseBlocks;
    const hasStandardHeaders = blocks.isSteady && this.#plan.isPlain && !this.#areHeadersSent;
    if (hasStandardHeaders && this.#canSendNow(count)) {
      const { output } = connection;
      const at = output.reserve(smallResponseOverhead + message.length);
      output.length = putSmallResponse(output.bytes, at, this.id, message, blocks);
      connection.sending.window -= count;
      connection.keepalive.hasSent = true;
      this.#countSent(message.length);
      this.#finishWith(GrpcCode.ok);
      this.closeLocal();
      return;
    }
    this.#write(message, noParts, false);
    this.end();
  }

  /**
   * Whether `count` body bytes can be sent at once: nothing is queued, they fit one frame and both windows,
   * and the socket is not blocked.
   */
  #canSendNow(count: number): boolean {
    return (
      this.outgoing === undefined &&
      count <= defaultMaxFrameBytes &&
      count <= this.sendWindow &&
      count <= this.connection.sending.window &&
      !this.connection.output.blocked
    );
  }

  respondParts(parts: readonly Uint8Array[], reread?: Reread): void {
    this.#releaseRequest();
    if (this.isOver) return;
    let length = 0;
    for (const part of parts) length += part.length;
    this.#response = parts;
    this.sendHeaders();
    this.#countSent(length);
    this.queueMessage([messagePrefix(length), ...parts], false);
    if (length > largeResponseBytes) this.connection.sendBudget.addLarge(this);
    if (reread !== undefined && length >= discardedBytesMin.first)
      this.#reread = this.#rereadOf(reread, length, length);
    this.end();
  }

  respondInBatches(bytes: number, reread: Reread): void {
    this.#releaseRequest();
    if (this.isOver) return;
    this.sendHeaders();
    this.#countSent(bytes);
    this.#finishWith(GrpcCode.ok);
    this.#reread = this.#rereadOf(reread, 0, bytes);
    this.queueMessage([messagePrefix(bytes)], false);
  }

  override discardRereadable(): void {
    const { connection, outgoing, pendingBytes } = this;
    const reread = this.#reread;
    if (reread === undefined) return;

    const bytesMin = reread.isReading ? discardedBytesMin.again : discardedBytesMin.first;
    if (pendingBytes < bytesMin) return;

    const kept = new Uint8Array(Math.min(undiscardedBytes, outgoing!.nextMessageBytes()));
    outgoing!.take(kept, 0, kept.length);
    connection.addPending(-kept.length);
    connection.dropOutput(outgoing!);
    outgoing!.isFinishing = false;
    reread.takeBack(pendingBytes - kept.length);
    this.queueMessage([kept], false);
  }

  #rereadOf(reread: Reread, sentBytes: number, totalBytes: number): RereadResponse {
    const { account, encoding, environment } = this.connection;
    return new RereadResponse(reread, sentBytes, totalBytes, {
      account,
      clock: environment.clock,
      send: (batch, isLast) => {
        this.queueMessage([batch], false);
        if (isLast) this.finish(() => (encoding as ResponseBlocks).trailers());
      },
      abort: () => this.reset(ErrorCode.enhanceYourCalm),
    });
  }

  sendHeaders(): void {
    if (this.isOver || this.#areHeadersSent) return;
    this.#areHeadersSent = true;
    const blocks = this.connection.encoding as ResponseBlocks;
    this.connection.keepalive.hasSent = true;
    this.sendHeaderBlock(this.#plan.isPlain ? blocks.headers() : headersFor(this.#plan.contentType), false);
  }

  write(message: Uint8Array): boolean {
    return this.#write(message, noParts, true);
  }

  writeSharedPayload(head: Uint8Array, payload: readonly Uint8Array[]): boolean {
    if (!this.isOver) this.connection.requestFlush(true);
    const hasCapacity = this.#write(head, payload, true, true);
    this.connection.output.sendIfCrowded();
    return hasCapacity;
  }

  startMessage(bytes: number): PartialMessage {
    this.sendHeaders();
    this.#countSent(bytes);
    this.#missingBytes = bytes;
    this.queueMessage([messagePrefix(bytes)], true);

    const missingBytes = () => this.#missingBytes;
    return {
      get missingBytes() {
        return missingBytes();
      },
      write: (parts) => this.#continueMessage(parts),
      abort: () => this.#abortMessage(GrpcCode.internal),
    };
  }

  #continueMessage(parts: readonly Uint8Array[]): boolean {
    for (const part of parts) this.#missingBytes -= part.length;
    if (this.#missingBytes < 0) throw new Error(`${this.path}: a message is longer than its prefix states`);
    if (this.isOver) return true;

    this.queueMessage(parts, true);
    return this.#hasCapacity();
  }

  /** Trailers cannot follow an incomplete message, so the stream is reset. */
  #abortMessage(code: GrpcCode): void {
    if (this.isOver) return;
    this.#finishWith(code);
    this.reset(ErrorCode.internalError);
    this.#cancel();
  }

  #write(head: Uint8Array, body: readonly Uint8Array[], isStreaming: boolean, isUrgent = false): boolean {
    if (this.isOver) return true;
    this.sendHeaders();
    let { length } = head;
    for (const part of body) length += part.length;
    this.#countSent(length);
    const { connection } = this;
    const count = length + messagePrefixBytes;
    if (this.#canSendNow(count)) {
      const at = connection.frames.data(this.id, count, false);
      const { bytes } = connection.output;
      let next = putMessage(bytes, at, head, length);
      for (const part of body) {
        bytes.set(part, next);
        next += part.length;
      }
      this.sendWindow -= count;
      connection.sending.window -= count;
      connection.keepalive.hasSent = true;
      return true;
    }
    this.queueMessage([messagePrefix(length), head, ...body], isStreaming);
    // Send urgent output now. Otherwise a burst of events would fill the stream's queue although the client's
    // window has capacity for them.
    if (isUrgent && this.#listeners?.wantsDrain !== true) connection.sending.expedite(this);
    if (count > largeResponseBytes) connection.sendBudget.addLarge(this);
    if (this.pendingBytes > callPendingMaxBytes + count) this.#overflow();
    return this.#hasCapacity();
  }

  /** If this returns false, the `onDrain` callbacks run later. */
  #hasCapacity(): boolean {
    if (this.pendingBytes < callHighWaterBytes) return !this.waitIfUnread();
    this.#wantDrain();
    return false;
  }

  waitIfUnread(): boolean {
    if (!this.isBacklogged) return false;
    this.#wantDrain();
    return true;
  }

  #wantDrain(): void {
    this.#listeners ??= new CallListeners();
    this.#listeners.wantsDrain = true;
  }

  /** Terminates a call whose producer ignores backpressure. */
  #overflow(): void {
    const { service } = this.#plan;
    service.onError(
      new Error(`${this.path}: streaming response overflowed with ${this.pendingBytes} bytes pending`),
    );
    this.#finishWith(GrpcCode.resourceExhausted);
    this.reset(ErrorCode.enhanceYourCalm);
    this.#cancel();
  }

  override onSent(): void {
    this.connection.keepalive.hasSent = true;
    const { pendingBytes } = this;
    if (pendingBytes === 0 && this.outgoing?.isFinishing === false) this.outgoing = undefined;
    if (pendingBytes === 0) this.#reread?.pull();
    if (this.#listeners?.wantsDrain !== true || pendingBytes >= callHighWaterBytes / 2 || this.isOver) return;
    if (this.isBacklogged) return;
    this.#listeners.wantsDrain = false;
    this.#listeners.drained(this.#plan.service.onError);
  }

  override closeLocal(): void {
    this.#reread?.stop();
    super.closeLocal();
  }

  onDrain(callback: () => void): void {
    this.#listeners ??= new CallListeners();
    this.#listeners.onDrain.push(callback);
  }

  end(): void {
    this.#releaseRequest();
    if (this.isOver) return;
    this.sendHeaders();
    this.#finishWith(GrpcCode.ok);
    const blocks = this.connection.encoding as ResponseBlocks;
    this.finish(() => blocks.trailers());
  }

  fail(error: EtcdError): void {
    this.#releaseRequest();
    this.#fail(error);
  }

  /** Fails the call without releasing its request, which the handler may still hold. */
  #fail(error: EtcdError): void {
    if (this.#missingBytes !== 0) this.#abortMessage(error.code);
    if (this.isOver) return;
    this.#finishWith(error.code);
    this.connection.keepalive.hasSent = true;
    if (this.#isRefusal(error)) this.connection.refuseStream(this);
    else this.#sendStatus(error);

    // `fail` may be called by code other than the handler, so notify the handler.
    this.#cancel();
  }

  /**
   * Whether `error` redirects a request whose client does not know etcd's text for that. REFUSED_STREAM says
   * the same in HTTP/2's terms, and grpc-java, grpc-go and grpc-js then repeat the call once, on their next
   * connection.
   * @see RFC 9113, 8.7; gRFC A6, "Transparent Retries".
   */
  #isRefusal(error: EtcdError): boolean {
    const isUnanswered = this.#plan.route.handler.kind === "single" && !this.#areHeadersSent;
    return error.reason === "noConnection" && isUnanswered && !followsRedirects(this);
  }

  #sendStatus({ code, message }: EtcdError): void {
    const areHeadersSent = this.#areHeadersSent;
    const { contentType } = this.#plan;
    this.finish(() =>
      areHeadersSent ? trailersFor(code, message) : trailersOnly(200, contentType, code, message),
    );
  }

  /** The handler has finished with the request. */
  #releaseRequest(): void {
    this.#admitted?.release();
    this.#admitted = undefined;
  }

  #countSent(messageBytes: number): void {
    this.#plan.route.counters.messagesSent++;
    this.#plan.service.counters.sentBytes += messageBytes;
  }

  /** Marks the call as ended with `code`, records metrics and releases its resources. */
  #finishWith(code: GrpcCode): void {
    this.isOver = true;
    this.#plan.route.counters.handled[code]!++;
    const { times } = this.#plan.service;
    if (times !== undefined) this.#recordLatency(times);
    this.#request = undefined;
    this.#response = undefined;
    if (this.#deadline !== undefined) {
      this.#deadline.cancel();
      this.#deadline = undefined;
    }
    if (this.#buffer !== undefined) {
      this.#buffer.drop();
      this.#buffer = undefined;
    }
  }

  #recordLatency(times: CallTimes): void {
    const tookMs = times.now() - this.#startMs;
    this.#plan.route.seconds?.observe(tookMs / 1000);
    const { path, peer } = this;
    const request = this.#request;
    const sent = this.#response;
    if (request === undefined || tookMs <= times.slowMs) return;
    const response = sent instanceof Uint8Array ? [sent] : (sent ?? []);
    times.onSlow({ path, peer, tookMs, request, response });
  }

  // ---- cancellation ----

  onCancel(callback: () => void): void {
    if (this.cancelled) {
      this.#releaseRequest();
      callback();
      return;
    }
    this.#listeners ??= new CallListeners();
    this.#listeners.onCancel.push(callback);
  }

  /** The client reset the stream or disconnected. */
  onAborted(): void {
    this.#reread?.stop();
    if (!this.isOver) this.#finishWith(GrpcCode.canceled);
    this.#cancel();
  }

  /** The deadline expired. */
  onTimer(): void {
    if (this.isOver) return;
    if (this.pendingBytes > 0 || this.#missingBytes > 0) {
      // A message is partially sent, so trailers cannot follow. Reset the stream instead.
      this.#finishWith(GrpcCode.deadlineExceeded);
      this.reset(ErrorCode.cancel);
    } else {
      this.#fail(errors.contextDeadlineExceeded());
    }
    this.#cancel();
  }

  #cancel(): void {
    if (this.cancelled) return;
    this.cancelled = true;
    const listeners = this.#listeners;
    this.#listeners = undefined;
    this.#admitted?.onCancelled((listeners?.onCancel.length ?? 0) > 0, this.head.sizeBytes);
    listeners?.cancelled(this.#plan.service.onError);
  }
}

function messagePrefix(length: number): Uint8Array {
  const prefix = new Uint8Array(messagePrefixBytes);
  putUint32(prefix, 1, length);
  return prefix;
}
