/** Builds client options from the flags: endpoints, TLS and credentials. */
import type { CallChannel } from "../../client/call-channel.ts";
import type { ClientOptions } from "../../client/client.ts";
import { proxySelector } from "../../client/http2/select-proxy.ts";
import type { FlagValues } from "../flags/flags.ts";
import { badArguments, Exit, ExitCode, orExit } from "./exit.ts";
import type { CtlIo } from "./io.ts";

/** An etclite extension: the endpoint of an embedded store, followed by the path of its data directory. */
const storeScheme = "dir://";

/** Connects to the holder of an embedded store, and resolves with a function that creates channels to it. */
export type StoreConnector = (dataDir: string, timeoutMs: number | undefined) => Promise<() => CallChannel>;

interface Invocation {
  readonly flags: FlagValues;
  readonly io: CtlIo;
  readonly hostConfigFile?: string | undefined;
  readonly connectStore?: StoreConnector | undefined;
}

export async function optionsFromFlags(call: Invocation): Promise<ClientOptions> {
  const { flags } = call;
  const endpoints = await endpointsFromFlags(call);
  const paths = pathsFromFlags(call);
  const { user, token } = await userFromFlags(call);
  if (endpoints.length === 0) throw new Exit(ExitCode.badConnection, "etcdclient: no available endpoints");
  const connectTimeoutMs = flags.durationMs("dial-timeout") || undefined;
  const serverName = flags.bool("insecure-discovery") ? "" : flags.string("discovery-srv");
  return {
    endpoints,
    user,
    token,
    ...(await tlsFrom({
      ...paths,
      secretFile: flags.string("cluster-secret-file"),
      serverName,
      isPlain: flags.bool("insecure-transport"),
      skipsVerify: flags.bool("insecure-skip-tls-verify"),
    })),
    connectTimeoutMs,
    ...transportOptions(call),
    ...(await storeOptions(call, endpoints, connectTimeoutMs)),
  };
}

/** A shared store has one member, so its channels also serve a client that is given that member's URL. */
async function storeOptions(
  { connectStore }: Invocation,
  endpoints: readonly string[],
  timeoutMs: number | undefined,
): Promise<Pick<ClientOptions, "createChannel">> {
  const endpoint = endpoints.find((text) => text.startsWith(storeScheme));
  if (endpoint === undefined || connectStore === undefined) return {};
  if (endpoints.length > 1)
    badArguments(`${endpoint} must be the only endpoint: remove the rest from --endpoints`);

  const connecting = connectStore(endpoint.slice(storeScheme.length), timeoutMs);
  return { createChannel: await orExit(connecting, ExitCode.badConnection) };
}

/** The options that all of a command's clients share: the proxy, keepalive and message sizes. */
export function transportOptions({ flags, io }: Invocation): Partial<ClientOptions> {
  const send = Number(flags.int("max-request-bytes"));
  const receive = Number(flags.int("max-recv-bytes"));
  if (receive > 0 && send > receive) {
    throw new Exit(
      ExitCode.badConnection,
      `gRPC message recv limit (${receive} bytes) must be greater than send limit (${send} bytes)`,
    );
  }
  return {
    proxyFor: proxySelector(io.env),
    keepAlive: {
      // Like grpc-go, ping at most every 10 s. Servers close connections that ping too often.
      timeMs: Math.max(10_000, flags.durationMs("keepalive-time")),
      timeoutMs: flags.durationMs("keepalive-timeout"),
    },
    ...(send > 0 ? { maxSendBytes: send } : {}),
    ...(receive > 0 ? { maxReceiveBytes: receive } : {}),
  };
}

async function endpointsFromFlags(call: Invocation): Promise<string[]> {
  const { flags, io } = call;
  const domain = flags.string("discovery-srv");
  if (domain !== "") {
    const { discoverServers, urlOfServer } = await import("../../client/discovery/client-servers.ts");
    const servers = await orExit(discoverServers(domain, flags.string("discovery-srv-name")));
    const found = servers.map(urlOfServer);
    // DNS is not authenticated, so the flag's default must not override the user's choice of TLS.
    const wantsTls = ["cacert", "cert", "cluster-secret-file"].some((name) => flags.string(name) !== "");
    if (flags.bool("insecure-discovery") && (flags.isGiven("insecure-discovery") || !wantsTls)) return found;
    const secure = found.filter((endpoint) => !endpoint.startsWith("http://"));
    for (const endpoint of found) {
      if (!secure.includes(endpoint))
        io.err(`ignoring discovered insecure endpoint ${JSON.stringify(endpoint)}\n`);
    }
    if (secure.length > 0) return secure;
  }
  return (await memberEndpoints(call)) ?? flags.strings("endpoints").map((endpoint) => endpoint.trim());
}

