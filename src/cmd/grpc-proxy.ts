/** Entry point of `etclite grpc-proxy`. Supplies the proxy with this process's profiles and metrics. */

import { loadProfiles } from "../member/monitoring/debug.ts";
import { registerProcessMetrics } from "../member/monitoring/process-metrics.ts";
import { type CommandOutput, runCommand } from "./flags/command.ts";
import { grpcProxyCommands } from "./proxy/grpc/grpc-proxy.ts";

/** Runs the gRPC proxy and resolves to the exit status. */
export function runGrpcProxy(args: readonly string[], output: CommandOutput): Promise<number> {
  const environment = {
    profiles: loadProfiles,
    registerMetrics: (metrics: Parameters<typeof registerProcessMetrics>[0]) =>
      registerProcessMetrics(metrics, () => performance.now()),
  };
  return runCommand(grpcProxyCommands(environment), ["grpc-proxy", ...args], output, { helpFooter: "" });
}
