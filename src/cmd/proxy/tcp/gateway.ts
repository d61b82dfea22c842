/** `etcd gateway start`: a TCP proxy in front of a cluster, for clients that know only one address. */

import { randomInt } from "node:crypto";
import { messageOf } from "../../../lib/caught.ts";
import { goQuote } from "../../../lib/go-quote.ts";
import { createLogger, type Logger } from "../../../lib/logger.ts";
import { lookupHost } from "../../../runtime/dns/lookup-host.ts";
import { stopRequested } from "../../../runtime/process/stop-signals.ts";
import { openSystemdService } from "../../../runtime/systemd/systemd-service.ts";
import { localZone, preciseWallMs } from "../../../runtime/wall-clock.ts";
import type { Command, CommandCall } from "../../flags/command.ts";
import { text } from "../../flags/define-flag.ts";
import type { Flag } from "../../flags/flags.ts";
import { discoveredServers } from "../discovered-servers.ts";
import { type Endpoint, Remotes } from "./remotes.ts";
import { TcpProxy } from "./tcp-proxy.ts";

const flags: readonly Flag[] = [
  text("listen-addr", "listen address", "127.0.0.1:23790"),
  text("discovery-srv", "DNS domain used to bootstrap initial cluster"),
  text("discovery-srv-name", "service name to query when using DNS discovery"),
  { name: "insecure-discovery", kind: "bool", default: false, usage: "accept insecure SRV records" },
  text(
    "trusted-ca-file",
    "path to the client server TLS CA file for verifying the discovered endpoints when discovery-srv is provided.",
  ),
  {
    name: "endpoints",
    kind: "strings",
    default: ["127.0.0.1:2379"],
    usage: "comma separated etcd cluster endpoints",
  },
  {
    name: "retry-delay",
    kind: "duration",
    default: 60_000,
    usage: "duration of delay before retrying failed endpoints",
  },
];

/** The command tree for arguments that start with `gateway`. */
export const gatewayCommands: Command = {
  use: "etcd",
  short: "",
  commands: [
    {
      use: "gateway <subcommand>",
      short: "gateway related command",
      commands: [{ use: "start", short: "start the gateway", flags, run: start }],
    },
  ],
};

async function start({ flags: values, args, output }: CommandCall): Promise<number> {
  const fail = (message: string): number => {
    output.err(`${message}\n`);
    return 1;
  };
  if (args.length > 0) return fail(`unexpected argument ${goQuote(args[0]!)}`);
  const listen = hostAndPort(values.string("listen-addr"));
  if (!listen) return fail(`failed to validate listen address: ${values.string("listen-addr")}`);
  const retryDelayMs = values.durationMs("retry-delay");
  if (retryDelayMs <= 0) return fail("--retry-delay must be positive");
  const logger = gatewayLogger((line) => output.err(line));
  const service = openSystemdService(logger);
  try {
    const endpoints = await endpointsOf(values, logger);
    const remotes = new Remotes(endpoints, (limit) => randomInt(limit));
    await checkNoLoop(endpoints, listen, values.string("listen-addr"));
    const proxy = await TcpProxy.listen({ ...listen, remotes, retryDelayMs, logger });
    logger.info("ready to proxy client requests", { endpoints: remotes.all.map(({ address }) => address) });
    service?.serving();
    await stopRequested();
    proxy.close();
    return 0;
  } catch (error) {
    return fail((error as Error).message);
  }
}

async function endpointsOf(values: CommandCall["flags"], logger: Logger): Promise<Endpoint[]> {
  const domain = values.string("discovery-srv");
  if (domain !== "") {
    const servers = await discoveredServers(values);
    const caFile = values.string("trusted-ca-file");
    if (caFile === "" || values.bool("insecure-discovery")) return servers;
    const { verifiedServers } = await import("./verify-servers.ts");
    return verifiedServers(servers, { caFile, domain }, logger);
  }
  const named = values.strings("endpoints").filter((endpoint) => endpoint !== "");
  if (named.length === 0) throw new Error("no endpoints found");
  return named.map((endpoint) => {
    const found = hostAndPort(endpoint.replace(/^[a-z]+:\/\//, "").replace(/\/.*$/, ""));
    if (!found || found.port === 0) throw new Error(`error parsing endpoint ${goQuote(endpoint)}`);
    return { ...found, priority: 0, weight: 0 };
  });
}

/**
 * Rejects endpoints that resolve to the gateway itself, which would forward connections in an endless loop.
 */
async function checkNoLoop(
  endpoints: readonly Endpoint[],
  listen: { readonly host: string; readonly port: number },
  listenText: string,
): Promise<void> {
  const own = new Set((await resolve(listen.host, "listen")).map(({ address }) => address));
  for (const { host, port } of endpoints) {
    const found = (await resolve(host, "endpoint")).find(({ address }) => own.has(address));
    if (found && port === listen.port) {
      throw new Error(
        `SRV or endpoint (${host}:${port}->${found.address}:${port}) should not resolve to the gateway listen addr (${listenText})`,
      );
    }
  }
}

async function resolve(host: string, role: string) {
  try {
    return await lookupHost(host);
  } catch (error) {
    throw new Error(`failed to resolve ${role} host: ${host} (${messageOf(error)})`);
  }
}

/** Parses `host:port`, or `[host]:port` for an IPv6 address. */
function hostAndPort(address: string): { host: string; port: number } | undefined {
  const [, bracketed, plain, digits] = /^(?:\[([^\]]*)\]|([^:]*)):(\d{1,5})$/.exec(address) ?? [];
  const port = Number(digits);
  if (digits === undefined || port > 65_535) return undefined;
  return { host: bracketed ?? plain ?? "", port };
}

function gatewayLogger(write: (line: string) => void): Logger {
  const format = "json" as const;
  return createLogger({
    sink: { write },
    wallMs: preciseWallMs,
    zone: localZone,
    format,
    caller: "gateway",
  });
}
