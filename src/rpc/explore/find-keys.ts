/**
 * Explore.FindKeys: searches keys by substring. Requires read permission on the range. The work per call is
 * bounded and scheduled together with other long reads.
 */
import { checkRange } from "../../auth/permission.ts";
import { errors } from "../../errors/table.ts";
import { FindKeysRequestSchema, FindKeysResponseSchema } from "../../gen/tables/etclitepb/explore.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import { spanOf } from "../../mvcc/read/read-view.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { asCaller, checkNotStale } from "../caller.ts";
import { linearized, stepped, unaryList } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import { responseHeader } from "../response-header.ts";
import type { RpcServer } from "../rpc-server.ts";
import { invalid } from "./invalid.ts";

/** Maximum number of keys returned and scanned per call. */
const keysMax = 1_000;
const scannedMax = 100_000;

export const findKeysMethod: RpcMethod = {
  path: "/etclitepb.Explore/FindKeys",
  access: "in the handler",
  learnerServes: "none",
  handler: findKeysHandler,
};

function findKeysHandler(server: RpcServer): SingleRequestHandler {
  return unaryList(server, FindKeysRequestSchema, FindKeysResponseSchema, async (request, call) => {
    const { part, key, rangeEnd, limit, serializable } = request;
    if (key.length === 0) throw errors.emptyKey();
    if (part.length === 0) throw invalid("the search string is empty");
    if (limit < 0n) throw invalid("limit cannot be negative");
    if (!serializable) await linearized(server);
    const query = {
      span: spanOf(toBinaryKey(key), toBinaryKey(rangeEnd)),
      substring: toBinaryKey(part),
      limit: Math.min(Number(limit) || keysMax, keysMax),
      scannedMax,
    };
    const found = await asCaller(server, call, async (caller) => {
      checkRange(server.auth.state, caller, key, rangeEnd);
      const read = await stepped(server, call, server.store.findKeys(query));
      checkNotStale(server, caller);
      return read;
    });
    return {
      header: responseHeader(server, found.revision),
      keys: found.keys.map(fromBinaryKey),
      next: found.next === undefined ? new Uint8Array(0) : fromBinaryKey(found.next),
      lookedAt: BigInt(found.scanned),
    };
  });
}
