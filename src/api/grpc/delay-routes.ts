/** Delays calls until work that they must not overtake is done, and then starts the writes in their order. */

import { errors } from "../../codec/errors/table.ts";
import type { GrpcCall, GrpcHandler, GrpcRoutes, SingleRequestHandler } from "../../transport/grpc.ts";
import { passGetNow } from "../../transport/local/get-now.ts";
import { isRead } from "./call-targets.ts";
import { statusOf } from "./status-of.ts";

/** Returns the work that a new call must wait for, if any. If it rejects, the call fails with its error. */
export type BeforeCall = (path: string, message: Uint8Array) => Promise<void> | undefined;

interface DelayedCall {
  readonly handler: SingleRequestHandler;
  readonly call: GrpcCall;
  readonly message: Uint8Array;
  /** Resolves with the error if the work fails. */
  readonly work: Promise<unknown> | undefined;
}

/**
 * Renewals and the logins that they need are not delayed, because their leases could expire meanwhile. Nor
 * are health checks, and watches, which receive the results of the work as events.
 * @param hasWork Whether `beforeCall` may now return work for any call.
 */
export function delayRoutes(routes: GrpcRoutes, beforeCall: BeforeCall, hasWork = () => true): GrpcRoutes {
  const queue = new DelayedCalls();

  const delayed = (path: string, handler: GrpcHandler): GrpcHandler => {
    if (handler.kind === "stream" || handler.isUrgent || handler.isLogin) return handler;

    // A read of many keys can wait long, and must not delay the calls after it.
    const keepsOrder = !isRead(path);
    const onRequest = (call: GrpcCall, message: Uint8Array) => {
      const work = beforeCall(path, message)?.catch((error: unknown) => error);
      if (work === undefined && (queue.isIdle || !keepsOrder)) handler.onRequest(call, message);
      else if (keepsOrder) queue.add({ handler, call, message, work });
      else void work!.then((failure) => start({ handler, call, message, work }, failure));
    };
    return passGetNow(handler, { ...handler, onRequest }, () => !hasWork());
  };
  return new Map([...routes].map(([path, handler]) => [path, delayed(path, handler)]));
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
      for (const delayed of this.#calls.splice(0)) start(delayed, await delayed.work);
    }
    this.isIdle = true;
  }
}

function start({ handler, call, message }: DelayedCall, failure: unknown): void {
  try {
    // Only a response releases the request of a cancelled call.
    if (call.cancelled) call.fail(errors.contextCanceled());
    else if (failure !== undefined) call.fail(statusOf(failure));
    else handler.onRequest(call, message);
  } catch (error) {
    call.fail(statusOf(error));
  }
}
