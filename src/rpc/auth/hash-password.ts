import { checkAdmin } from "../../auth/permission.ts";
import type { GrpcCall } from "../../transport/grpc.ts";
import { asCaller, passwordJobContext } from "../caller.ts";
import { linearized } from "../handler.ts";
import type { RpcServer } from "../rpc-server.ts";

/**
 * Returns the base64-encoded password hash. Hashing is expensive, so the caller's permission is checked
 * first.
 */
export async function hashPasswordAsAdmin(
  server: RpcServer,
  call: GrpcCall,
  password: string,
): Promise<string> {
  if (server.auth.enabled) {
    await linearized(server);
    await asCaller(server, call, async (caller) => checkAdmin(server.auth.state, caller));
  }
  return btoa(await server.auth.hasher.hash(password, passwordJobContext(call)));
}
