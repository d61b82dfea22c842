import type { HttpHeaders, HttpRequest, HttpRequestHead } from "../http.ts";
import type { BodyQueue } from "./body-queue.ts";

/** The transport's side of an `HttpRequest`. */
export class IncomingRequest implements HttpRequest {
  readonly method: string;
  readonly url: string;
  readonly path: string;
  readonly headers: HttpHeaders;
  readonly body: BodyQueue;
  isAborted = false;
  #reason: unknown = undefined;
  #listeners: ((reason: unknown) => void)[] | undefined = undefined;
  #signal: AbortSignal | undefined = undefined;

  constructor(head: HttpRequestHead, body: BodyQueue) {
    this.method = head.method;
    this.url = head.url;
    this.path = head.path;
    this.headers = head.headers;
    this.body = body;
  }

  get signal(): AbortSignal {
    if (this.#signal === undefined) {
      const controller = new AbortController();
      this.#signal = controller.signal;
      this.onAbort((reason) => controller.abort(reason));
    }
    return this.#signal;
  }

  onAbort(listener: (reason: unknown) => void): void {
    if (this.isAborted) listener(this.#reason);
    else if (this.#listeners === undefined) this.#listeners = [listener];
    else this.#listeners.push(listener);
  }

  /** Notifies the handler. It may still respond. Only the first call has an effect. */
  abort(reason?: unknown): void {
    if (this.isAborted) return;
    this.isAborted = true;
    this.#reason = reason;
    for (const listener of this.#listeners ?? []) listener(reason);
  }
}
