/** The client-facing side of Lease.LeaseKeepAlive. */

import type { EtcdError } from "../../../../codec/errors/etcd-error.ts";
import { decodeLeaseId } from "../../../../codec/lease.ts";
import type { GrpcCall, StreamRequestHandler } from "../../../../transport/grpc.ts";
import { toRequestError } from "../forward.ts";
import type { KeepAliveHub, KeepAliveSession, Renewer } from "./keep-alive-hub.ts";

/** Maximum renewals in flight for one client stream. At the limit, the proxy stops reading the stream. */
const renewalsMax = 4_096;

export function keepAliveHandler(hub: KeepAliveHub): StreamRequestHandler {
  return { kind: "stream", open: (call) => new ClientKeepAlive(hub, call) };
}

class ClientKeepAlive implements Renewer {
  readonly #call: GrpcCall;
  readonly #session: KeepAliveSession;
  #inFlight = 0;
  #isFull = false;
  #isHalfClosed = false;
  #isClosed = false;

  constructor(hub: KeepAliveHub, call: GrpcCall) {
    this.#call = call;
    this.#session = hub.acquire(call.metadata);
    call.onDrain(() => {
      this.#isFull = false;
      this.#resumeReading();
    });
    call.onCancel(() => this.#close());
    call.sendHeaders();
  }

  onMessage(message: Uint8Array): void {
    if (this.#isClosed) return;
    try {
      const id = decodeLeaseId(message);
      this.#inFlight++;
      if (this.#inFlight >= renewalsMax) this.#call.pause();
      this.#session.renew(id, this);
    } catch (error) {
      this.onFailed(toRequestError(error));
    }
  }

  onHalfClose(): void {
    this.#isHalfClosed = true;
    this.#endIfDone();
  }

  onRenewed(message: Uint8Array): void {
    if (this.#isClosed) return;
    this.#inFlight--;
    if (!this.#call.write(message)) {
      this.#isFull = true;
      this.#call.pause();
    }
    this.#resumeReading();
    this.#endIfDone();
  }

  onFailed(error: EtcdError): void {
    if (this.#isClosed) return;
    this.#close();
    this.#call.fail(error);
  }

  #resumeReading(): void {
    if (!this.#isFull && this.#inFlight < renewalsMax) this.#call.resume();
  }

  #endIfDone(): void {
    if (!this.#isHalfClosed || this.#inFlight > 0 || this.#isClosed) return;
    this.#close();
    this.#call.end();
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#session.release();
  }
}
