/** The error type of client calls. */

import { EtcdError, GrpcCode } from "../errors/etcd-error.ts";
import type { ErrorReason } from "../errors/reasons.ts";
import { errors, goStatusText } from "../errors/table.ts";

/**
 * `message` is what Go's clientv3 prints: the bare text for an etcd error, otherwise gRPC's `rpc error: ...`
 * form.
 */
export class ClientError extends Error {
  readonly code: GrpcCode;
  /** The gRPC status message. */
  readonly text: string;
  /** Identifies the errors that etcd defines, such as "compacted" or "leaseNotFound"; undefined for all others. */
  readonly reason: ErrorReason | undefined;

  constructor(error: EtcdError, message?: string) {
    const { cause, reason } = error;
    super(message ?? (reason ? error.message : goStatusText(error)), cause === undefined ? {} : { cause });
    this.name = "ClientError";
    this.code = error.code;
    this.text = error.message;
    this.reason = reason;
  }
}

/** The call failed because its own client closed the connection. */
export class ConnectionClosingError extends EtcdError {
  constructor() {
    super(GrpcCode.canceled, "grpc: the client connection is closing");
  }
}

/**
 * Converts `error` to the form that callers see. `isContextDone` means that the caller's deadline has passed
 * or its signal has aborted.
 */
export function clientError(error: unknown, isContextDone: boolean): Error {
  if (!(error instanceof EtcdError)) return error instanceof Error ? error : new Error(String(error));
  if (isContextDone && error.code === GrpcCode.deadlineExceeded)
    return new ClientError(error, errors.contextDeadlineExceeded.text);
  if (isContextDone && error.code === GrpcCode.canceled)
    return new ClientError(error, errors.contextCanceled.text);
  return new ClientError(error);
}
