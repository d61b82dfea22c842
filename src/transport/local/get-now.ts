/**
 * The get of an application whose member runs in its own thread. It encodes nothing, and has no errors or
 * waits of its own: whenever the route would do more than read the key, the caller makes an ordinary call.
 *
 * The handler of Range offers it, and each wrapper of that handler must pass it on with its own condition. A
 * wrapper that does not know of it therefore disables it, and is never bypassed.
 */
import type { KeyValue } from "../../codec/kv.ts";
import type { GrpcCall, GrpcHandler } from "../grpc.ts";

/** The bytes of `kv` belong to the store, and must not be modified. */
export interface FoundNow {
  readonly kv: KeyValue | undefined;
}

/** A linearizable read of the latest version of `key`. Returns undefined if it needs an ordinary call. */
export type GetNow = (key: Uint8Array, call: Pick<GrpcCall, "metadata">) => FoundNow | undefined;

/** Not a property of the handler, because a wrapper that spreads the handler would copy that. */
const offers = new WeakMap<GrpcHandler, GetNow>();

export const getNowOf = (handler: GrpcHandler): GetNow | undefined => offers.get(handler);

/** Returns `handler`. */
export function offerGetNow<Handler extends GrpcHandler>(handler: Handler, getNow: GetNow): Handler {
  offers.set(handler, getNow);
  return handler;
}

/**
 * Lets `wrapper` offer what `inner` does, and returns it.
 * @param isTransparent Whether the wrapper would now pass any get on at once.
 * @param onServed Replaces what else the wrapper does for a call.
 */
export function passGetNow<Handler extends GrpcHandler>(
  inner: GrpcHandler,
  wrapper: Handler,
  isTransparent: () => boolean,
  onServed?: (call: Pick<GrpcCall, "metadata">) => void,
): Handler {
  const getNow = getNowOf(inner);
  if (getNow === undefined) return wrapper;

  return offerGetNow(wrapper, (key, call) => {
    const found = isTransparent() ? getNow(key, call) : undefined;
    if (found !== undefined) onServed?.(call);
    return found;
  });
}
