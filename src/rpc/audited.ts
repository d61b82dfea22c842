/** Audit logging for methods that do not propose a request, and so are not recorded by the proposal path. */
import type { GrpcCall } from "../transport/grpc.ts";
import type { AuthSource } from "./caller.ts";

type Handle<Request, Response> = (request: Request, call: GrpcCall, bytes: Uint8Array) => Promise<Response>;

/**
 * Wraps `handle` to write an audit record when it succeeds. The access guard must have identified the caller.
 */
export function audited<Request, Response>(
  { audit }: AuthSource,
  handle: Handle<Request, Response>,
): Handle<Request, Response> {
  if (audit === undefined) return handle;
  return async (request, call, bytes) => {
    const response = await handle(request, call, bytes);
    audit.recordCall(call, bytes);
    return response;
  };
}
