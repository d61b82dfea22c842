/** Maintenance.Hash and Maintenance.HashKV. */
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { responseHeader, stepped, unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { MaintenanceSource } from "../server-view.ts";

/** Maintenance.Hash. */
export const hashMethod: RpcMethod<MaintenanceSource> = {
  path: "/etcdserverpb.Maintenance/Hash",
  access: "root",
  learnerServes: "none",
  handler: hashHandler,
};

function hashHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryMessages("HashRequest", "HashResponse", async (_request, call) => {
    const { hash, revision } = await stepped(server, call, () => server.hashes.all());
    return { header: responseHeader(server, revision), hash };
  });
}

/** Maintenance.HashKV. */
export const hashKvMethod: RpcMethod<MaintenanceSource> = {
  path: "/etcdserverpb.Maintenance/HashKV",
  access: "root",
  learnerServes: "none",
  handler: hashKvHandler,
};

function hashKvHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryMessages("HashKVRequest", "HashKVResponse", async (request, call) => {
    const revision = Number(request.revision);
    await new Promise<void>((resolve) => server.catchUpTo(revision, resolve));
    const result = await stepped(server, call, () => server.hashes.keys(revision));
    return {
      header: responseHeader(server, result.revision),
      hash: result.hash,
      compactRevision: BigInt(result.compactRevision),
      hashRevision: BigInt(result.hashRevision),
    };
  });
}
