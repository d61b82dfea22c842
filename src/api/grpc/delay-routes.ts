/** Delays calls until work that they must not overtake is done, and then starts them in their order. */

import { errors } from "../../codec/errors/table.ts";
import type { YieldClock } from "../../lib/yielding-queue.ts";
import type { GrpcCall, GrpcHandler, GrpcRoutes, SingleRequestHandler } from "../../transport/grpc.ts";
import { statusOf } from "./status-of.ts";

/** Returns the work that a new call must wait for, if any. It must resolve within a bounded time. */
export type BeforeCall = () => Promise<void> | undefined;

interface DelayedCall {
  readonly handler: SingleRequestHandler;
  readonly call: GrpcCall;
  readonly message: Uint8Array;
  readonly work: Promise<void> | undefined;
}

/**
 * Renewals and the logins that they need are not delayed, because their leases could expire meanwhile. Nor
 * are health checks, and watches, which receive the results of the work as events.
 */
export function delayRoutes(routes: GrpcRoutes, clock: YieldClock, beforeCall: BeforeCall): GrpcRoutes {
  const queue = new DelayedCalls(clock);

  const delayed = (handler: GrpcHandler): GrpcHandler => {
    if (handler.kind === "stream" || handler.isUrgent || handler.isLogin) return handler;

    const onRequest = (call: GrpcCall, message: Uint8Array) => {
      const work = beforeCall();
      if (work === undefined && queue.isIdle) handler.onRequest(call, message);
      else queue.add({ handler, call, message, work });
    };
    return { ...handler, onRequest };
  };
  return new Map([...routes].map(([path, handler]) => [path, delayed(handler)]));
}

/** Admission limits this queue: a request stays charged to its connection until it has a response. */
class DelayedCalls {
  isIdle = true;
  readonly #clock: YieldClock;
  readonly #calls: DelayedCall[] = [];

  constructor(clock: YieldClock) {
    this.#clock = clock;
  }

  add(delayed: DelayedCall): void {
    this.#calls.push(delayed);
    if (this.isIdle) void this.#drain();
  }

  async #drain(): Promise<void> {
    const clock = this.#clock;
    this.isIdle = false;

    while (this.#calls.length > 0) {
      for (const delayed of this.#calls.splice(0)) {
        await delayed.work;
        start(delayed);
        if (clock.iterationBudget.isOver())
          await new Promise<void>((resolve) => clock.nextIteration(resolve));
      }
    }
    this.isIdle = true;
  }
}

function start({ handler, call, message }: DelayedCall): void {
  try {
    // Only a response releases the request of a cancelled call.
    if (call.cancelled) call.fail(errors.contextCanceled());
    else handler.onRequest(call, message);
  } catch (error) {
    call.fail(statusOf(error));
  }
}
