/** Delays calls until work that they must not overtake is done, and then starts them in their order. */

import { errors } from "../../codec/errors/table.ts";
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
export function delayRoutes(routes: GrpcRoutes, beforeCall: BeforeCall): GrpcRoutes {
  const queue = new DelayedCalls();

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
  readonly #calls: DelayedCall[] = [];

  add(delayed: DelayedCall): void {
    this.#calls.push(delayed);
    if (this.isIdle) void this.#drain();
  }

  /**
   * It does not yield between calls. If the application blocks in each iteration, the queue would then grow
   * faster than it drains. The handlers yield during their own long work.
   */
  async #drain(): Promise<void> {
    this.isIdle = false;

    while (this.#calls.length > 0) {
      for (const delayed of this.#calls.splice(0)) {
        await delayed.work;
        start(delayed);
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
