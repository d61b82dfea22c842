/** Forwards unary and server-streaming calls to an upstream server. */

import { runSteps } from "../../../api/http/text-stream.ts";
import type { OpenCall, StreamListener } from "../../../client/call-channel.ts";
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import { DecodeError } from "../../../codec/protowire-read.ts";
import { finish, type Steps } from "../../../lib/steps.ts";
import type { GrpcCall, SingleRequestHandler } from "../../../transport/grpc.ts";
import type { Field } from "../../../transport/hpack/encoder.ts";
import { joinParts } from "../../../transport/local/local-call.ts";
import { deadlineOf, metadataOf, type Upstream } from "./upstream.ts";

/** Transformations applied to forwarded messages. */
export interface Edits {
  /** Throws an EtcdError to reject the request. */
  readonly request?: (message: Uint8Array) => Steps<readonly Uint8Array[]>;
  readonly response?: (message: Uint8Array) => Steps<readonly Uint8Array[]>;
}

const forwardedFor = "x-forwarded-for";

/** Responses of at least this size are edited in steps that yield to the event loop. */
const syncEditBytesMax = 128 * 1024;
/** The same for requests, in which a field can be as short as 2 bytes. */
const syncRequestBytesMax = 4 * 1024;

/** `isStream` is true for a server-streaming method, and false for a unary one. */
export function forward(
  upstream: Upstream,
  path: string,
  isStream: boolean,
  edits: Edits = {},
): SingleRequestHandler {
  return {
    kind: "single",
    onRequest(call, message) {
      const forwardedCall = new ForwardedCall(upstream, path, call, edits);
      forwardedCall.run(message, isStream);
    },
  };
}

/** One forwarded call. */
class ForwardedCall {
  readonly #upstream: Upstream;
  readonly #path: string;
  readonly #call: GrpcCall;
  readonly #edits: Edits;
  /** Aborts the wait for a connection. */
  #connectAbort: AbortController | undefined;
  #release: (() => void) | undefined;
  #isDone = false;
  #hasResponse = false;
  #upstreamCall: OpenCall | undefined;
  /** The response of a unary call. */
  #response: Uint8Array | undefined;

  constructor(upstream: Upstream, path: string, call: GrpcCall, edits: Edits) {
    this.#upstream = upstream;
    this.#path = path;
    this.#call = call;
    this.#edits = edits;
  }

  run(message: Uint8Array, isStream: boolean): void {
    const edit = this.#edits.request?.(message);
    try {
      const isLong = edit !== undefined && message.length >= syncRequestBytesMax;
      if (isLong) void this.#editAndForward(edit, message.length, isStream);
      else this.#forward(edit === undefined ? message : joinParts(finish(edit)), isStream);
    } catch (error) {
      this.#fail(toRequestError(error));
    }
  }

  async #editAndForward(edit: Steps<readonly Uint8Array[]>, bytes: number, isStream: boolean): Promise<void> {
    try {
      const release = this.#upstream.admit(bytes);
      const parts = await runSteps(edit).finally(release);
      if (this.#call.cancelled) throw errors.contextCanceled();
      this.#forward(joinParts(parts), isStream);
    } catch (error) {
      this.#fail(toRequestError(error));
    }
  }

  /** @throws EtcdError if the proxy has too many calls. */
  #forward(request: Uint8Array, isStream: boolean): void {
    const call = this.#call;
    this.#release = this.#upstream.admit(request.length);
    call.onCancel(() => {
      this.#end();
      this.#connectAbort?.abort();
      this.#upstreamCall?.cancel();
    });
    if (isStream) {
      call.onDrain(() => this.#upstreamCall?.resume());
      call.sendHeaders();
    }
    this.#start(request, isStream, { metadata: forwardedMetadata(call), deadlineMs: deadlineOf(call) });
  }

  #start(request: Uint8Array, isStream: boolean, options: Parameters<Upstream["openNow"]>[2]): void {
    const listener: StreamListener = {
      onMessage: (message) => (isStream ? this.#onStreamMessage(message) : this.#onResponse(message)),
      onEnd: (error, isUnprocessed) => {
        if (this.#isDone) return;
        // The server did not process the call, so it can be resent transparently.
        if (isUnprocessed && !this.#hasResponse) this.#start(request, isStream, options);
        else if (error !== undefined) this.#fail(error);
        else this.#succeed(isStream);
      },
    };
    try {
      const upstreamCall = this.#upstream.openNow(this.#path, listener, options);
      if (upstreamCall !== undefined) this.#send(upstreamCall, request);
      else void this.#wait(request, listener, options).catch((error: unknown) => this.#fail(error));
    } catch (error) {
      this.#fail(error);
    }
  }

  async #wait(
    request: Uint8Array,
    listener: StreamListener,
    options: Parameters<Upstream["openNow"]>[2],
  ): Promise<void> {
    this.#connectAbort = new AbortController();
    const { signal } = this.#connectAbort;
    this.#send(await this.#upstream.open(this.#path, listener, { ...options, signal }), request);
  }

  #send(upstreamCall: OpenCall, request: Uint8Array): void {
    if (this.#isDone) {
      upstreamCall.cancel();
      return;
    }
    this.#upstreamCall = upstreamCall;
    upstreamCall.send(request);
    upstreamCall.halfClose();
  }

  #onResponse(message: Uint8Array): boolean {
    this.#hasResponse = true;
    this.#response = message;
    return true;
  }

  #onStreamMessage(message: Uint8Array): boolean {
    this.#hasResponse = true;
    if (this.#edits.response === undefined) return this.#call.write(message);
    // Stream messages are small, so they are edited synchronously.
    return this.#call.write(joinParts(finish(this.#edits.response(message))));
  }

  #succeed(isStream: boolean): void {
    const response = this.#response;
    if (!isStream && response === undefined) {
      this.#fail(new EtcdError(GrpcCode.internal, "cardinality violation: no response message"));
      return;
    }
    this.#end();
    if (isStream) this.#call.end();
    else if (this.#edits.response === undefined) this.#call.respond(response!);
    else void this.#respondEdited(this.#edits.response(response!), response!.length);
  }

  async #respondEdited(steps: Steps<readonly Uint8Array[]>, size: number): Promise<void> {
    try {
      const parts = size < syncEditBytesMax ? finish(steps) : await runSteps(steps);
      if (!this.#call.cancelled) this.#call.respondParts(parts);
    } catch (error) {
      this.#call.fail(EtcdError.from(error));
    }
  }

  #fail(error: unknown): void {
    if (this.#isDone) return;
    this.#end();
    this.#call.fail(EtcdError.from(error));
  }

  #end(): void {
    this.#isDone = true;
    this.#release?.();
    this.#release = undefined;
  }
}

/**
 * The call's metadata plus `x-forwarded-for`. The server sees only the proxy's address, and its audit log
 * records both.
 */
function forwardedMetadata({ metadata, peer }: GrpcCall): Field[] {
  const fields = metadataOf(metadata).filter(([name]) => name !== forwardedFor);
  const before = metadata.get(forwardedFor);
  const address = peer.address.replace(/:\d+$/, "");
  fields.push([forwardedFor, before === undefined ? address : `${before}, ${address}`]);
  return fields;
}

/** Converts an error for the client. A malformed request gets grpc-go's text. */
export function toRequestError(error: unknown): EtcdError {
  if (!(error instanceof DecodeError)) return EtcdError.from(error);
  return new EtcdError(GrpcCode.internal, `grpc: error unmarshalling request: ${error.message}`);
}
