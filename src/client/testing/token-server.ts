/** A test server that issues auth tokens and accepts only the latest one. */
import { encode } from "../../codec/messages.ts";
import type { GrpcCall, GrpcHandler } from "../../transport/grpc.ts";
import { TestServer } from "../../transport/testing/test-server.ts";
import { Client } from "../client.ts";

export class Tokens {
  issued = 0;

  /** Invalidates all tokens issued so far. */
  invalidate(): void {
    this.issued++;
  }

  isLatest(call: GrpcCall): boolean {
    return call.metadata.get("token") === `token.${this.issued}`;
  }
}

/** Calls `run` with an authenticated client of a server that has one streaming method at `path`. */
export async function withTokenServer(
  path: string,
  onMessage: (call: GrpcCall, message: Uint8Array, tokens: Tokens) => void,
  run: (client: Client, tokens: Tokens) => Promise<void>,
): Promise<void> {
  const tokens = new Tokens();
  const authenticate: GrpcHandler = {
    kind: "single",
    onRequest: (call) => call.respond(encode("AuthenticateResponse", { token: `token.${++tokens.issued}` })),
  };
  const stream: GrpcHandler = {
    kind: "stream",
    open: (call) => ({
      onMessage: (message) => onMessage(call, message, tokens),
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
    await run(client, tokens);
  } finally {
    client.close();
    await server.stop();
  }
}
