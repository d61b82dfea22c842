/** Constructors for etcd's errors, and grpc-go's error formats. */

import { EtcdError, GrpcCode } from "./etcd-error.ts";
import { type ErrorReason, reasons } from "./reasons.ts";

/** Creates one kind of error and exposes its code and message. */
export interface ErrorFactory {
  (): EtcdError;
  readonly code: GrpcCode;
  readonly text: string;
}

/**
 * etcd's errors by reason. Call an entry to create the error (`throw errors.compacted()`), or read its code
 * and text (`errors.compacted.text`).
 */
export const errors = Object.fromEntries(
  Object.entries(reasons).map(([reason, [codeName, text]]) => {
    const code = GrpcCode[codeName];
    const create = () => new EtcdError(code, text, { reason: reason as ErrorReason });
    return [reason, Object.assign(create, { code, text })];
  }),
) as Readonly<Record<string, ErrorFactory>> as Readonly<Record<ErrorReason, ErrorFactory>>;

/** The error for a unary request that is not valid protobuf. `reason` is protobuf-go's message. */
export function malformedRequest(reason: string): EtcdError {
  return new EtcdError(GrpcCode.internal, `grpc: error unmarshalling request: ${reason}`);
}

/** Like `malformedRequest`, for a stream message, for which grpc-go uses a different text. */
export function malformedStreamMessage(reason: string): EtcdError {
  return new EtcdError(GrpcCode.internal, `grpc: failed to unmarshal the received message: ${reason}`);
}

/**
 * Formats an error as grpc-go does ("rpc error: code = X desc = Y"). etcd uses this as the cancel_reason of a
 * watch that fails authorization.
 */
export function goStatusText(error: EtcdError): string {
  return `rpc error: code = ${codeNames[error.code]} desc = ${error.message}`;
}

/** grpc-go's status code names, indexed by code. */
export const codeNames: readonly string[] = [
  "OK",
  "Canceled",
  "Unknown",
  "InvalidArgument",
  "DeadlineExceeded",
  "NotFound",
  "AlreadyExists",
  "PermissionDenied",
  "ResourceExhausted",
  "FailedPrecondition",
  "Aborted",
  "OutOfRange",
  "Unimplemented",
  "Internal",
  "Unavailable",
  "DataLoss",
  "Unauthenticated",
];
