/** Exports of "etclite/client" on Node, Bun and Deno. It does not load the server. */
import { readFile } from "node:fs/promises";
import type { ConnectionOptions } from "node:tls";
import { checkOptions, type Rule, rule } from "../../client/api/arguments.ts";
import { restoreNames } from "../../client/api/class-names.ts";
import {
  type ConnectOptions,
  connectOptionsOf,
  endpointUrl,
  openClient,
  splitEndpoints,
  type TlsOptions,
} from "../../client/api/connect.ts";
import type { EtcdClient } from "../../client/api/etcd-client.ts";
import * as api from "../../client/api/exports.ts";
import { Channel, type Probe } from "../../client/channel.ts";
import { type Endpoint, isDowngrade } from "../../client/endpoint.ts";
import { memberList } from "../../client/methods/cluster.ts";
import { watch } from "../../client/methods/watch.ts";
import type { RpcClient } from "../../client/rpc-client.ts";
import { type Bytes, toBytes, toText } from "../../client/text.ts";
import { callApplication, pause } from "../../client/waiting.ts";
import { decodeResponse, encode } from "../../codec/messages.ts";
import { checkRuntimeVersion } from "../../lib/runtime/runtime-version.ts";

export * from "../../client/api/exports.ts";

restoreNames(api);

/** Servers close connections that ping more often than every 5 s without receiving responses. */
const pingIntervalMs = 10_000;
/** With several endpoints, a connection that is silent for 1 s after a request and ignores a ping is closed. */
const failoverKeepAlive = { timeMs: pingIntervalMs, timeoutMs: 5_000, probeAfterMs: 1_000 };
/** With one endpoint, new calls move to a new connection early, but those in progress get more time. */
const singleKeepAlive = { ...failoverKeepAlive, timeoutMs: 10_000 };
const syncTimeoutMs = 5_000;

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
  checkRuntimeVersion();
  const given = connectOptionsOf(target);
  const options = given.endpoints === undefined ? withEnvironment(given) : given;
  const { tls: source, autoSyncIntervalMs, maxRequestBytes } = options;
  const isFromEnvironment = given.tls === undefined;
  const isFunction = typeof source === "function";
  // Invalid files and options are reported at once. A function may recover, so it is retried like a connection.
  let tls = source && (isFunction ? {} : await tlsOf(source, isFromEnvironment));
  const loadTls = async (signal: AbortSignal) => {
    const load = async () => tlsOf(isFunction ? await source() : source!, isFromEnvironment);
    tls = await (isFunction ? callApplication("the tls function", load, signal) : load());
    return tls;
  };
  const tlsSource = tls && (isFromEnvironment ? `ETCDCTL_${tls.ca ? "CACERT" : "CERT"}` : "options.tls");
  const endpoints = splitEndpoints(options.endpoints!).map((endpoint) => normalize(endpoint, tlsSource));
  let sync: MemberSync | undefined;
  const channelOptions = {
    verify: async (endpoint: Endpoint, probe: Probe) => sync?.verify(endpoint, probe),
    tls,
    loadTls: source && loadTls,
    keepAlive: endpoints.length > 1 || autoSyncIntervalMs ? failoverKeepAlive : singleKeepAlive,
    firstRetryMs: 100,
    maxRetryMs: 2_000,
    ...(maxRequestBytes !== undefined && { maxSendBytes: maxRequestBytes }),
  };
  const isSecure = tls !== undefined || endpoints[0]!.startsWith("https:");
  const server = `the client port of a running etcd or etclite, ${isSecure ? "with" : "without"} TLS`;
  const client = await openClient(
    (onChange) => new Channel(endpoints, { ...channelOptions, onChange }),
    options,
    (problem) => (isSecure && expectedOfTls(problem, tls)) || server,
  );
  if (autoSyncIntervalMs) {
    sync = new MemberSync(client.raw);
    void sync.run(tlsSource, autoSyncIntervalMs);
  }
  return client;
}

/** Unlike clientv3, keeps the given endpoints, because the members may advertise URLs that this host cannot reach. */
class MemberSync {
  readonly #rpc: RpcClient;
  readonly #given: readonly string[];
  /** From the first member list. */
  #clusterId: bigint | undefined;
  /** Whether the given endpoints now lead to another cluster, as after a restore. */
  #isReplaced = false;

  constructor(rpc: RpcClient) {
    this.#rpc = rpc;
    this.#given = rpc.endpoints;
  }

