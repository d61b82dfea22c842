/** Explore.ListLevel: lists one level of the key hierarchy. Requires read permission on the range. */
import { checkRange } from "../../auth/permission.ts";
import { errors } from "../../errors/table.ts";
import { ListLevelRequestSchema, ListLevelResponseSchema } from "../../gen/tables/etclitepb/explore.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import type { LevelRequest } from "../../mvcc/read/level.ts";
import { spanOf } from "../../mvcc/read/read-view.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { asCaller, checkNotStale } from "../caller.ts";
import { linearized, stepped, unaryList } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import { responseHeader } from "../response-header.ts";
import type { RpcServer } from "../rpc-server.ts";
import { invalid } from "./invalid.ts";

/** Maximum number of entries per response. */
const entriesMax = 10_000;

export const listLevelMethod: RpcMethod = {
  path: "/etclitepb.Explore/ListLevel",
  access: "in the handler",
  learnerServes: "none",
  handler: listLevelHandler,
};

function listLevelHandler(server: RpcServer): SingleRequestHandler {
  return unaryList(server, ListLevelRequestSchema, ListLevelResponseSchema, async (request, call) => {
    const { key, rangeEnd, separator, limit, count, prefixLength, revision, serializable } = request;
    if (key.length === 0) throw errors.emptyKey();
    if (separator.length === 0) throw invalid("the separator is empty");
    if (prefixLength < 0n || limit < 0n) throw invalid("prefix_length and limit cannot be negative");
    if (!serializable) await linearized(server);
    const query: LevelRequest = {
      span: spanOf(toBinaryKey(key), toBinaryKey(rangeEnd)),
      prefixLength: Number(prefixLength),
      separator: toBinaryKey(separator),
      limit: Math.min(Number(limit) || entriesMax, entriesMax),
      count,
    };
    const level = await asCaller(server, call, async (caller) => {
      checkRange(server.auth.state, caller, key, rangeEnd);
      const read = await stepped(server, call, server.store.listLevel(query, Number(revision)));
      checkNotStale(server, caller);
      return read;
    });
    return {
      header: responseHeader(server, level.revision),
      entries: level.entries.map((entry) => ({
        key: fromBinaryKey(entry.key),
        isBranch: entry.isBranch,
        count: BigInt(entry.count),
      })),
      next: level.next === undefined ? new Uint8Array(0) : fromBinaryKey(level.next),
    };
  });
}
