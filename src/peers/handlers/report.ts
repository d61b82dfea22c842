/**
 * GET /etclite/report: this member's status report, for a peer that collects the cluster's status. An etclite
 * extension.
 */
import { create, toBinary } from "../../codec/messages.ts";
import { MemberStateSchema } from "../../gen/tables/etclitepb/explore.ts";
import type { Exchange } from "../http1/exchange.ts";
import type { LocalMember } from "../local-member.ts";

export const reportPath = "/etclite/report";

export function handleReport(exchange: Exchange, member: Pick<LocalMember, "report">): void {
  if (!exchange.allows("GET")) return;
  const body = toBinary(MemberStateSchema, create(MemberStateSchema, member.report()));
  exchange.respond(200, { "Content-Type": "application/protobuf" }, body);
}
