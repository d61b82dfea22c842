/** The environment of an S3 client in tests: environment variables, an HTTP proxy and STS responses. */
import http, { type IncomingMessage, type RequestListener } from "node:http";
import https from "node:https";
import { type AddressInfo, connect } from "node:net";
import type { Duplex } from "node:stream";
import { type S3Quirk, type S3Response, SmallS3 } from "./small-s3.ts";

/** Variables that affect the S3 client. */
export const s3Variables = /^(AWS_|SSL_CERT_|REQUESTS_CA_BUNDLE$|(https?|no)_proxy$)/i;

/** Replaces this process's `s3Variables` with those of `variables`. */
export function setS3Variables(variables: NodeJS.ProcessEnv): void {
  for (const name of Object.keys(process.env)) if (s3Variables.test(name)) delete process.env[name];
  for (const [name, value] of Object.entries(variables)) {
    if (s3Variables.test(name) && value !== undefined) process.env[name] = value;
  }
}

/** Starts a bucket, and points this process at it until it is disposed. */
export async function useBucket(quirks: readonly S3Quirk[] = []): Promise<SmallS3 & AsyncDisposable> {
  const s3 = new SmallS3();
  s3.quirks = quirks;
  await s3.start();

  const before = { ...process.env };
  setS3Variables(s3.variables);
  const close = () => {
    setS3Variables(before);
    return s3.close();
  };
  return Object.assign(s3, { [Symbol.asyncDispose]: close });
}

/** The response of STS to AssumeRoleWithWebIdentity. */
export function webIdentityResponse(accessKeyId: string): S3Response {
  const expiration = new Date(Date.now() + 3_600_000).toISOString();
  const credentials =
    `<Credentials><AccessKeyId>${accessKeyId}</AccessKeyId><SecretAccessKey>role-secret</SecretAccessKey>` +
    `<SessionToken>role-session</SessionToken><Expiration>${expiration}</Expiration></Credentials>`;
  const element = "AssumeRoleWithWebIdentity";
  const body = `<${element}Response><${element}Result>${credentials}</${element}Result></${element}Response>`;
  return { status: 200, body };
}

/** An HTTP proxy that requires a password and resolves every host name to 127.0.0.1. */
export class TestProxy {
  /** `user:password`, percent-encoded for a URL. */
  static readonly userInfo = "operator:pr%40xy%2Fpassword";
  /** The method and request target of each authenticated request. */
  readonly requests: string[] = [];
  readonly #server: http.Server;
  readonly #sockets = new Set<Duplex>();

  constructor(tls?: { readonly cert: string; readonly key: string }) {
    const forward: RequestListener = (request, response) => {
      if (!this.#admit(request)) return void response.writeHead(407).end("authentication required");
      const { port, pathname, search } = new URL(request.url!);
      const { method, headers } = request;
      const options = { host: "127.0.0.1", port, path: pathname + search, method, headers, agent: false };
      const upstream = http.request(options, (from) =>
        from.pipe(response.writeHead(from.statusCode!, from.headers)),
      );
      request.pipe(upstream).on("error", () => response.destroy());
    };
    this.#server =
      tls === undefined
        ? http.createServer(forward)
        : https.createServer({ cert: tls.cert, key: tls.key }, forward);
    this.#server.on("connect", (request, client) => {
      this.#sockets.add(client.on("error", () => {}));
      if (!this.#admit(request)) return void client.end("HTTP/1.1 407 Denied\r\n\r\n");
      const upstream = connect(Number(request.url!.split(":").at(-1)), "127.0.0.1", () => {
        client.write("HTTP/1.1 200 OK\r\n\r\n");
        upstream.pipe(client).pipe(upstream);
      });
      this.#sockets.add(upstream.on("error", () => client.destroy()));
    });
  }

  async start(): Promise<void> {
    await new Promise<void>((resolve) => this.#server.listen(0, "127.0.0.1", resolve));
  }

  /** `user:password@host:port`. */
  get authority(): string {
    return `${TestProxy.userInfo}@127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #admit({ method, url, headers }: IncomingMessage): boolean {
    if (headers["proxy-authorization"] !== `Basic ${btoa(decodeURIComponent(TestProxy.userInfo))}`)
      return false;
    this.requests.push(`${method} ${url}`);
    return true;
  }
}
