/** Lease.LeaseKeepAlive: each request on the stream renews one lease and is answered, in order. */
import type { Caller } from "../../auth/caller.ts";
import { decodeLeaseId, encodeLeaseKeepAliveResponse } from "../../codec/lease.ts";
import { errors } from "../../errors/table.ts";
import type { LeaseId } from "../../lib/ids.ts";
import type { GrpcCall, StreamRequestHandler } from "../../transport/grpc.ts";
import { StreamRoom } from "../answer-room.ts";
import { streamBegun } from "../caller.ts";
import { statusOf, statusOfStream } from "../handler.ts";
import { keepAuthorized } from "../keep-authorized.ts";
import type { RpcStreamMethod } from "../method.ts";
import type { LeaseSource } from "../rpc-server.ts";
import { checkLeases, checkWritable } from "./check-keys.ts";

/** Requests of one stream that may wait; a client that sends faster is not read meanwhile. */
const waitingMax = 64;

export const keepAliveMethod: RpcStreamMethod<LeaseSource> = {
  path: "/etcdserverpb.Lease/LeaseKeepAlive",
  access: "in the handler",
  learnerServes: "none",
  handler: keepAliveHandler,
};

function keepAliveHandler(server: LeaseSource): StreamRequestHandler {
  return {
    kind: "stream",
    open: (call) => new KeepAliveStream(server, call),
  };
}

class KeepAliveStream {
  readonly #server: LeaseSource;
  readonly #call: GrpcCall;
  readonly #begun: ReturnType<typeof streamBegun>;
  #waiting: LeaseId[] = [];
  #busy = false;
  #halfClosed = false;
  #paused = false;
  /** The client does not read its answers. */
  #full = false;
  readonly #room: StreamRoom;
  /** The lease of the latest renewal. */
  #latest: LeaseId | undefined;
  /** Set once the stream is registered for permission changes. */
  #release: (() => void) | undefined;

  constructor(server: LeaseSource, call: GrpcCall) {
    this.#server = server;
    this.#call = call;
    this.#begun = streamBegun(server, call);
    this.#room = new StreamRoom(call, () => this.#next());
    call.onDrain(() => {
      this.#full = false;
      this.#next();
    });
  }

  onMessage(message: Uint8Array): void {
    try {
      this.#waiting.push(decodeLeaseId(message));
    } catch (error) {
      this.#call.fail(statusOfStream(error));
      return;
    }
    if (this.#waiting.length >= waitingMax && !this.#paused) {
      this.#paused = true;
      this.#call.pause();
    }
    this.#next();
  }

  onHalfClose(): void {
    this.#halfClosed = true;
    this.#next();
  }

  #next(): void {
    while (!this.#busy && !this.#full && !this.#call.cancelled && this.#waiting.length > 0) {
      if (!this.#room.hasRoom) break;
      this.#renew(this.#waiting.shift()!);
    }
    if (this.#paused && this.#waiting.length < waitingMax / 2) {
      this.#paused = false;
      this.#call.resume();
    }
    if (!this.#halfClosed || this.#busy || this.#waiting.length > 0) return;
    this.#release?.();
    this.#call.end();
  }

  #renew(id: LeaseId): void {
    // The header is made before the renewal: a revision in it must not be newer than the moment at which the lease
    // was still alive.
    const header = this.#server.header();
    let returned = false;
    this.#busy = true;
    this.#latest = id;
    const renew = () =>
      this.#server.leases.keepAlive(id, (error, ttlSeconds) => {
        this.#busy = false;
        if (error) {
          this.#call.fail(error);
          return;
        }
        this.#full = !this.#call.write(encodeLeaseKeepAliveResponse(header, { id, ttlSeconds }));
        // Answered at once, it is the loop in `#next` that goes on.
        if (returned) this.#next();
      });
    if (this.#server.auth.enabled) {
      this.#check(id).then(renew, (error: unknown) => this.#call.fail(statusOf(error)));
    } else {
      this.#register(undefined);
      renew();
    }
    returned = true;
  }

  /** Rejects if the client may not renew this lease. Asked for each renewal: a stream lives long. */
  #check(id: LeaseId): Promise<void> {
    const server = this.#server;
    return checkLeases(server, this.#begun, (caller) => checkWritable(server, caller, id)).then((caller) => {
      // A signed token outlives its user. A certificate may name someone who never was a user, which etcd accepts here.
      const isDeleted = caller !== undefined && !server.auth.state.user(caller.username);
      if (isDeleted && caller.username !== this.#call.peer.certificateCommonName)
        throw errors.permissionDenied();
      this.#register(caller);
    });
  }

  /** A revocation ends the stream at once if it concerns the latest lease, and otherwise at the lease's next renewal. */
  #register(caller: Caller | undefined): void {
    const server = this.#server;
    this.#release ??= keepAuthorized(server, this.#call, caller, async ({ username }) => {
      const call = streamBegun(server, this.#call, username);
      await checkLeases(server, call, (current) => checkWritable(server, current, this.#latest!));
    });
  }
}
