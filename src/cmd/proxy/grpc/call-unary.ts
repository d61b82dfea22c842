/** A unary call that the proxy makes on its own behalf, with encoded messages. */
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import type { Upstream, UpstreamCallOptions } from "./upstream.ts";

/**
 * Returns the response, resending the request if the server did not process it. Rejects with the server's
 * error.
 */
export async function callUnary(
  upstream: Upstream,
  path: string,
  request: Uint8Array,
  options: UpstreamCallOptions,
): Promise<Uint8Array> {
  for (;;) {
    const ended = Promise.withResolvers<Uint8Array | undefined>();
    let response: Uint8Array | undefined;
    const call = await upstream.open(
      path,
      {
        onMessage: (message) => {
          response = message;
          return true;
        },
        onEnd: (error, isUnprocessed) => {
          if (isUnprocessed) ended.resolve(undefined);
          else if (error === undefined && response !== undefined) ended.resolve(response);
          else
            ended.reject(
              error ?? new EtcdError(GrpcCode.internal, "cardinality violation: no response message"),
            );
        },
      },
      options,
    );
    call.send(request);
    call.halfClose();
    const result = await ended.promise;
    if (result !== undefined) return result;
  }
}
