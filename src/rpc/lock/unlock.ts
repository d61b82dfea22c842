/**
 * Lock.Unlock. As in etcd, ownership is not checked: any caller that may delete the key can release the lock.
 */
import { UnlockRequestSchema, UnlockResponseSchema } from "../../gen/tables/v3lockpb/v3lock.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import type { RpcMethod } from "../method.ts";
import { placeMethod } from "../places/handler.ts";
import type { Places } from "../places/places.ts";

export const unlockMethod: RpcMethod = {
  path: "/v3lockpb.Lock/Unlock",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { places }) => unlockHandler(places),
};

function unlockHandler(places: Places): SingleRequestHandler {
  return placeMethod(UnlockRequestSchema, UnlockResponseSchema, async ({ key }, call) => {
    const { header } = await places.clientFor(call).deleteKey(key);
    return { header };
  });
}
