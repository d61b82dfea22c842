/** Maintenance.Downgrade: validates, enables or cancels a downgrade by one minor version. */
import { errors } from "../../../codec/errors/table.ts";
import { DowngradeRequest_DowngradeAction as Action } from "../../../codec/gen/services.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { audited } from "../caller.ts";
import { responseHeader, unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { MaintenanceSource } from "../server-view.ts";

export const downgradeMethod: RpcMethod<MaintenanceSource> = {
  path: "/etcdserverpb.Maintenance/Downgrade",
  access: "root",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: downgradeHandler,
};

function downgradeHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryMessages(
    "DowngradeRequest",
    "DowngradeResponse",
    audited(server, async ({ action, version }) => {
      const { downgrades } = server;
      if (action === Action.VALIDATE) await downgrades.validate(version);
      else if (action === Action.ENABLE) await downgrades.enable(version);
      else if (action === Action.CANCEL) await downgrades.cancel();
      else throw errors.unknownMethod();
      // The cluster version as major.minor.
      const current = server.cluster.version?.replace(/\.\d+$/, "") ?? "not_decided";
      return { header: responseHeader(server), version: current };
    }),
  );
}
