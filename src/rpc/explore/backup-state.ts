/** Explore.BackupState: reports the backup lag. Only the member that writes the backup knows it. */
import { BackupStateRequestSchema, BackupStateResponseSchema } from "../../gen/tables/etclitepb/explore.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import { responseHeader } from "../response-header.ts";
import type { MaintenanceSource } from "../rpc-server.ts";

export const backupStateMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Explore/BackupState",
  access: "user",
  learnerServes: "all",
  handler: backupStateHandler,
};

function backupStateHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryMessages(BackupStateRequestSchema, BackupStateResponseSchema, async () => {
    const progress = server.backupProgress();
    return {
      header: responseHeader(server),
      isWriting: progress !== undefined,
      newestMs: BigInt(Math.floor(progress?.latestMs ?? 0)),
      waitingEntries: BigInt(progress?.waitingEntries ?? 0),
    };
  });
}
