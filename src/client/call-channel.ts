/** The interface between `RpcClient` and its transports: HTTP/2, gRPC-web and in-process calls. */
import type { EtcdError } from "../codec/errors/etcd-error.ts";
import type { Deadline } from "./waiting.ts";

export interface CallOptions extends Deadline {
  /** Request headers. A channel may cache their encoding by the array's identity. */
  readonly metadata?: readonly (readonly [name: string, value: string])[];
  readonly signal?: AbortSignal | undefined;
}

/** A call in progress. */
export interface OpenCall {
  /** Sends one message. `isLast` also half-closes the call. */
  send(message: Uint8Array, isLast?: boolean): void;
  halfClose(): void;
  /** Cancels the call. Its listener receives no further callbacks. */
  cancel(): void;
  /** Resumes delivery after the listener's `onMessage` returned false. */
  resume(): void;
}

export interface StreamListener {
  /** Receives one message. Return false to pause delivery until `resume` is called. */
  onMessage(message: Uint8Array): boolean;
  /**
   * Called when the call ends; `error` is undefined for status OK. `isUnprocessed` means that the server
   * certainly did not process the call, so it is safe to retry.
   */
  onEnd(error: EtcdError | undefined, isUnprocessed: boolean): void;
}

/** Called when a channel has gained or lost a connection, or has failed to connect with `error`. */
export type ChannelListener = (error?: Error) => void;

export interface CallChannel {
  readonly endpoints: readonly string[];
  /** Whether at least one endpoint can take calls. */
  readonly isConnected: boolean;
  /** A current connection error, or undefined if there is none. */
  readonly connectError: string | undefined;
  /** The connection that the latest call used, if the channel has connections. */
  latest: { readonly addresses: { remote: string; local: string }; readonly isSecure: boolean } | undefined;
  /**
   * Starts a call on the next ready endpoint, waiting for one if necessary.
   * @throws EtcdError if the deadline passes, the signal aborts or the channel closes first. Nothing was
   * sent.
   */
  open(path: string, listener: StreamListener, options?: CallOptions): Promise<OpenCall>;
  /** Synchronous version of `open`. Returns undefined if no endpoint is ready. */
  openNow(path: string, listener: StreamListener, options?: CallOptions): OpenCall | undefined;
  setEndpoints(endpoints: readonly string[]): void;
  /** Closes all connections and fails their calls. */
  close(): void;
}
