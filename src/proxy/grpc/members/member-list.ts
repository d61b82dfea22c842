/**
 * Cluster.MemberList returns proxies instead of members, so that clients that sync their endpoints do not
 * bypass the proxy. It lists the registered proxies, or this one if there are none.
 */
import { hostname } from "node:os";
import { encode } from "../../../codec/messages.ts";
import { MemberListResponseSchema } from "../../../gen/tables/etcdserverpb/rpc.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import type { KnownProxies } from "./known-proxies.ts";

export function memberListHandler(address: string, known: KnownProxies | undefined): SingleRequestHandler {
  return {
    kind: "single",
    onRequest(call) {
      const registered = known?.all ?? [];
      const proxies = registered.length > 0 ? registered : [{ name: hostname(), address }];
      const members = proxies.map((proxy) => ({ name: proxy.name, clientURLs: [proxy.address] }));
      call.respond(encode(MemberListResponseSchema, { members }));
    },
  };
}
