/** Schedules the conversion of JSON requests, which takes much longer than receiving them. */
import type { Steps } from "../../../lib/steps.ts";
import type { HeavyWork } from "../../../server/memory/heavy-work.ts";
import type { Sender } from "../../../server/sender.ts";
import type { HttpRequest } from "../../../transport/http.ts";
import type { BodyOptions } from "../request-body.ts";
import { runSteps } from "../text-stream.ts";
import { isSmall } from "./requests.ts";

/** A conversion holds this multiple of its text: the string, the parsed values and the message. */
const parsedFactor = 4;

export type Conversions = Pick<HeavyWork, "run" | "steps">;

/** Converts the messages of one request, one after the other. */
export class RequestConverter {
  /** Whether `convert` has failed because the caller has no identity. */
  isDenied = false;
  readonly #call: BodyOptions["call"];
  readonly #heavyWork: Conversions;
  #isAborted = false;
  /** The listeners of the current conversion. A stream can have any number of conversions. */
  #onAbort: (() => void)[] = [];

  constructor(request: HttpRequest, call: BodyOptions["call"], heavyWork: Conversions) {
    this.#call = call;
    this.#heavyWork = heavyWork;
    request.onAbort(() => {
      this.#isAborted = true;
      for (const listener of this.#onAbort) listener();
    });
  }

  /**
   * Runs the `steps` that convert `json`. While they wait, the text stays charged to its connection.
   * @throws EtcdError if `json` is not small and the caller has no identity, if the request is aborted, or if
   * memory stays short.
   */
  async convert(json: Uint8Array, steps: Steps<Uint8Array>): Promise<Uint8Array> {
    if (isSmall(json)) return runSteps(steps);

    const denial = await this.#call.peer.account?.require(this.#call);
    this.isDenied = denial !== undefined;
    if (denial !== undefined) throw denial;

    const sender = this.#newSender();
    const convert = () => runSteps(this.#heavyWork.steps(sender, steps));
    return this.#heavyWork.run(sender, convert, { kind: "JSON", bytes: parsedFactor * json.length });
  }

  #newSender(): Sender {
    const isAborted = () => this.#isAborted;
    this.#onAbort = [];
    return {
      path: this.#call.path,
      peer: this.#call.peer,
      get cancelled() {
        return isAborted();
      },
      onCancel: (listener) => (isAborted() ? listener() : void this.#onAbort.push(listener)),
    };
  }
}
