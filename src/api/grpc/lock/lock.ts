/** The Lock service. */
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import type { RpcMethod } from "../method.ts";
import { concurrencyHandler, type WaiterQueue, waiterBytes } from "../waiters/waiter-queue.ts";

const sessionExpired = () => new EtcdError(GrpcCode.unknown, "mutex: session is expired");

/** Lock.Lock: responds once the caller holds the lock. */
export const lockMethod: RpcMethod = {
  path: "/v3lockpb.Lock/Lock",
  access: "in its own calls",
  keptBytes: waiterBytes,
  learnerServes: "none",
  handler: (_server, { waiters }) => lockHandler(waiters),
};

function lockHandler(waiters: WaiterQueue): SingleRequestHandler {
  return concurrencyHandler("LockRequest", "LockResponse", async ({ name, lease }, call) => {
    const { waiter, header } = await waiters.acquire(call, { name, lease, value: undefined }, sessionExpired);
    return { header, key: waiter.key };
  });
}

/**
 * Lock.Unlock. As in etcd, ownership is not checked: any caller that may delete the key can release the lock.
 */
export const unlockMethod: RpcMethod = {
  path: "/v3lockpb.Lock/Unlock",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { waiters }) => unlockHandler(waiters),
};

function unlockHandler(waiters: WaiterQueue): SingleRequestHandler {
  return concurrencyHandler("UnlockRequest", "UnlockResponse", async ({ key }, call) => {
    const { header } = await waiters.clientFor(call).deleteKey(key);
    return { header };
  });
}
