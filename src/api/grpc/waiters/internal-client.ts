/**
 * In-process client for the KV and Lease services. It reuses the metadata and peer of the original call, so
 * authorization and limits apply as if the client had made the call itself.
 */
import { deleteRange, txn } from "../../../client/methods/kv.ts";
import { leaseGrant, leaseKeepAlive, leaseRevoke } from "../../../client/methods/lease.ts";
import type { Method } from "../../../client/methods/method.ts";
import { errors } from "../../../codec/errors/table.ts";
import type { TxnRequest } from "../../../codec/gen/plain.ts";
import { decodeResponse, encode } from "../../../codec/messages.ts";
import type { MethodKind, PlainInit } from "../../../codec/services.ts";
import type { GrpcCall, GrpcRoutes } from "../../../transport/grpc.ts";
import { joinParts, LocalCall } from "../../../transport/local/local-call.ts";

export class InternalClient {
  readonly #routes: GrpcRoutes;
  readonly #caller: Pick<GrpcCall, "path" | "metadata" | "peer">;
  readonly #actsFor: string | undefined;
  #parent: Pick<GrpcCall, "onCancel"> | undefined;

  /** If `actsFor` is set, calls run as that user regardless of the metadata. */
  constructor(routes: GrpcRoutes, caller: Pick<GrpcCall, "path" | "metadata" | "peer">, actsFor?: string) {
    this.#routes = routes;
    this.#caller = caller;
    this.#actsFor = actsFor;
  }

  /** Cancels each call when `parent` is cancelled. `parent` retains those calls, so they must be few. */
  cancelledWith(parent: Pick<GrpcCall, "onCancel">): this {
    this.#parent = parent;
    return this;
  }

  txn(request: PlainInit<TxnRequest>) {
    return this.#call(txn, request);
  }

  deleteKey(key: Uint8Array) {
    return this.#call(deleteRange, { key });
  }

  grant(ttlSeconds: number) {
    return this.#call(leaseGrant, { TTL: BigInt(ttlSeconds) });
  }

  revoke(lease: bigint) {
    return this.#call(leaseRevoke, { ID: lease });
  }

  /** Renews a lease once. A TTL of 0 means that the lease no longer exists. */
  keepAlive(lease: bigint) {
    return this.#call(leaseKeepAlive, { ID: lease });
  }

  async #call<Request, Response>(
    { path, request: input, response: output }: Method<MethodKind, Request, Response>,
    request: PlainInit<Request>,
  ): Promise<Response> {
    const { path: parentPath, metadata, peer } = this.#caller;
    const call = new LocalCall(this.#routes, { path, parentPath, metadata, peer, actsFor: this.#actsFor });
    this.#parent?.onCancel(() => call.cancel());
    try {
      await call.send(encode(input, request));
      call.halfClose();
      const response = await call.next();
      if (response === undefined) throw errors.contextCanceled();
      return decodeResponse(output, joinParts(response));
    } finally {
      // A stream stays open until its client closes it.
      call.cancel();
    }
  }
}
