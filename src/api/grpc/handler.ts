/** Adapters from method implementations to transport handlers. */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { MessageInit, MessageName, MessageOf } from "../../codec/messages.ts";
import { fromBinary, toBinary } from "../../codec/messages.ts";
import type { DiskSteps, Steps } from "../../lib/steps.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";
import type { GrpcCall, SingleRequestHandler } from "../../transport/grpc.ts";
import type { ClusterSource, ServerView } from "./server-view.ts";
import { statusOf, statusOfStream } from "./status-of.ts";

export { statusOf, statusOfStream } from "./status-of.ts";

/** Creates a unary handler that decodes the request itself. A thrown error becomes the call's status. */
export function unary(handle: (call: GrpcCall, message: Uint8Array) => void): SingleRequestHandler {
  return singleRequest(handle, statusOf);
}

/**
 * Like `unary`, for server-streaming methods. As in grpc-go, a malformed request gets the error text used for
 * streams.
 */
export function serverStreaming(handle: (call: GrpcCall, message: Uint8Array) => void): SingleRequestHandler {
  return singleRequest(handle, statusOfStream);
}

function singleRequest(
  handle: (call: GrpcCall, message: Uint8Array) => void,
  status: (error: unknown) => EtcdError,
): SingleRequestHandler {
  return {
    kind: "single",
    onRequest(call, message) {
      try {
        handle(call, message);
      } catch (error) {
        call.fail(status(error));
      }
    },
  };
}

export type Handle<Input extends MessageName, Output extends MessageName> = (
  request: MessageOf<Input>,
  call: GrpcCall,
  bytes: Uint8Array,
) => Promise<MessageInit<Output>>;

/** Creates a unary handler that decodes and encodes its messages, for methods off the hot path. */
export function unaryMessages<Input extends MessageName, Output extends MessageName>(
  input: Input,
  output: Output,
  handle: Handle<Input, Output>,
): SingleRequestHandler {
  return unary((call, bytes) => {
    handle(parse(input, bytes), call, bytes)
      .then((response) => call.respond(toBinary(output, response)))
      .catch((error: unknown) => call.fail(statusOf(error)));
  });
}

/** Bounds the time to decode a request. The longest useful list is TimesOf's, with 1,000 revisions. */
const requestElementsMax = 2048;

/**
 * Decodes a request.
 * @throws DecodeError if it is malformed or has too many elements.
 */
export function parse<Input extends MessageName>(input: Input, bytes: Uint8Array): MessageOf<Input> {
  return fromBinary(input, bytes, requestElementsMax);
}

/**
 * Sends a response that is encoded in steps. Most finish in the first step and so do not queue behind long
 * reads.
 */
export function respondInSteps(server: ServerView, call: GrpcCall, parts: Steps<Uint8Array[]>): void {
  const first = parts.next();
  if (first.done) {
    call.respondParts(first.value);
    return;
  }
  server.runSteps(
    parts,
    (encoded) => call.respondParts(encoded),
    (error) => call.fail(error),
    () => call.cancelled,
  );
}

/** Promise version of `server.propose`. */
export function proposed<Request, Result>(
  server: ServerView,
  request: ProposedRequest<Request, Result>,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    server.propose(request, (error, result) => (error ? reject(error) : resolve(result as Result)));
  });
}

/** Resolves once this member has applied every entry that was committed at the time of the call. */
export function linearized(server: ServerView): Promise<void> {
  return new Promise((resolve, reject) => {
    server.linearizable(resolve, reject);
  });
}

/**
 * Runs a read whose response does not show what it holds, as heavy work. `start` is called when it has its
 * turn. Rejects if the call is cancelled, or if memory stays short.
 * @param kind Reads of one kind take turns. Default: the method.
 */
export function stepped<T>(
  server: ServerView,
  call: GrpcCall,
  start: () => DiskSteps<T>,
  kind = call.path,
): Promise<T> {
  const { heavyWork } = server;
  const run = () =>
    new Promise<T>((resolve, reject) => {
      call.onCancel(() => reject(errors.contextCanceled()));
      server.runSteps(heavyWork.steps(call, start()), resolve, reject, () => call.cancelled);
    });
  return heavyWork.run(call, run, { kind });
}

/** Builds the response header for `unaryMessages` and the lists. */
export function responseHeader(server: ClusterSource, revision?: number): MessageInit<"ResponseHeader"> {
  return {
    clusterId: server.cluster.id,
    memberId: server.cluster.localId,
    revision: BigInt(revision ?? server.store.revision),
    raftTerm: BigInt(server.log.term),
  };
}