/**
 * Returns the endpoints of the members that this host now knows. Undefined without a readable configuration
 * of a member.
 */
export async function memberEndpoints({ hostConfigFile }: Invocation): Promise<string[] | undefined> {
  if (hostConfigFile === undefined) return undefined;

  const { endpointsOf, readHostConfig } = await import("./host-config.ts");
  try {
    return await endpointsOf(await readHostConfig(hostConfigFile));
  } catch {
    return undefined;
  }
}

interface Paths {
  readonly cert: string;
  readonly key: string;
  readonly cacert: string;
}

function pathsFromFlags({ flags }: Invocation): Paths {
  for (const name of ["cert", "key", "cacert"]) {
    if (flags.isGiven(name) && flags.string(name) === "") {
      badArguments(`empty string is passed to --${name} option`);
    }
  }
  return { cert: flags.string("cert"), key: flags.string("key"), cacert: flags.string("cacert") };
}

export interface TlsSettings extends Paths {
  /** The name to verify in the server certificate; empty means the endpoint's host. */
  readonly serverName: string;
  /** Use plaintext unless certificates are configured. */
  readonly isPlain: boolean;
  readonly skipsVerify: boolean;
  /** A cluster secret, which supplies the CA and the certificate of root unless files do. */
  readonly secretFile?: string;
}

/**
 * Returns the TLS options, or none for plaintext. As in etcdctl, the key pair is read again for each
 * connection.
 * @throws Exit if a certificate or key file is invalid.
 */
export async function tlsFrom(settings: TlsSettings): Promise<Pick<ClientOptions, "tls" | "loadTls">> {
  const { cert, key, cacert, serverName, isPlain, skipsVerify, secretFile } = settings;
  if ((cert === "") !== (key === "")) {
    badArguments(`KeyFile and CertFile must both be present[key: ${key}, cert: ${cert}]`);
  }
  const isNeeded = cert !== "" || cacert !== "" || serverName !== "" || !isPlain || skipsVerify;
  if (!isNeeded && !secretFile) return {};
  const { readCaBundle, readPair } = await import("../../transport/tls/load-material.ts");
  const status = ExitCode.badArguments;
  const tls: ClientOptions["tls"] = {
    minVersion: "TLSv1.2",
    ...(secretFile && (await orExit(issueForRoot(secretFile), status))),
    ...(cert !== "" && (await orExit(readPair(cert, key), status))),
    ...(cacert !== "" && { ca: await orExit(readCaBundle(cacert), status), allowPartialTrustChain: true }),
    ...(serverName === "" ? {} : { servername: serverName }),
    ...(skipsVerify ? { rejectUnauthorized: false } : {}),
  };
  const loadTls = async () => ({ ...tls, ...(await readPair(cert, key).catch(() => undefined)) });
  return cert === "" ? { tls } : { tls, loadTls };
}

async function issueForRoot(file: string) {
  const { issueForCtl } = await import("../../transport/tls/client-certificates.ts");
  const { retiredOnHost } = await import("../../server/trust/trust-record.ts");
  return issueForCtl(file, await retiredOnHost(file));
}

type Credentials = Pick<ClientOptions, "user" | "token">;

async function userFromFlags(call: Invocation): Promise<Credentials> {
  const token = call.flags.string("auth-jwt-token");
  if (token !== "") return { token };
  const { flags } = call;
  return { user: await userFrom(call, flags.string("user"), flags.string("password"), "Password: ") };
}

/** Parses `name` or `name:password`, or takes a separate password. Prompts if there is none. */
export async function userFrom(
  { io }: Invocation,
  user: string,
  password: string,
  prompt: string,
): Promise<ClientOptions["user"]> {
  if (user === "") return undefined;
  if (password !== "") return { name: user, password };
  const colon = user.indexOf(":");
  if (colon >= 0) return { name: user.slice(0, colon), password: user.slice(colon + 1) };
  return { name: user, password: await orExit(io.promptSecret(prompt)) };
}
