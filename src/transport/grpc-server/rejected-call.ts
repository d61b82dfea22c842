import type { Http2Connection } from "../http2/connection.ts";
import type { RequestHead } from "../http2/request-head.ts";
import { Http2Stream } from "../http2/stream.ts";
import type { RejectedCallPlan } from "./plan.ts";
import { trailersOnly } from "./response-blocks.ts";

/** A call that is rejected based on its headers alone. */
export class RejectedCall extends Http2Stream {
  readonly #plan: RejectedCallPlan;

  constructor(connection: Http2Connection, id: number, head: RequestHead, plan: RejectedCallPlan) {
    super(connection, id, head);
    this.#plan = plan;
  }

  onOpen(): void {
    const { httpStatus, code, message } = this.#plan.rejection;
    this.sendHeaderBlock(trailersOnly(httpStatus, this.#plan.contentType, code, message), true);
  }

  onData(): void {}
  onRequestEnd(): void {}
  onAborted(): void {}
}
