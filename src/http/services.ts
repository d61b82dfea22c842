/**
 * Serves the API over JSON, gRPC-web and Connect. Many servers only ever receive gRPC, so the code for these
 * protocols is loaded on first use.
 */
import { type Context, Hono } from "hono";
import { methodsOf, type ServiceTable } from "../codec/message-table.ts";
import type { Peer } from "../transport/grpc.ts";
import type { ConnectOptions } from "./connect/connect.ts";

export interface ServicesOptions extends ConnectOptions {
  readonly services: readonly ServiceTable[];
}

/**
 * Adds the services' paths to `app`. `configure` gives the lazily loaded gateway the same fallback handler as
 * `app`.
 */
export function addServices(app: Hono, options: ServicesOptions, configure: (subApp: Hono) => void): void {
  const peerOf = (context: Context) => (context.env as { peer: Peer }).peer;
  let connect: typeof import("./connect/connect.ts") | undefined;
  for (const method of options.services.flatMap(methodsOf)) {
    app.all(method.path, async (context) => {
      connect ??= await import("./connect/connect.ts");
      return connect.serveConnect(context.req.raw, method, peerOf(context), options);
    });
  }
  const loadGateway = async (): Promise<Hono> => {
    const { addGateway } = await import("./json/gateway.ts");
    const subApp = new Hono();
    addGateway(subApp, { ...options, peerOf });
    configure(subApp);
    // The enclosing application handles errors.
    subApp.onError((error) => {
      throw error;
    });
    return subApp;
  };
  let loaded: Promise<Hono> | undefined;
  const gateway = async (context: Context): Promise<Response> => {
    loaded ??= loadGateway();
    return (await loaded).fetch(context.req.raw, context.env);
  };
  app.all("/v3/*", gateway);
  app.all("/v3beta/*", gateway);
}
