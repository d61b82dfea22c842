/** The peer handlers behind the Explore and Admin services, which are etclite extensions. */
import { unescape as decodeLeniently } from "node:querystring";
import { fromBinary, toBinary } from "../../codec/messages.ts";
import { isAbsenceReason } from "../../server/members/absence.ts";
import type { Exchange } from "../exchange.ts";
import type { LocalMember } from "../local-member.ts";

/**
 * GET /etclite/report: this member's status report, for a peer that collects the cluster's status. An etclite
 * extension.
 */
export const reportPath = "/etclite/report";

/**
 * Set by a member that has closed its client ports: the reason, a space, and the member in percent-encoding.
 */
export const absenceHeader = "X-Etclite-Absent";

export async function handleReport(
  exchange: Exchange,
  member: Pick<LocalMember, "status" | "absentPeers">,
): Promise<void> {
  if (!exchange.allows("GET")) return;

  const [reason = "", sender = ""] = exchange.header(absenceHeader.toLowerCase()).split(" ");
  if (isAbsenceReason(reason) && sender !== "")
    member.absentPeers?.add({ member: decodeLeniently(sender), reason });

  const body = toBinary("MemberState", await member.status.freshReport());
  exchange.respond(200, { "Content-Type": "application/protobuf" }, body);
}

/** POST /etclite/audit: this member's audit records for given revisions. An etclite extension. */
export const auditLinesPath = "/etclite/audit";

const requestBytesMax = 64 * 1024;

export async function handleAuditLines(
  exchange: Exchange,
  member: Pick<LocalMember, "audit">,
): Promise<void> {
  if (!exchange.allows("POST")) return;
  try {
    const { revisions } = fromBinary("AuditLinesRequest", await exchange.readBody(requestBytesMax));
    const lines = (await member.audit?.linesAt(revisions.map(Number))) ?? [];
    const body = toBinary("AuditLinesResponse", { lines: [...lines] });
    exchange.respond(200, { "Content-Type": "application/protobuf" }, body);
  } catch (error) {
    exchange.sendError(400, (error as Error).message);
  }
}
