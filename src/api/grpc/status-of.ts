/** Converts thrown values to gRPC statuses. */

import { EtcdError } from "../../codec/errors/etcd-error.ts";
import { malformedRequest, malformedStreamMessage } from "../../codec/errors/table.ts";
import { DecodeError } from "../../codec/protowire-read.ts";

/** Returns the gRPC status for any thrown value. */
export function statusOf(error: unknown): EtcdError {
  return error instanceof DecodeError ? malformedRequest(error.message) : EtcdError.from(error);
}

/** Like `statusOf`, for a message of a request stream. */
export function statusOfStream(error: unknown): EtcdError {
  return error instanceof DecodeError ? malformedStreamMessage(error.message) : EtcdError.from(error);
}
