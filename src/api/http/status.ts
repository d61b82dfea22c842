/** Status codes and errors shared by the JSON gateway and Connect. */
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";

/** Indexed by gRPC code. grpc-gateway and the Connect specification define the same mapping. */
const httpStatuses: readonly number[] = [
  200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401,
];

export const httpStatusOf = (code: number): number => httpStatuses[code] ?? 500;

/** The error for an oversized request message, with grpc-go's text. */
export function messageTooLarge(bytes: number, bytesMax: number): EtcdError {
  const text = `grpc: received message larger than max (${bytes} vs. ${bytesMax})`;
  return new EtcdError(GrpcCode.resourceExhausted, text);
}
