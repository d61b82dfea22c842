// biome-ignore-all lint/suspicious/noConsole: an application's console is the only log that the client has
/** Tells the application about the connection's state and about errors that the client retries. */
import { EtcdError } from "../../codec/errors/etcd-error.ts";
import { toError } from "../../lib/caught.ts";
import { ClientError } from "../client-error.ts";
import type { ConnectionState, EtcdClient } from "./etcd-client.ts";
import { plainText, reworded } from "./keyspace.ts";

export interface HookOptions {
  /** Called whenever `client.state` changes after `connect` has resolved. */
  readonly onStateChange?: ((state: ConnectionState) => unknown) | undefined;
  /**
   * Called for each error that the client retries instead of throwing it, several times a second during an
   * outage. Default: `console.warn`, at most every 10 minutes while errors continue. The cluster's errors
   * must last for 10 s first.
   */
  readonly onRetry?: ((error: Error) => unknown) | undefined;
}

/** Errors more than `gapMs` apart are separate outages. */
const warning = { afterMs: 10_000, intervalMs: 600_000, gapMs: 30_000 } as const;

export class Hooks {
  readonly #options: HookOptions;
  #client: EtcdClient | undefined;
  #state: ConnectionState = "connected";
  #lastErrorMs = Number.NEGATIVE_INFINITY;
  #warnAtMs = 0;

  constructor(options: HookOptions) {
    this.#options = options;
  }

  /** Starts reporting the state of `client`. */
  attach(client: EtcdClient): EtcdClient {
    this.#client = client;
    client.raw.closed.addEventListener("abort", () => this.onChange());
    return client;
  }

  /** The channel's listener. */
  readonly onChange = (error?: Error): void => {
    const state = this.#client?.state ?? this.#state;
    if (state !== this.#state) call(this.#options.onStateChange, state);
    this.#state = state;
    if (error !== undefined && state !== "closed") this.onRetry(EtcdError.from(error));
  };

  readonly onRetry = (cause: unknown): void => {
    let error = toError(cause);
    if (cause instanceof EtcdError) error = new ClientError(cause, plainText(cause));
    else if (cause instanceof ClientError && cause.constructor === ClientError) error = reworded(cause);
    const { onRetry } = this.#options;
    call(onRetry, error);
    const now = performance.now();
    // A bug in the application's own function is no outage, and may recur too rarely to look like one.
    const isOutage = error instanceof ClientError;
    if (now - this.#lastErrorMs > warning.gapMs) this.#warnAtMs = now + (isOutage ? warning.afterMs : 0);
    this.#lastErrorMs = now;
    if (onRetry !== undefined || now < this.#warnAtMs) return;
    this.#warnAtMs = now + warning.intervalMs;
    // Not the error itself: the properties of an HTTP library's error can hold credentials.
    console.warn(`etclite/client keeps retrying: ${error.message}`, ...(isOutage ? [] : [error.stack]));
  };
}

/**
 * Calls a hook outside the client's own code, so that it can use the client, and its failure changes nothing.
 */
function call<T>(hook: ((value: T) => unknown) | undefined, value: T): void {
  if (hook === undefined) return;
  Promise.resolve(value)
    .then(hook)
    .catch((error: unknown) => console.warn("a hook of etclite/client failed:", error));
}
