/**
 * The HTTP transport for S3 and STS: trusted CAs, proxies and timeouts. The AWS SDK for JavaScript reads none
 * of these settings.
 */

import http from "node:http";
import https from "node:https";
import { isIP } from "node:net";
import type { Duplex } from "node:stream";
import tls, { type SecureContext } from "node:tls";
import { HttpRequest } from "@smithy/core/protocols";
import { NodeHttpHandler } from "@smithy/node-http-handler";
import { socketLookup } from "../../runtime/dns/lookup-host.ts";
import { readPem } from "../../runtime/files/read-user-file.ts";
import { defaultPort, type HttpProxy, proxyFor } from "../../transport/http1/client/proxy.ts";
import { withDefaultCas } from "../../transport/tls/default-cas.ts";
import type { Secrets } from "./s3-error.ts";

const connectTimeoutMs = 10_000;
const idleTimeoutMs = 60_000;
const pooling = { keepAlive: true, maxSockets: 50, ...socketLookup };

/**
 * Trusts only the PEM file at `bundlePath`, as the AWS CLI does, or else the default CAs.
 * @throws Error if that file is unreadable or contains no certificate.
 */
export async function loadTrustedCas(bundlePath: string | undefined): Promise<SecureContext> {
  if (bundlePath === undefined) return tls.createSecureContext(withDefaultCas());

  const subject = `the CA bundle ${bundlePath} (AWS_CA_BUNDLE or ca_bundle)`;
  const bundle = await readPem(bundlePath).catch((error: Error) => {
    throw new Error(`${subject} cannot be read: ${error.message}`);
  });
  if (!bundle.includes("CERTIFICATE-----")) throw new Error(`${subject} contains no PEM certificate`);
  return tls.createSecureContext({ ca: bundle });
}

/**
 * A request handler for the AWS SDK. It selects the route per request, because S3 and STS may need different
 * routes.
 */
export class Transport {
  readonly #env = { ...process.env };
  readonly #secureContext: SecureContext;
  readonly #secrets: Secrets;
  readonly #isUnreferenced: boolean;
  readonly #handlers = new Map<"direct" | "forward" | "tunnel", NodeHttpHandler>();

  /** @param isUnreferenced Whether the process may end while a request waits for its response. */
  constructor(secureContext: SecureContext, secrets: Secrets, isUnreferenced: boolean) {
    this.#isUnreferenced = isUnreferenced;
    this.#secureContext = secureContext;
    this.#secrets = secrets;
  }

  async handle(
    ...[request, options]: Parameters<NodeHttpHandler["handle"]>
  ): ReturnType<NodeHttpHandler["handle"]> {
    const { protocol, hostname, port, path } = request;
    const secureContext = this.#secureContext;
    const proxy = proxyFor(this.#env, protocol, hostname, port ?? defaultPort(protocol));
    if (proxy === undefined) {
      const direct = this.#handler("direct", () => new https.Agent({ ...pooling, secureContext }));
      return direct.handle(request, options);
    }
    this.#secrets.add(...proxy.secrets);
    if (protocol === "https:") {
      return this.#handler("tunnel", () => new TunnelAgent(proxy, secureContext)).handle(request, options);
    }
    // Plain HTTP goes to the proxy with an absolute URL (RFC 9112, 3.2.2): many proxies allow CONNECT only to
    // port 443.
    const forwarded = Object.assign(HttpRequest.clone(request), {
      protocol: proxy.protocol,
      hostname: proxy.hostname,
      port: proxy.port,
      path: `http://${hostname}${port === undefined ? "" : `:${port}`}${path}`,
      headers: { ...request.headers, ...proxy.headers },
    });
    return this.#handler("forward", () => tlsAgentFor(proxy, secureContext)).handle(forwarded, options);
  }

  /** Closes all connections. The next request opens a new one. */
  destroy(): void {
    for (const handler of this.#handlers.values()) handler.destroy();
    this.#handlers.clear();
  }

  #handler(route: "direct" | "forward" | "tunnel", createHttpsAgent: () => https.Agent): NodeHttpHandler {
    let handler = this.#handlers.get(route);
    if (handler === undefined) {
      const httpAgent = new http.Agent(pooling);
      const httpsAgent = createHttpsAgent();
      if (this.#isUnreferenced) for (const agent of [httpAgent, httpsAgent]) unrefSockets(agent);

      handler = new NodeHttpHandler({
        connectionTimeout: connectTimeoutMs,
        socketTimeout: idleTimeoutMs,
        // The SDK's timer for this warning is referenced, and would otherwise hold the process for 12 s.
        ...(this.#isUnreferenced && { socketAcquisitionWarningTimeout: 1_000 }),
        httpAgent,
        httpsAgent,
      });
      this.#handlers.set(route, handler);
    }
    return handler;
  }
}

/** The method through which `http.request` gets its socket. The type declarations lack it. */
interface RequestQueue {
  addRequest(request: http.ClientRequest, ...options: unknown[]): void;
}

/** An agent references a pooled socket again when it reuses it, so each request must undo that. */
function unrefSockets(agent: http.Agent): void {
  const queue = agent as unknown as RequestQueue;
  const addRequest = queue.addRequest.bind(agent);
  queue.addRequest = (request, ...options) => {
    request.once("socket", (socket) => socket.unref());
    addRequest(request, ...options);
  };
}

/**
 * Verifies the proxy's certificate against the proxy's name. The default is the Host header, which names the
 * destination.
 */
function tlsAgentFor({ hostname }: HttpProxy, secureContext: SecureContext): https.Agent {
  return new https.Agent({ ...pooling, secureContext, servername: isIP(hostname) === 0 ? hostname : "" });
}

/** Runs TLS with the destination inside a CONNECT tunnel (RFC 9110, 9.3.6). */
class TunnelAgent extends https.Agent {
  readonly #proxy: HttpProxy;
  readonly #proxyAgent: http.Agent;

  constructor(proxy: HttpProxy, secureContext: SecureContext) {
    super({ ...pooling, secureContext });
    this.#proxy = proxy;
    this.#proxyAgent =
      proxy.protocol === "https:" ? tlsAgentFor(proxy, secureContext) : new http.Agent(socketLookup);
  }

  override createConnection(
    options: https.RequestOptions,
    done: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    this.#openTunnel(`${isIP(options.host!) === 6 ? `[${options.host}]` : options.host}:${options.port}`)
      .then((socket) => super.createConnection({ ...options, socket } as https.RequestOptions)!)
      .then((socket) => done(null, socket), done as (error: Error) => void);
  }

  #openTunnel(authority: string): Promise<Duplex> {
    const { protocol, hostname, port, headers } = this.#proxy;
    return new Promise((resolve, reject) => {
      const request = (protocol === "https:" ? https : http).request({
        host: hostname,
        port,
        method: "CONNECT",
        path: authority,
        headers: { ...headers, host: authority },
        agent: this.#proxyAgent,
      });
      const fail = (reason: string): void => {
        clearTimeout(timer);
        request.destroy();
        reject(new Error(`the proxy ${hostname}:${port} did not open a tunnel to ${authority}: ${reason}`));
      };
      const timer = setTimeout(() => fail(`no response within ${connectTimeoutMs} ms`), connectTimeoutMs);
      request.on("error", (error: NodeJS.ErrnoException) => fail(error.message || String(error.code)));
      request.once("connect", ({ statusCode }, socket) => {
        clearTimeout(timer);
        if (statusCode === 200) return resolve(socket);
        socket.destroy();
        fail(`status ${statusCode}`);
      });
      request.end();
    });
  }
}
