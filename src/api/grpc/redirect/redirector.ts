/** Carries out `RedirectPolicy`: holds and rejects new calls, and ends open ones. */

import type { EtcdError } from "../../../codec/errors/etcd-error.ts";
import type { Timer } from "../../../lib/clock.ts";
import { YieldingQueue } from "../../../lib/yielding-queue.ts";
import { electionTimeoutMs } from "../../../replication/log.ts";
import type { GrpcCall, OpenStream } from "../../../transport/grpc.ts";
import { statusOf } from "../handler.ts";
import { type RedirectingServer, RedirectPolicy, type Rejection } from "./policy.ts";

/**
 * While the member is healthy, the open streams are checked only at this interval, to forget those that have
 * completed.
 */
const healthySweepMs = 10_000;
/**
 * No connection ends before an impairment has lasted this many election timeouts, or before it is that old
 * itself.
 */
const drainTimeouts = 2;

type StreamHandler = Pick<OpenStream, "renewsLeases" | "beforeEnd">;

interface MonitoredStream {
  readonly openedMs: number;
  readonly handler: StreamHandler;
}

export class Redirector {
  readonly #server: RedirectingServer;
  readonly #policy: RedirectPolicy;
  /** Held calls, which count against the request budget, and the functions that continue them. */
  readonly #held = new Map<GrpcCall, { readonly timer: Timer; readonly resume: () => void }>();
  readonly #releases: YieldingQueue<GrpcCall>;
  readonly #open = new Map<GrpcCall, MonitoredStream>();
  readonly #sweep: YieldingQueue<GrpcCall>;
  #isPolling = false;
  #sweptMs = 0;
  #openedSinceSweep = 0;

  constructor(server: RedirectingServer) {
    const { clock, availability } = server;
    this.#server = server;
    this.#policy = new RedirectPolicy(server);
    this.#releases = new YieldingQueue(clock, (call) => this.#release(call));
    this.#sweep = new YieldingQueue(clock, (call) => this.#check(call));

    availability.watch(() => {
      const isSettled = availability.impairment === undefined || availability.absence !== undefined;
      if (!isSettled || this.#held.size === 0) return;
      clock.nextIteration(() => this.#releases.add([...this.#held.keys()]));
    });
  }

  /** The number of streams that are being monitored. */
  get monitored(): number {
    return this.#open.size;
  }

  /** Either calls `serve`, possibly later, or fails the call, but never both. */
  admitRequest(call: GrpcCall, message: Uint8Array, serve: () => void): void {
    const rejection = this.#policy.forRequest(call, message);
    if (rejection === undefined) serve();
    else this.#reject(call, rejection, () => this.admitRequest(call, message, serve));
  }

  /** Returns whether a new stream may be served. Otherwise fails it, possibly later. */
  admitStream(call: GrpcCall): boolean {
    const rejection = this.#policy.forNewStream(call);
    if (rejection === undefined) return true;

    this.#reject(call, rejection, () => this.#fail(call, rejection.error));
    return false;
  }

  /** Ends a stream when this member can no longer serve it. */
  monitor(call: GrpcCall, handler: StreamHandler = {}): void {
    this.#open.set(call, { openedMs: this.#server.clock.monotonicMs(), handler });
    this.#openedSinceSweep++;
    call.onCancel(() => this.#open.delete(call));
    if (!this.#isPolling) this.#schedulePoll();
  }

  #reject(call: GrpcCall, { error, holdMs }: Rejection, resume: () => void): void {
    if (holdMs < 1) {
      this.#fail(call, error);
      return;
    }

    // The client's next calls need not wait for the end of the hold.
    this.#drain(call);

    const timer = this.#server.clock.after(holdMs, () => {
      if (this.#take(call) !== undefined) this.#fail(call, error);
    });
    this.#held.set(call, { timer, resume });
    call.onCancel(() => this.#take(call));
  }

  #fail(call: GrpcCall, error: EtcdError): void {
    this.#drain(call);
    call.fail(error);
  }

  /**
   * Ends the connection of a call that this member does not serve, so that a load balancer can choose again.
   */
  #drain({ peer }: GrpcCall): void {
    const { availability, settings } = this.#server;
    const drainMs = drainTimeouts * electionTimeoutMs(settings);
    if (availability.impairment !== undefined && availability.ageMs >= drainMs) peer.drain?.(drainMs);
  }

  /** Ends a hold. Only the first caller gets a result, so a call that is served cannot also be redirected. */
  #take(call: GrpcCall): (() => void) | undefined {
    const held = this.#held.get(call);
    this.#held.delete(call);
    held?.timer.cancel();
    return held?.resume;
  }

  #release(call: GrpcCall): void {
    const resume = this.#take(call);
    try {
      resume?.();
    } catch (error) {
      call.fail(statusOf(error));
    }
  }

  #schedulePoll(): void {
    const { clock, settings } = this.#server;
    this.#isPolling = this.#open.size > 0;
    if (!this.#isPolling) return;

    clock.after(2 * settings.tickMs, () => {
      this.#poll(clock.monotonicMs());
      this.#schedulePoll();
    });
  }

  #poll(nowMs: number): void {
    const { hasLeader, log, availability } = this.#server;
    const isHealthy = hasLeader && log.isStuck !== true && availability.impairment === undefined;
    const hasChurn = 2 * this.#openedSinceSweep > this.#open.size;
    const isDue = !isHealthy || hasChurn || nowMs - this.#sweptMs >= healthySweepMs;
    if (!isDue || !this.#sweep.isEmpty) return;

    this.#sweptMs = nowMs;
    this.#openedSinceSweep = 0;
    this.#sweep.add([...this.#open.keys()]);
  }

  #check(call: GrpcCall): void {
    const stream = this.#open.get(call);
    if (stream === undefined || call.isOver === true) {
      this.#open.delete(call);
      return;
    }

    const openMs = this.#server.clock.monotonicMs() - stream.openedMs;
    const error = this.#policy.forOpenStream(call, openMs, stream.handler.renewsLeases === true);
    if (error === undefined) return;

    stream.handler.beforeEnd?.();
    this.#fail(call, error);
  }
}
