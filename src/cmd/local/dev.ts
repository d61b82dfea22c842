/** `etclite dev`: runs a local development cluster until Ctrl+C. */
import { resolve } from "node:path";
import { type LocalCluster, startLocalCluster } from "../../embed/local-cluster.ts";
import type { CommandCall } from "../../lib/command-line/command.ts";
import { silentLogger } from "../../lib/logger.ts";
import { untilStopped } from "../until-stopped.ts";
import { describeError, localSettings } from "./settings.ts";

/**
 * Delay before a hint about slow startup is printed. Persistent members can wait indefinitely if most of
 * their data directories were removed.
 */
const startupHintDelayMs = 10_000;

export async function runDev({ flags, args, output }: CommandCall): Promise<number> {
  const fail = (message: string): number => {
    output.err(`etclite dev: ${message}\n`);
    return 1;
  };
  if (args.length > 0) return fail(`unexpected argument: ${args[0]} (use etclite run to run a command)`);
  const stop = untilStopped(silentLogger);
  const onFatal = (error: Error) => {
    fail(`a member failed: ${error.message}`);
    stop.fatal(error);
  };
  const { signal } = stop;
  const dataDir = flags.isGiven("data-dir") ? resolve(flags.string("data-dir")) : undefined;
  let cluster: LocalCluster;
  const hintTimer = setTimeout(() => {
    output.err(
      "The members are still waiting for each other. Use --log-level info to see which are missing.\n",
    );
  }, startupHintDelayMs);
  try {
    const settings = localSettings(flags, output.err);
    cluster = await startLocalCluster({ ...settings, prefersDefaultPorts: true, dataDir, onFatal, signal });
  } catch (error) {
    if (signal.aborted) return stop.requested;
    return fail(describeError(error));
  } finally {
    clearTimeout(hintTimer);
  }
  output.out(banner(cluster, dataDir));
  const status = await stop.requested;
  await cluster.close();
  return status;
}

function banner({ endpoints }: LocalCluster, dataDir: string | undefined): string {
  const members = endpoints.length === 1 ? "one member" : `${endpoints.length} members`;
  const storage =
    dataDir === undefined ? "Data is kept in memory and lost on exit" : `Data is stored in ${dataDir}`;
  return `etclite is running with ${members}. ${storage}.

${endpoints.map((endpoint, at) => `  m${at + 1}  ${endpoint}\n`).join("")}
Console:  ${endpoints[0]}/console
Clients:  export ETCDCTL_ENDPOINTS=${endpoints.join(",")}
Stop:     Ctrl+C
`;
}