  async run(tlsSource: string | undefined, intervalMs: number): Promise<void> {
    const rpc = this.#rpc;
    const given = { endpoints: this.#given, tls: tlsSource === undefined ? undefined : {} };
    for (; !rpc.closed.aborted; await pause(intervalMs, rpc.closed)) {
      try {
        const options = { timeoutMs: syncTimeoutMs, requireLeader: true, failsOver: true };
        const { header, members } = await rpc.unary(memberList, {}, options);
        this.#clusterId ||= header?.cluster_id;
        const mismatch = this.#mismatch("the member list", header?.cluster_id);
        if (mismatch) throw mismatch;
        this.#isReplaced = false;
        const learned = members
          .flatMap(({ isLearner, clientURLs }) => (isLearner ? [] : clientURLs))
          .filter((url) => /^https?:/.test(url) && !isDowngrade(url, given))
          .map((url) => normalize(url, undefined));
        rpc.channel.setEndpoints([...this.#given, ...learned]);
      } catch (error) {
        rpc.reportRetry(error);
      }
    }
  }

  /** Rejects a server of another cluster: an address can be reused, and "localhost" differs from host to host. */
  async verify({ text }: Endpoint, probe: Probe): Promise<void> {
    if (!this.#clusterId || this.#isReplaced) return;
    const { channel } = this.#rpc;
    const isGiven = this.#given.includes(text);
    // The response has a header even if the watch is denied, so an unknown server needs no credentials.
    const request = encode(watch.request, { create_request: { key: toBytes("etclite/cluster-id") } });
    const response = await probe(watch.path, request).catch((error: unknown) => {
      if (!isGiven) throw error;
    });
    const mismatch =
      response && this.#mismatch(text, decodeResponse(watch.response, response).header?.cluster_id);
    if (!mismatch) return;
    if (!isGiven || channel.isConnected) throw mismatch;
    // Nothing else is reachable, so continue like a client without auto-sync.
    this.#isReplaced = true;
    channel.setEndpoints(this.#given);
  }

  #mismatch(source: string, id: bigint | undefined): Error | undefined {
    if (!id || id === this.#clusterId) return undefined;
    const problem = `${source} has cluster ID ${id.toString(16)}, expected ${this.#clusterId?.toString(16)}`;
    return new Error(
      `${problem}; check --advertise-client-urls, or connect again if the cluster was replaced`,
    );
  }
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

function withEnvironment(options: ConnectOptions): ConnectOptions {
  const variable = (name: string): string | undefined => process.env[`ETCDCTL_${name}`] || undefined;
  const [caFile, certFile, keyFile] = ["CACERT", "CERT", "KEY"].map(variable);
  const [name, ...rest] = (options.token === undefined && variable("USER")?.split(":")) || [];
  const user = name === undefined ? undefined : { name, password: variable("PASSWORD") ?? rest.join(":") };
  return {
    ...options,
    endpoints: variable("ENDPOINTS") ?? "127.0.0.1:2379",
    tls: options.tls ?? ((caFile ?? certFile ?? keyFile) ? { caFile, certFile, keyFile } : undefined),
    user: options.user ?? user,
  };
}

const pemText = (pem: Bytes): string => toText(toBytes(pem));
const pem: Rule = [
  "PEM contents (for a path, use caFile, certFile or keyFile)",
  (value) => rule.bytes[1](value) && pemText(value as Bytes).includes("-----BEGIN "),
];

const tlsRules = {
  ca: pem,
  cert: pem,
  key: pem,
  caFile: rule.string,
  certFile: rule.string,
  keyFile: rule.string,
  serverName: rule.string,
};
const tlsVariables = { ca: "ETCDCTL_CACERT", cert: "ETCDCTL_CERT", key: "ETCDCTL_KEY" };

/** Reads the files. @throws TypeError that names the invalid option or variable. */
async function tlsOf(options: TlsOptions, isFromEnvironment: boolean): Promise<ConnectionOptions> {
  checkOptions(options, tlsRules, "options.tls");
  const read = async (name: keyof typeof tlsVariables): Promise<Bytes | undefined> => {
    const path = options[`${name}File`];
    if (path === undefined) return options[name];
    const source = isFromEnvironment ? tlsVariables[name] : `options.tls.${name}File`;
    if (options[name] !== undefined)
      throw new TypeError(`expected either options.tls.${name} or ${source}, got both`);
    const contents = await readFile(path).catch((cause: Error) => cause);
    if (!(contents instanceof Error) && pem[1](contents)) return contents;
    const cause = contents instanceof Error ? contents : undefined;
    throw new TypeError(`${source} must name a readable PEM file, got "${path}"`, { cause });
  };
  const [ca, cert, key] = [await read("ca"), await read("cert"), await read("key")];
  const { serverName } = options;
  if ((cert === undefined) !== (key === undefined)) {
    throw new TypeError("expected both a client certificate and its key, got only one");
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
