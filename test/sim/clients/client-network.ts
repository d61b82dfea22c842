/**
 * The network between simulated clients and members. Requests and responses can be lost, and members can
 * crash during a call.
 */
import { EtcdError, GrpcCode } from "../../../src/codec/errors/etcd-error.ts";
import type { Prng } from "../../../src/lib/testing/prng.ts";
import type { Peer } from "../../../src/transport/grpc.ts";
import type { Events } from "../world/events.ts";
import type { SimMember } from "../world/sim-member.ts";
import { type CallEnds, SimCall } from "./sim-call.ts";

/** The outcome of a call, as seen by the client. */
export type CallResult =
  | { readonly kind: "response"; readonly bytes: Uint8Array }
  | { readonly kind: "error"; readonly error: EtcdError }
  /** The connection was refused, so the request had no effect. */
  | { readonly kind: "refused" }
  /** The member may have executed the request, or may still do so. */
  | { readonly kind: "unknown" };

export interface ClientNetworkSettings {
  lost: number;
  minMs: number;
  maxMs: number;
}

export interface OpenStream {
  /** Sends a message unless the stream is closed. */
  send(message: Uint8Array): void;
  halfClose(): void;
  /** Stops reading until `resume`. */
  pause(): void;
  resume(): void;
  close(): void;
}

export class ClientNetwork {
  readonly #events: Events;
  readonly #random: Prng;
  /** The client's call timeout. */
  timeoutMs = 6_000;
  settings: ClientNetworkSettings = { lost: 0, minMs: 0.2, maxMs: 1 };

  constructor(events: Events, random: Prng) {
    this.#events = events;
    this.#random = random;
  }

  /** Makes a unary call. */
  call(
    member: SimMember,
    path: string,
    request: Uint8Array,
    metadata = new Map<string, string>(),
    peer?: Peer,
  ): Promise<CallResult> {
    return new Promise((resolve) => {
      let response: Uint8Array | undefined;
      const stream = this.open(
        member,
        path,
        {
          onMessage: (bytes) => {
            response = bytes;
          },
          onEnd: (error) => {
            timer.cancel();
            if (error === "refused") resolve({ kind: "refused" });
            else if (error === "lost") resolve({ kind: "unknown" });
            else if (error) resolve({ kind: "error", error });
            else resolve({ kind: "response", bytes: response! });
          },
        },
        metadata,
        peer,
      );
      const timer = this.#events.after(this.timeoutMs, () => {
        stream.close();
        resolve({ kind: "unknown" });
      });
      stream.send(request);
    });
  }

  /** Opens a streaming call. */
  open(
    member: SimMember,
    path: string,
    ends: {
      onMessage(bytes: Uint8Array): void;
      /** "lost": the connection broke. "refused": it was never established. */
      onEnd(error: EtcdError | "lost" | "refused" | undefined): void;
    },
    metadata?: ReadonlyMap<string, string>,
    peer?: Peer,
  ): OpenStream {
    const { incarnation } = member;
    let isOver = false;
    const finish = (error: Parameters<typeof ends.onEnd>[0]) => {
      if (isOver) return;
      isOver = true;
      ends.onEnd(error);
    };
    const back = (deliver: () => void) => {
      this.#later(() => {
        if (isOver) return;
        if (member.incarnation !== incarnation || this.#random.chance(this.settings.lost)) breakOff();
        else deliver();
      }, inOrder.back);
    };
    const inOrder = { there: { atMs: 0 }, back: { atMs: 0 } };
    const callEnds: CallEnds = {
      onMessage: (bytes) => back(() => ends.onMessage(bytes)),
      onEnd: (error) => back(() => finish(error)),
    };
    const call = new SimCall(path, callEnds, metadata, peer);
    const breakOff = () => {
      inProcess(() => call.cancel());
      finish("lost");
    };
    const inProcess = (run: () => void) => {
      if (member.incarnation === incarnation) member.clock?.run(run);
    };
    const handler = new LateHandler(member, call);
    const there = (run: () => void) => {
      this.#later(() => {
        if (member.incarnation !== incarnation || !member.isServing)
          finish(handler.wasReached ? "lost" : "refused");
        else if (this.#random.chance(this.settings.lost)) breakOff();
        else inProcess(run);
      }, inOrder.there);
    };
    // A client with an open connection notices when the server dies.
    const checkAlive = () => {
      if (isOver) return;
      if (member.incarnation !== incarnation) finish("lost");
      else this.#events.after(200, checkAlive);
    };
    this.#events.after(200, checkAlive);
    return {
      send: (message) => there(() => handler.message(message)),
      halfClose: () => there(() => handler.halfClose()),
      pause: () => {
        call.isFull = true;
      },
      resume: () => inProcess(() => call.drained()),
      close: () => {
        isOver = true;
        inProcess(() => call.cancel());
      },
    };
  }

  /** Schedules `run` after a random network delay, preserving the order of messages that share `order`. */
  #later(run: () => void, order: { atMs: number }): void {
    const { minMs, maxMs } = this.settings;
    const atMs = this.#events.nowMs + minMs + this.#random.float() * (maxMs - minMs);
    order.atMs = Math.max(order.atMs, atMs);
    this.#events.after(order.atMs - this.#events.nowMs, run);
  }
}

/**
 * Looks up the handler when the first message arrives, because the member may have only just started serving.
 */
class LateHandler {
  readonly #member: SimMember;
  readonly #call: SimCall;
  #stream: { onMessage(message: Uint8Array): void; onHalfClose(): void } | undefined;
  wasReached = false;

  constructor(member: SimMember, call: SimCall) {
    this.#member = member;
    this.#call = call;
  }

  message(message: Uint8Array): void {
    this.wasReached = true;
    if (this.#call.cancelled) return;
    const handler = this.#member.routes?.get(this.#call.path);
    if (handler === undefined) this.#call.fail(new EtcdError(GrpcCode.unimplemented, "unknown method"));
    else if (handler.kind === "single") handler.onRequest(this.#call, message);
    else {
      this.#stream ??= handler.open(this.#call);
      this.#stream.onMessage(message);
    }
  }

  halfClose(): void {
    this.#stream?.onHalfClose();
  }
}
