/** Schedules the conversion of JSON requests, which takes much longer than receiving them. */
import { errors } from "../../../codec/errors/table.ts";
import { FairQueue } from "../../../lib/fair-queue.ts";
import type { Steps } from "../../../lib/steps.ts";
import type { HttpRequest } from "../../../transport/http.ts";
import type { BodyOptions } from "../request-body.ts";
import { runSteps } from "../text-stream.ts";
import { isSmall } from "./requests.ts";

/**
 * The waiting conversions of each size class in which one is running. They run one at a time, because parsed
 * JSON takes many times the memory of its text. Connections take turns, and the text of a waiting request
 * stays charged to its connection.
 */
const queues = new Map<number, FairQueue<() => void>>();

/** Converts the messages of one request, one after the other. */
export class RequestConverter {
  /** Whether `convert` has failed because the caller has no identity. */
  isDenied = false;
  readonly #call: BodyOptions["call"];
  #isAborted = false;
  #leaveQueue: (() => void) | undefined;

  constructor(request: HttpRequest, call: BodyOptions["call"]) {
    this.#call = call;
    request.onAbort(() => {
      this.#isAborted = true;
      this.#leaveQueue?.();
    });
  }

  /**
   * Runs the `steps` that convert `json`.
   * @throws EtcdError if `json` is not small and the caller has no identity, or if the request is aborted
   * while it waits.
   */
  async convert(json: Uint8Array, steps: Steps<Uint8Array>): Promise<Uint8Array> {
    if (isSmall(json)) return runSteps(steps);

    const denial = await this.#call.peer.account?.require(this.#call);
    this.isDenied = denial !== undefined;
    if (denial !== undefined) throw denial;
    if (this.#isAborted) throw errors.contextCanceled();

    // Each class spans a factor of four, so that a conversion does not wait for a much longer one.
    const sizeClass = Math.clz32(json.length) >> 1;
    const queue = queues.get(sizeClass);
    if (queue === undefined) queues.set(sizeClass, new FairQueue());
    else await this.#wait(queue);

    try {
      return await runSteps(steps);
    } finally {
      const next = queues.get(sizeClass)!.take();
      if (next === undefined) queues.delete(sizeClass);
      else next();
    }
  }

  #wait(waiting: FairQueue<() => void>): Promise<void> {
    const path = [this.#call.peer.address];
    return new Promise((resolve, reject) => {
      waiting.put(path, resolve);
      this.#leaveQueue = () => {
        if (waiting.remove(path, resolve)) reject(errors.contextCanceled());
      };
    });
  }
}
