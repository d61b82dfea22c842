/** Explore.AuditLines: returns the audit records of the given revisions from all members. */
import { AuditLinesRequestSchema, AuditLinesResponseSchema } from "../../gen/tables/etclitepb/explore.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { unaryList } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { MaintenanceSource } from "../rpc-server.ts";
import { invalid } from "./invalid.ts";

/** Bounded because each revision requires a search of the audit files. */
const revisionsMax = 200;

export const auditLinesMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Explore/AuditLines",
  access: "root",
  learnerServes: "all",
  handler: auditLinesHandler,
};

function auditLinesHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryList(server, AuditLinesRequestSchema, AuditLinesResponseSchema, async ({ revisions }) => {
    if (revisions.length > revisionsMax) throw invalid(`more than ${revisionsMax} revisions`);
    return { lines: await server.allAuditLines(revisions.map(Number)) };
  });
}
