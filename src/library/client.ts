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
  const endpoints = splitEndpoints(options.endpoints!).map((endpoint) =>
    normalize(endpoint, tls !== undefined),
  );
  const channel = new Channel(endpoints, {
    tls,
    keepAlive: endpoints.length > 1 ? failoverKeepAlive : singleKeepAlive,
    firstRetryMs: 100,
    maxRetryMs: 2_000,
    ...(options.maxRequestBytes !== undefined && { maxSendBytes: options.maxRequestBytes }),
  });
  const security = tls || endpoints[0]!.startsWith("https:") ? "with" : "without";
  return openClient(channel, options, `the client port of a running etcd or etclite, ${security} TLS`);
}

function normalize(endpoint: string, hasTls: boolean): string {
  if (/^unixs?:./.test(endpoint)) return endpoint;
  const { protocol, hostname, port } = endpointUrl(endpoint, hasTls ? "https:" : "http:");
  if (hasTls && protocol === "http:") {
    throw new TypeError(`TLS options are set, so an https:// endpoint was expected, got "${endpoint}"`);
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
