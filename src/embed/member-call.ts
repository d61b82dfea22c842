/** A call to a member in this thread. It invokes the same handlers as the network listeners. */
import { putWithGrant } from "../client/api/timed-put.ts";
import type { OpenCall, StreamListener } from "../client/call-channel.ts";
import { put, range } from "../client/methods/kv.ts";
import { leaseTimeToLive } from "../client/methods/lease.ts";
import { apiVersionField } from "../client/rpc-client.ts";
import { grantTtlHeader } from "../codec/embedded-headers.ts";
import { EtcdError } from "../codec/errors/etcd-error.ts";
import { KV } from "../codec/gen/services.ts";
import { methodsOf } from "../codec/services.ts";
import { concatBytes } from "../lib/bytes.ts";
import { systemClock } from "../runtime/system-clock.ts";
import type { GrpcRoutes, Metadata, Peer } from "../transport/grpc.ts";
import { type FoundNow, getNowOf } from "../transport/local/get-now.ts";
import {
  joinParts,
  LocalCall,
  type MessageParts,
  type ResponseMessage,
} from "../transport/local/local-call.ts";
import type { CallHead } from "./role.ts";

const peer: Peer = { address: "in-process", secure: true };

/** The frequent unary methods. Their calls need none of the promises of a stream. */
const invokedPaths = new Set(
  [...methodsOf(KV), leaseTimeToLive].filter(({ kind }) => kind === "unary").map(({ path }) => path),
);

const plainCall = { metadata: new Map([apiVersionField]) };

/** Returns undefined if the get needs a `MemberCall`. @see GetNow */
export function getWithoutCall(routes: GrpcRoutes, key: Uint8Array): FoundNow | undefined {
  // Only a call can yield to the event loop, which a loop of gets would otherwise starve.
  if (systemClock.iterationBudget.isOver()) return undefined;
  return getNowOf(routes.get(range.path)!)?.(pooled(key), plainCall);
}

/** Adapts a `LocalCall` to the listener interface that network calls use. */
export class MemberCall implements OpenCall {
  /** Whether the call has a stream of requests, like a watch or a renewal. Those resume on any member. */
  readonly isDuplex: boolean;
  readonly #call: LocalCall;
  readonly #isInvoked: boolean;
  readonly #listener: StreamListener;
  readonly #onFinished: (call: MemberCall) => void;
  /** Resolves when all messages sent so far have reached the handler. */
  #sent: Promise<void> | undefined;
  #isFinished = false;
  #onTake = () => {};

  constructor(
    routes: GrpcRoutes,
    head: CallHead,
    listener: StreamListener,
    onFinished: (call: MemberCall) => void,
  ) {
    const { deadlineMs, guestWriteId } = head;
    const metadata = new CallMetadata(head.metadata);
    // To the server, it is a put.
    const isPutWithGrant = head.path === putWithGrant.path;
    const path = isPutWithGrant ? put.path : head.path;
    const grantTtlSeconds = isPutWithGrant ? Number(metadata.get(grantTtlHeader)) : undefined;

    const timeoutMs = deadlineMs === undefined ? undefined : Math.max(0, deadlineMs - performance.now());
    this.#isInvoked = invokedPaths.has(path);
    this.#call = new LocalCall(routes, {
      path,
      metadata,
      peer,
      timeoutMs,
      guestWriteId,
      grantTtlSeconds,
      isInvoked: this.#isInvoked,
    });
    this.isDuplex = routes.get(path)?.kind === "stream";
    this.#listener = listener;
    this.#onFinished = onFinished;
    if (!this.#isInvoked) void this.#deliver();
  }

  send(message: Uint8Array, isLast = false): void {
    if (this.#isInvoked) {
      this.#invoke(message);
      return;
    }

    this.#sent = this.#forward(message, this.#sent);
    if (isLast) this.halfClose();
  }

  /** Runs a unary call, and yields first for the same reason as `#forward`. */
  #invoke(message: Uint8Array): void {
    // The log retains the request of a write, which would keep a whole pool in memory.
    const request = this.#call.path === range.path ? pooled(message) : message;

    const invoke = () => void this.#call.invoke(request, (outcome) => this.#respond(outcome));
    if (systemClock.iterationBudget.isOver()) systemClock.nextIteration(invoke);
    else invoke();
  }

  #respond(outcome: ResponseMessage | EtcdError): void {
    if (outcome instanceof EtcdError) {
      this.#end(outcome);
    } else {
      // The application may modify the bytes. Rows that the server keeps follow a part with the header, so
      // they are copied here, and a response of one part was encoded for this call.
      this.#listener.onMessage(concatBytes(outcome as MessageParts));
      this.#end(undefined);
    }
  }

  /**
   * Delivers a message after the previous one, yielding if the event-loop time budget is spent. Local calls
   * can complete without I/O, so a loop of calls would otherwise starve the event loop.
   */
  async #forward(message: Uint8Array, before: Promise<void> | undefined): Promise<void> {
    if (before) await before;
    if (systemClock.iterationBudget.isOver()) await new Promise<void>(systemClock.nextIteration);
    await this.#call.send(message);
  }

  halfClose(): void {
    // The request may still wait for the next iteration, and the call would fail without it.
    if (this.#isInvoked) return;

    if (this.#sent) void this.#sent.then(() => this.#call.halfClose());
    else this.#call.halfClose();
  }

  resume(): void {
    this.#onTake();
  }

  cancel(): void {
    if (this.#isFinished) return;
    this.#finish();
    this.#call.cancel();
  }

  /** Fails the call with `error`, because the member has stopped. */
  abort(error: EtcdError): void {
    if (this.#isFinished) return;
    this.cancel();
    this.#listener.onEnd(error, false);
  }

  async #deliver(): Promise<void> {
    let error: EtcdError | undefined;
    try {
      for (let parts = await this.#call.next(); parts !== undefined; parts = await this.#call.next()) {
        if (this.#isFinished) return;
        // A copy, because the application may modify its bytes and the server may have cached them.
        if (this.#listener.onMessage(new Uint8Array(joinParts(parts)))) continue;
        await new Promise<void>((resolve) => {
          this.#onTake = resolve;
        });
      }
    } catch (cause) {
      error = EtcdError.from(cause);
    }
    this.#end(error);
  }

  #end(error: EtcdError | undefined): void {
    if (this.#isFinished) return;
    this.#finish();
    this.#listener.onEnd(error, false);
  }

  #finish(): void {
    this.#isFinished = true;
    this.#onFinished(this);
  }
}

/**
 * Moves a short request into the runtime's pool of buffers. V8 keeps it in its heap, and would allocate a
 * buffer for the handler's first view of it, which costs more than the rest of its decoding.
 */
function pooled(request: Uint8Array): Uint8Array {
  const { buffer, byteOffset, length } = Buffer.from(request);
  return new Uint8Array(buffer, byteOffset, length);
}

class CallMetadata implements Metadata {
  readonly #fields: CallHead["metadata"];

  constructor(fields: CallHead["metadata"]) {
    this.#fields = fields;
  }

  get(name: string): string | undefined {
    return this.#fields.find(([known]) => known === name)?.[1];
  }

  entries(): CallHead["metadata"] {
    return this.#fields;
  }
}
