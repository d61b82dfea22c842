/** Converts thrown values to gRPC statuses. */
import { DecodeError } from "../codec/protowire-read.ts";
import { EtcdError } from "../errors/etcd-error.ts";
import { malformedRequest, malformedStreamMessage } from "../errors/table.ts";

/** Returns the gRPC status for any thrown value. */
export function statusOf(error: unknown): EtcdError {
  return error instanceof DecodeError ? malformedRequest(error.message) : EtcdError.from(error);
}

/** Like `statusOf`, for a message of a request stream. */
export function statusOfStream(error: unknown): EtcdError {
  return error instanceof DecodeError ? malformedStreamMessage(error.message) : EtcdError.from(error);
}
