/**
 * Serves the web console's embedded static files at /console. The console uses the same API as any other
 * client, with the permissions of the logged-in user, so it needs no endpoints of its own.
 */
import { createHash } from "node:crypto";
import type { Context } from "hono";
import { zlib } from "../../../runtime/lazy-builtins.ts";
import { rejectOtherMethods } from "../health.ts";
import type { App } from "../routing.ts";
import { acceptsGzip } from "../scrape.ts";

/** Allows scripts, styles, images and API calls from this origin only, and nothing inline. */
const securityPolicy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join("; ");

const gatewayDisabledPage = `<!doctype html>
<html lang="en">
<head><meta charset="utf-8"><meta name="color-scheme" content="light dark"><title>etclite console</title></head>
<body>
<h1>The console is unavailable</h1>
<p>This member was started with <code>--enable-grpc-gateway=false</code>, which disables every API that a browser can use:
JSON, Connect, gRPC-web and WebSockets.</p>
<p>Use <code>etcdctl</code> or another gRPC client, or restart the member without that flag.</p>
</body>
</html>
`;

/**
 * Redirects from the root to the console. Below a prefix, both `/etcd` and `/etcd/` arrive as `/`, and no
 * `Location` header is correct for both, so the browser computes the URL.
 */
function redirectFromRoot(context: Context): Response {
  const script = String.raw`location.replace(location.origin + location.pathname.replace(/\/?$/, "/console") + location.hash)`;
  const hash = createHash("sha256").update(script).digest("base64");
  const page = `<!doctype html>
<meta name="color-scheme" content="light dark"><title>etclite console</title>
<script>${script}</script><noscript>The console needs JavaScript.</noscript>
`;
  return context.html(page, 200, {
    "Cache-Control": "no-cache",
    "Content-Security-Policy": securityPolicy.replace("script-src 'self'", `script-src 'sha256-${hash}'`),
  });
}

/**
 * Adds the console's paths to `app`. Without the gateway the console cannot call the API, and its page
 * explains why.
 * @param controlUrl In `etclite dev`, the origin of the control server, which enables the fault panel. The
 *   control server itself passes "", and its page has only that panel.
 */
export function addConsole(app: App, hasGateway: boolean, controlUrl?: string): void {
  // Only browsers, which accept HTML, are redirected; other clients get 404, as in etcd. The redirects are
  // relative because a reverse proxy may add a path prefix.
  app.get("/", (context, next) => (acceptsHtml(context) ? redirectFromRoot(context) : next()));
  app.get("/console/", (context) => context.redirect("../console", 308));
  if (!hasGateway) {
    const headers = { "Cache-Control": "no-cache", "Content-Security-Policy": securityPolicy };
    app.get("/console", (context) => context.html(gatewayDisabledPage, 200, headers));
    return;
  }

  const handlers = new Map<string, (context: Context) => Response>();
  const serve = async (context: Context) => {
    // Loaded at the first request, so that a server whose console is not used does not hold the assets in
    // memory.
    const { consoleAssets } = await import("../../../codec/gen/console-assets.ts");
    const name = context.req.param("name") ?? "index.html";
    if (!Object.hasOwn(consoleAssets, name)) return context.notFound();

    let handler = handlers.get(name);
    if (handler === undefined) {
      const isPage = name === "index.html";
      handler = createAssetHandler(consoleAssets[name]!, isPage ? controlUrl : undefined);
      handlers.set(name, handler);
    }
    return handler(context);
  };
  for (const path of ["/console", "/console/:name"]) {
    app.get(path, serve);
    rejectOtherMethods(app, path);
  }
}

const acceptsHtml = (context: Context): boolean => /\btext\/html\b/.test(context.req.header("accept") ?? "");

/** Adds the element through which the gzipped page finds the control server. */
function withControlUrl(page: Buffer, controlUrl: string): Buffer<ArrayBuffer> {
  const meta = `<meta name="etclite-control" content="${controlUrl}" />`;
  const html = zlib().gunzipSync(page).toString();
  return zlib().gzipSync(html.replace("</head>", `${meta}</head>`));
}

function createAssetHandler(
  { type, gzip }: { type: string; gzip: string },
  controlUrl: string | undefined,
): (context: Context) => Response {
  const stored = Buffer.from(gzip, "base64");
  const compressed = controlUrl === undefined ? stored : withControlUrl(stored, controlUrl);
  const policy = controlUrl ? securityPolicy.replace("connect-src", `$& ${controlUrl}`) : securityPolicy;
  const etag = `"${createHash("sha256").update(compressed).digest("hex").slice(0, 16)}"`;
  let plain: Buffer<ArrayBuffer> | undefined;
  return (context) => {
    const headers = {
      "Content-Type": type,
      ETag: etag,
      Vary: "Accept-Encoding",
      // Revalidate on every load, so that a server upgrade takes effect immediately.
      "Cache-Control": "no-cache",
      "Content-Security-Policy": policy,
      "X-Content-Type-Options": "nosniff",
      "X-Frame-Options": "DENY",
      "Referrer-Policy": "same-origin",
      "Cross-Origin-Opener-Policy": "same-origin",
    };
    if (context.req.header("if-none-match") === etag) return new Response(null, { status: 304, headers });
    if (acceptsGzip(context.req.header("accept-encoding") ?? "")) {
      return new Response(compressed, { headers: { ...headers, "Content-Encoding": "gzip" } });
    }
    plain ??= zlib().gunzipSync(compressed);
    return new Response(plain, { headers });
  };
}
