/** A test server that issues auth tokens and accepts only the latest one. */
import { encode } from "../../codec/messages.ts";
import { AuthenticateResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import type { GrpcCall, GrpcHandler } from "../../transport/grpc.ts";
import { TestServer } from "../../transport/testing/test-server.ts";
import { Client } from "../client.ts";

export class Logins {
  given = 0;

  /** Invalidates all tokens issued so far. */
  forget(): void {
    this.given++;
  }

  isLatest(call: GrpcCall): boolean {
    return call.metadata.get("token") === `token.${this.given}`;
  }
}

/** Calls `run` with an authenticated client of a server that has one streaming method at `path`. */
export async function withLogins(
  path: string,
  onMessage: (call: GrpcCall, message: Uint8Array, logins: Logins) => void,
  run: (client: Client, logins: Logins) => Promise<void>,
): Promise<void> {
  const logins = new Logins();
  const authenticate: GrpcHandler = {
    kind: "single",
    onRequest: (call) =>
      call.respond(encode(AuthenticateResponseSchema, { token: `token.${++logins.given}` })),
  };
  const stream: GrpcHandler = {
    kind: "stream",
    open: (call) => ({
      onMessage: (message) => onMessage(call, message, logins),
      onHalfClose: () => call.end(),
    }),
  };
  const routes = new Map<string, GrpcHandler>([
    ["/etcdserverpb.Auth/Authenticate", authenticate],
    [path, stream],
  ]);
  const server = await TestServer.start({ routes });
  const user = { name: "u", password: "p" };
  const client = await Client.connect({ endpoints: [`127.0.0.1:${server.port}`], user });
  try {
    await run(client, logins);
  } finally {
    client.close();
    await server.stop();
  }
}
