/** Calls to a cluster, each with its own timeout, which continue at another member after a failure. */
import type { ClientOptions } from "../../client/client.ts";
import { ClientError } from "../../client/client-error.ts";
import { failoverProbeMs } from "../../client/http2/connection.ts";
import type { Method } from "../../client/methods/method.ts";
import type { RpcClient } from "../../client/rpc-client.ts";
import { GrpcCode, hasReason } from "../../codec/errors/etcd-error.ts";
import type { PlainInit } from "../../codec/services.ts";

/**
 * Returns the options of a client that makes many calls. It avoids a member that has stopped responding, for
 * which each call in turn would wait otherwise.
 */
export function avoidingFrozenMembers(options: ClientOptions): ClientOptions {
  const { endpoints, keepAlive } = options;
  if (endpoints.length < 2 || keepAlive === undefined) return options;
  return { ...options, keepAlive: { ...keepAlive, probeAfterMs: failoverProbeMs } };
}

export class ClusterConnection {
  readonly client: RpcClient;
  readonly timeoutMs: number;

  constructor(client: RpcClient, timeoutMs: number) {
    this.client = client;
    this.timeoutMs = timeoutMs;
  }

  call<Request, Response>(
    method: Method<"unary", Request, Response>,
    request: PlainInit<Request>,
  ): Promise<Response> {
    return this.client.unary(method, request, { timeoutMs: this.timeoutMs, failsOver: true });
  }
}

/** The server has its own reasons for an oversized request. The transport has only a code. */
export function isTooLarge(error: unknown): boolean {
  if (!(error instanceof ClientError)) return false;

  const exceedsTransport = error.code === GrpcCode.resourceExhausted && error.reason === undefined;
  return exceedsTransport || hasReason(error, "requestTooLarge", "tooManyOps");
}
