/** The part of `connect` that all platforms share: validating the options and the first contact. */
import { GrpcCode } from "../../codec/errors/etcd-error.ts";
import type { CallChannel, ChannelListener } from "../call-channel.ts";
import { ClientError, ConnectionError } from "../client-error.ts";
import { memberList } from "../methods/cluster.ts";
import { checkToken, RpcClient, type User } from "../rpc-client.ts";
import type { Bytes } from "../text.ts";
import { check, checkOptions, type Rule, type Rules, rule } from "./arguments.ts";
import { EtcdClient } from "./etcd-client.ts";
import { type HookOptions, Hooks } from "./hooks.ts";
import { plainText, timeoutCause } from "./keyspace.ts";

/**
 * `ca`, `cert` and `key` are PEM contents. Files are read again for each connection, so they can be renewed.
 */
export interface TlsOptions {
  /** The CAs that may have signed the server's certificate. Default: the host's CAs. */
  readonly ca?: Bytes | undefined;
  /** The client certificate, for mTLS. Requires `key`. */
  readonly cert?: Bytes | undefined;
  readonly key?: Bytes | undefined;
  /** The path of a file to use instead of `ca`. */
  readonly caFile?: string | undefined;
  /** The path of a file to use instead of `cert`. */
  readonly certFile?: string | undefined;
  /** The path of a file to use instead of `key`. */
  readonly keyFile?: string | undefined;
  /** The name that the server's certificate must have. Default: the endpoint's host. */
  readonly serverName?: string | undefined;
}

export interface ConnectOptions extends HookOptions {
  /**
   * The members' client URLs, or `host:port`, as an array or separated by commas. Default:
   * `ETCDCTL_ENDPOINTS`, or else 127.0.0.1:2379; in a browser, the page's origin.
   */
  readonly endpoints?: string | readonly string[] | undefined;
  /** Signs in with a password. The client fetches a new token whenever the current one expires. */
  readonly user?: User | undefined;
  /**
   * An auth token instead of `user`, or a function that is called again whenever it fails or its token is
   * rejected.
   */
  readonly token?: string | (() => string | Promise<string>) | undefined;
  /**
   * Enables TLS. A function is called for each connection. `https` endpoints use TLS without this option too.
   * Not available in browsers, which handle TLS.
   */
  readonly tls?: TlsOptions | (() => TlsOptions | Promise<TlsOptions>) | undefined;
  /**
   * Reads the member list at this interval, and uses the client URLs of the voting members in addition to
   * `endpoints`. URLs without TLS are ignored if an endpoint has TLS, and so are servers with another cluster
   * ID. Not available in browsers. Default: never.
   */
  readonly autoSyncIntervalMs?: number | undefined;
  /** The default time limit of a call, including retries and failover. Default: 15 s. */
  readonly timeoutMs?: number | undefined;
  /** How long `connect` keeps trying to reach an endpoint. Default: 5 s. */
  readonly connectTimeoutMs?: number | undefined;
  /** The largest request that the client sends; not checked in browsers. Default: 2 MiB. */
  readonly maxRequestBytes?: number | undefined;
  /** Aborts `connect`. It has no effect afterwards. */
  readonly signal?: AbortSignal | undefined;
}

const defaultConnectTimeoutMs = 5_000;
const object: Rule = ["an object", (value) => typeof value === "object" && value !== null];
const connectRules: Rules = {
  endpoints: [
    "a URL or a non-empty array of URLs",
    (value) => [value].flat().length > 0 && [value].flat().every((text) => typeof text === "string"),
  ],
  user: ["{ name, password }", object[1]],
  token: ["a string or a function", (value) => typeof value === "string" || typeof value === "function"],
  tls: [
    "{ caFile, certFile, keyFile } or a function",
    (value) => object[1](value) || typeof value === "function",
  ],
  autoSyncIntervalMs: rule.milliseconds,
  onStateChange: rule.function,
  onRetry: rule.function,
  timeoutMs: rule.milliseconds,
  connectTimeoutMs: rule.milliseconds,
  maxRequestBytes: rule.positive,
  signal: rule.signal,
};

