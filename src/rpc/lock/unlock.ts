/**
 * Lock.Unlock. As in etcd, ownership is not checked: any caller that may delete the key can release the lock.
 */
import { UnlockRequestSchema, UnlockResponseSchema } from "../../gen/tables/v3lockpb/v3lock.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import type { RpcMethod } from "../method.ts";
import { concurrencyHandler } from "../waiters/handler.ts";
import type { WaiterQueue } from "../waiters/waiter-queue.ts";

export const unlockMethod: RpcMethod = {
  path: "/v3lockpb.Lock/Unlock",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { waiters }) => unlockHandler(waiters),
};

function unlockHandler(waiters: WaiterQueue): SingleRequestHandler {
  return concurrencyHandler(UnlockRequestSchema, UnlockResponseSchema, async ({ key }, call) => {
    const { header } = await waiters.clientFor(call).deleteKey(key);
    return { header };
  });
}
