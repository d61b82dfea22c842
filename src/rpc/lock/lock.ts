/** Lock.Lock: responds once the caller holds the lock. */
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import { LockRequestSchema, LockResponseSchema } from "../../gen/tables/v3lockpb/v3lock.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import type { RpcMethod } from "../method.ts";
import { concurrencyHandler } from "../waiters/handler.ts";
import type { WaiterQueue } from "../waiters/waiter-queue.ts";

const sessionExpired = () => new EtcdError(GrpcCode.unknown, "mutex: session is expired");

export const lockMethod: RpcMethod = {
  path: "/v3lockpb.Lock/Lock",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { waiters }) => lockHandler(waiters),
};

function lockHandler(waiters: WaiterQueue): SingleRequestHandler {
  return concurrencyHandler(LockRequestSchema, LockResponseSchema, async ({ name, lease }, call) => {
    const { waiter, header } = await waiters.acquire(call, { name, lease, value: undefined }, sessionExpired);
    return { header, key: waiter.key };
  });
}
