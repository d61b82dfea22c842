/** Lock.Lock: responds once the caller holds the lock. */
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import { LockRequestSchema, LockResponseSchema } from "../../gen/tables/v3lockpb/v3lock.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import type { RpcMethod } from "../method.ts";
import { placeMethod } from "../places/handler.ts";
import type { Places } from "../places/places.ts";

const sessionExpired = () => new EtcdError(GrpcCode.unknown, "mutex: session is expired");

export const lockMethod: RpcMethod = {
  path: "/v3lockpb.Lock/Lock",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { places }) => lockHandler(places),
};

function lockHandler(places: Places): SingleRequestHandler {
  return placeMethod(LockRequestSchema, LockResponseSchema, async ({ name, lease }, call) => {
    const { place, header } = await places.turn(call, { name, lease, value: undefined }, sessionExpired);
    return { header, key: place.key };
  });
}