/** Returns the options that the argument of `connect` stands for. @throws TypeError if they are invalid. */
export function connectOptionsOf(target: ConnectOptions | string | readonly string[]): ConnectOptions {
  const isEndpoints = typeof target === "string" || Array.isArray(target);
  const options = (isEndpoints ? { endpoints: target } : target) as ConnectOptions;
  checkOptions(options, connectRules);
  const { user, token } = options;
  if (typeof token === "string") checkToken("options.token", token);
  if (user === undefined) return options;
  if (token !== undefined) throw new TypeError("expected either options.user or options.token, got both");
  check("options.user.name", user.name, rule.string);
  if (typeof user.password !== "string") throw new TypeError("options.user.password must be a string");
  return options;
}

export const splitEndpoints = (endpoints: string | readonly string[]): string[] =>
  [endpoints].flat().flatMap((list) => list.split(",").map((endpoint) => endpoint.trim()));

/** Parses `host:port` with `defaultScheme`, or a URL. @throws TypeError for anything else. */
export function endpointUrl(endpoint: string, defaultScheme: string): URL {
  const text = /^[^/]+:\d+$/.test(endpoint) ? `${defaultScheme}//${endpoint}` : endpoint;
  const url = /^https?:\/\//i.test(text) && URL.canParse(text) ? new URL(text) : undefined;
  if (url?.username === "" && url.password === "") return url;
  if (endpoint.includes("@"))
    throw new TypeError("expected credentials in options.user, not in the endpoint's URL");
  throw new TypeError(
    `expected an endpoint such as "http://127.0.0.1:2379" or "host:2379", got "${endpoint}"`,
  );
}

/**
 * Returns a client once one endpoint has responded and accepted the credentials. Closes the channel on
 * failure.
 * @param expected Describes what the channel needs, given the connection error, for the error message.
 */
export async function openClient(
  createChannel: (onChange: ChannelListener) => CallChannel,
  options: ConnectOptions,
  expected: (problem: string) => string,
): Promise<EtcdClient> {
  const { user, token, timeoutMs, connectTimeoutMs = defaultConnectTimeoutMs, signal } = options;
  const hooks = new Hooks(options);
  const channel = createChannel(hooks.onChange);
  const rpc = new RpcClient(channel, { user, token, onRetry: hooks.onRetry });
  const deadlineMs = Number.isFinite(connectTimeoutMs) ? performance.now() + connectTimeoutMs : undefined;
  const call = { deadlineMs, signal, failsOver: true };
  try {
    await rpc.authenticate({ ...call, requireLeader: true });
    await rpc.unary(memberList, {}, call).catch((error: unknown) => {
      if (!provesConnection(error)) throw error;
    });
    return hooks.attach(new EtcdClient(rpc, timeoutMs));
  } catch (error) {
    rpc.close();
    signal?.throwIfAborted();
    if (!(error instanceof ClientError)) throw error;

    const isTimeout = error.code === GrpcCode.deadlineExceeded;
    const isRejection = !isTimeout && error.reason !== undefined;
    if (isRejection) throw error;

    const last = timeoutCause(error, channel);
    const problem = isTimeout ? ` within ${connectTimeoutMs} ms: ${last}` : `: ${plainText(error)}`;
    const endpoints = channel.endpoints.join(", ");
    throw new ConnectionError(
      `cannot connect to ${endpoints}${problem}; expected ${expected(problem)}`,
      error,
    );
  }
}

/**
 * Any of etcd's own errors shows that the server is reachable. Of those, `connect` reports only a rejected
 * token.
 */
function provesConnection(error: unknown): boolean {
  if (!(error instanceof ClientError) || error.code === GrpcCode.canceled) return false;

  const { reason } = error;
  return reason !== undefined && reason !== "invalidAuthToken" && reason !== "contextDeadlineExceeded";
}
