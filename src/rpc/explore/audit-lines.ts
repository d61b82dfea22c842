/** Explore.AuditLines: who made changes, as the members' audit logs know it. */
import { AuditLinesRequestSchema, AuditLinesResponseSchema } from "../../gen/tables/etclitepb/explore.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { unaryList } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { MaintenanceSource } from "../rpc-server.ts";
import { invalid } from "./invalid.ts";

/** Each is looked for in files. */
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
