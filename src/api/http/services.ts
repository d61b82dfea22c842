/**
 * Serves the API over JSON, gRPC-web and Connect. Many servers only ever receive gRPC, so the code for these
 * protocols is loaded on first use.
 */
import { loadLibrary } from "../../codec/messages.ts";
import { methodsOf, type Service } from "../../codec/services.ts";
import { CompleteResponse, type FetchHandler, PreparedHead } from "../../transport/http.ts";
import type { ConnectOptions } from "./connect/connect.ts";
import { rejectOtherMethods } from "./health.ts";
import { type App, addRoute } from "./routing.ts";

export interface ServicesOptions extends ConnectOptions {
  readonly services: readonly Service[];
}

/** Adds the services' paths to `app`, and the OpenAPI document that describes the JSON gateway. */
export function addServices(app: App, options: ServicesOptions): void {
  for (const method of options.services.flatMap(methodsOf)) {
    const load = async (): Promise<FetchHandler> => {
      const { serveConnect } = await import("./connect/connect.ts");
      return (request, peer) => serveConnect(request, method, peer, options);
    };
    addRoute(app, method.path, lazily(load));
  }
  const gateway = lazily(async () => (await import("./json/gateway.ts")).createGateway(options));
  addRoute(app, "/v3/*", gateway);
  addRoute(app, "/v3beta/*", gateway);
  let openApi: Promise<CompleteResponse> | undefined;
  app.get("/openapi.json", () => {
    openApi ??= import("../../codec/gen/openapi.json", { with: { type: "json" } }).then((file) => {
      const head = new PreparedHead(200, { "Content-Type": "application/json" });
      return new CompleteResponse(head, [Buffer.from(JSON.stringify(file.default))]);
    });
    return openApi as unknown as Promise<Response>;
  });
  rejectOtherMethods(app, "/openapi.json");
}

/** Calls `load` at the first request. Once it has resolved, requests reach its handler synchronously. */
function lazily(load: () => Promise<FetchHandler>): FetchHandler {
  let loading: Promise<FetchHandler> | undefined;
  let loaded: FetchHandler | undefined;
  return (request, peer) => {
    if (loaded !== undefined) return loaded(request, peer);
    // The body arrives meanwhile, and should not have to fit into the share of connections without an
    // identity.
    void peer.account?.identify({ path: request.path, metadata: request.headers, peer });
    // Node cannot `require` the library while an `import()` of it is in progress, so it is loaded first.
    loadLibrary();
    loading ??= load();
    return loading.then((handler) => {
      loaded = handler;
      return handler(request, peer);
    });
  };
}
