/**
 * `etcd grpc-proxy start`: a proxy in front of a cluster that coalesces the watches and lease renewals of
 * many clients.
 */

import { createLogger } from "../../../lib/logger.ts";
import { stopRequested } from "../../../runtime/process/stop-signals.ts";
import { openSystemdService } from "../../../runtime/systemd/systemd-service.ts";
import { localZone, preciseWallMs } from "../../../runtime/wall-clock.ts";
import type { Command, CommandCall } from "../../flags/command.ts";
import { type ProxyEnvironment, startProxy } from "./proxy-server.ts";
import { proxyFlags, validateFlags } from "./settings.ts";

const stopGraceMs = 1_000;

/** The command tree for arguments that start with `grpc-proxy`. */
export function grpcProxyCommands(environment: ProxyEnvironment): Command {
  const start: Command = {
    use: "start",
    short: "start the grpc proxy",
    flags: proxyFlags,
    run: (call) => run(call, environment),
  };
  const proxy = { use: "grpc-proxy <subcommand>", short: "grpc-proxy related command", commands: [start] };
  return { use: "etcd", short: "", commands: [proxy] };
}

async function run({ flags, output }: CommandCall, environment: ProxyEnvironment): Promise<number> {
  const problem = validateFlags(flags);
  if (problem !== undefined) {
    output.err(`${problem}\n`);
    return 1;
  }
  const logger = createLogger({
    sink: { write: (line) => output.err(line) },
    wallMs: preciseWallMs,
    zone: localZone,
    format: "json",
    level: flags.bool("debug") ? "debug" : "info",
    caller: "grpc-proxy",
  });
  const service = openSystemdService(logger);
  try {
    const requested = stopRequested();
    const proxy = await startProxy(flags, logger, environment);
    logger.info("started gRPC proxy", { address: flags.string("listen-addr") });
    service?.serving();
    await requested;
    service?.stopping();
    await proxy.stop(stopGraceMs);
    return 0;
  } catch (error) {
    output.err(`${(error as Error).message}\n`);
    return 1;
  }
}
