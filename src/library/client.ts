/** Exports of "etclite/client" on Node, Bun and Deno. It does not load the server. */
import { readFile } from "node:fs/promises";
import type { ConnectionOptions } from "node:tls";
import { checkOptions, type Rule, rule } from "../client/api/arguments.ts";
import {
  type ConnectOptions,
  connectOptionsOf,
  endpointUrl,
  openClient,
  splitEndpoints,
  type TlsOptions,
} from "../client/api/connect.ts";
import type { EtcdClient } from "../client/api/etcd-client.ts";
import { Channel } from "../client/channel.ts";
import { type Bytes, toBytes, toText } from "../client/text.ts";

export * from "../client/api/exports.ts";

/** Servers close connections that ping more often than every 5 s without receiving responses. */
const pingIntervalMs = 10_000;
/** With several endpoints, a connection that is silent for 1 s after a request and ignores a ping is closed. */
const failoverKeepAlive = { timeMs: pingIntervalMs, timeoutMs: 5_000, probeAfterMs: 1_000 };
const singleKeepAlive = { timeMs: pingIntervalMs, timeoutMs: 10_000 };

/**
 * Connects to an etclite or etcd cluster, and resolves once one endpoint has responded.
 *
 *     await using client = await connect("http://127.0.0.1:2379");
 *     await client.kv.put("greeting", "hello");
 *
 * Without `endpoints`, the variables of etcdctl supply the defaults: `ETCDCTL_ENDPOINTS`, `ETCDCTL_CACERT`,
 * `ETCDCTL_CERT`, `ETCDCTL_KEY`, `ETCDCTL_USER` and `ETCDCTL_PASSWORD`.
 *
 * @param target The options, or just the endpoints.
 * @throws TypeError for an invalid option.
 * @throws ConnectionError if no endpoint responds within `connectTimeoutMs`.
 * @throws ClientError `authFailed` or `invalidAuthToken` if the server rejects the credentials.
 */
export async function connect(target: ConnectOptions | string | readonly string[] = {}): Promise<EtcdClient> {
  const given = connectOptionsOf(target);
  const options = given.endpoints === undefined ? await withEnvironment(given) : given;
  const tls = options.tls && (await tlsOf(options.tls));
  const tlsSource = tls && (given.tls ? "options.tls" : `ETCDCTL_${tls.ca ? "CACERT" : "CERT"}`);
  const endpoints = splitEndpoints(options.endpoints!).map((endpoint) => normalize(endpoint, tlsSource));
  const channel = new Channel(endpoints, {
    tls,
    keepAlive: endpoints.length > 1 ? failoverKeepAlive : singleKeepAlive,
    firstRetryMs: 100,
    maxRetryMs: 2_000,
    ...(options.maxRequestBytes !== undefined && { maxSendBytes: options.maxRequestBytes }),
  });
  const isSecure = tls !== undefined || endpoints[0]!.startsWith("https:");
  const server = `the client port of a running etcd or etclite, ${isSecure ? "with" : "without"} TLS`;
  return openClient(channel, options, (problem) => (isSecure && expectedOfTls(problem, tls)) || server);
}

/** Names the TLS option that can fix a connection error, which has Go's text. */
function expectedOfTls(problem: string, tls: ConnectionOptions | undefined): string | undefined {
  if (problem.includes("signed by unknown authority"))
    return "tls.ca (or ETCDCTL_CACERT) to contain the CA that signed the server's certificate";
  if (
    /x509: (certificate is (not )?valid for|cannot validate certificate for|certificate relies)/.test(problem)
  )
    return "the endpoint's host, or tls.serverName, to be a name in the server's certificate";
  if (problem.includes("failed to verify certificate"))
    return "a valid server certificate, signed by a CA in tls.ca (or ETCDCTL_CACERT)";
  // In TLS 1.3, the server rejects a client certificate after the handshake, and not always with an alert.
  if (!/reading server preface|alert.*(certificate|unknown.?ca)/i.test(problem)) return undefined;
  return tls?.cert === undefined
    ? "tls.cert and tls.key (or ETCDCTL_CERT and ETCDCTL_KEY), if the server requires a client certificate"
    : "tls.cert (or ETCDCTL_CERT) to be a valid certificate from a CA that the server trusts";
}

/** @param tlsSource The option or variable that enables TLS, if any. */
function normalize(endpoint: string, tlsSource: string | undefined): string {
  const hasTls = tlsSource !== undefined;
  if (/^unixs?:./.test(endpoint)) return endpoint;
  const { protocol, hostname, port } = endpointUrl(endpoint, hasTls ? "https:" : "http:");
  if (hasTls && protocol === "http:") {
    throw new TypeError(`${tlsSource} is set, so an https:// endpoint was expected, got "${endpoint}"`);
  }
  return `${protocol}//${hostname}:${port || (protocol === "http:" ? 80 : 443)}`;
}

async function withEnvironment(options: ConnectOptions): Promise<ConnectOptions> {
  const variable = (name: string): string | undefined => process.env[`ETCDCTL_${name}`] || undefined;
  const read = (name: string) => {
    const path = variable(name);
    return path === undefined
      ? undefined
      : readFile(path).catch((cause: unknown) => {
          throw new TypeError(`ETCDCTL_${name} must name a readable PEM file, got "${path}"`, { cause });
        });
  };
  const [ca, cert, key] = options.tls ? [] : await Promise.all(["CACERT", "CERT", "KEY"].map(read));
  const [name, ...rest] = (options.token === undefined && variable("USER")?.split(":")) || [];
  const user = name === undefined ? undefined : { name, password: variable("PASSWORD") ?? rest.join(":") };
  return {
    ...options,
    endpoints: variable("ENDPOINTS") ?? "127.0.0.1:2379",
    tls: options.tls ?? ((ca ?? cert ?? key) && { ca, cert, key }),
    user: options.user ?? user,
  };
}

const pemText = (pem: Bytes): string => toText(toBytes(pem));
const pem: Rule = [
  "PEM contents (not a file name)",
  (value) => rule.bytes[1](value) && pemText(value as Bytes).includes("-----BEGIN "),
];

async function tlsOf(options: TlsOptions): Promise<ConnectionOptions> {
  checkOptions(options, { ca: pem, cert: pem, key: pem, serverName: rule.string }, "options.tls");
  const { ca, cert, key, serverName } = options;
  if ((cert === undefined) !== (key === undefined)) {
    throw new TypeError("expected both options.tls.cert and options.tls.key, got only one");
  }
  const tls: ConnectionOptions = {
    minVersion: "TLSv1.2",
    ...(ca && { ca: pemText(ca), allowPartialTrustChain: true }),
    ...(cert && key && { cert: pemText(cert), key: pemText(key) }),
    ...(serverName && { servername: serverName }),
  };
  const { createSecureContext } = await import("node:tls");
  try {
    createSecureContext(tls);
  } catch (cause) {
    const problem = (cause as Error).message;
    throw new TypeError(`options.tls must have valid certificates and a matching key: ${problem}`, { cause });
  }
  return tls;
}
