/** `etclite dev`: runs a local development cluster until Ctrl+C. */
import { existsSync, statSync } from "node:fs";
import { EtcdCluster } from "../../embed/local-cluster/cluster.ts";
import type { EtcdClusterOptions } from "../../embed/local-cluster/options.ts";
import { describeFailure } from "../../lib/caught.ts";
import { silentLogger } from "../../lib/logger.ts";
import { contextPath } from "../etcdctl/context-file.ts";
import { processIo } from "../etcdctl/io.ts";
import type { CommandCall } from "../flags/command.ts";
import { untilStopped } from "../until-stopped.ts";
import { unsetCommands } from "./client-variables.ts";
import { advertise } from "./control-client.ts";
import { openControlServer } from "./control-server.ts";
import { exportCommands, unknownControl } from "./controls.ts";
import { clusterOptions, skippedSeedNotice, unknownPasswordsNotice } from "./settings.ts";
import { readCommands } from "./terminal.ts";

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
  if (args.length > 0)
    return fail(`${unknownControl(args[0])} (Ctrl+C stops the cluster; etclite run runs other commands)`);
  const stop = untilStopped(silentLogger);
  const onFatal = (error: Error) => {
    fail(`a member failed: ${error.message}`);
    stop.fatal(error);
  };
  const { signal } = stop;
  let cluster: EtcdCluster | undefined;
  let withdraw: (() => void) | undefined;
  const control = await openControlServer(() => cluster);
  const hintTimer = setTimeout(() => {
    output.err(
      "The members are still waiting for each other. Use --log-level info to see which are missing.\n",
    );
  }, startupHintDelayMs);
  try {
    let notices = "";
    const onUnknownPasswords = () => {
      notices += unknownPasswordsNotice;
    };
    const command = {
      hasFaults: true,
      prefersDefaultPorts: true,
      controlUrl: control.url,
      onUnknownPasswords,
    };
    const options = await clusterOptions(flags, output.err, command);
    cluster = await EtcdCluster.start({ ...options, onFatal, signal });
    clearTimeout(hintTimer);
    withdraw = advertise(cluster.endpoints[0]!, control.url);
    notices += skippedSeedNotice(flags, cluster.isSeeded);
    output.out(banner(cluster, options, control.url, notices));
    readCommands(cluster, output);
    return await stop.requested;
  } catch (error) {
    if (signal.aborted) return await stop.requested;
    return fail(describeFailure(error));
  } finally {
    clearTimeout(hintTimer);
    withdraw?.();
    await control.close();
    await cluster?.close();
  }
}

function banner(
  cluster: EtcdCluster,
  { dataDir, port, witness }: EtcdClusterOptions,
  controlUrl: string,
  notices: string,
): string {
  const { endpoints } = cluster;
  const members = endpoints.length === 1 ? "one member" : `${endpoints.length} members`;
  const storage =
    dataDir === undefined ? "Data is kept in memory and lost on exit" : `Data is stored in ${dataDir}`;
  const shown = Object.entries(cluster.env).filter(([name]) => /^ETCDCTL_|_ROOT_/.test(name));
  const contexts = contextPath(processIo());
  const warning =
    contexts && existsSync(contexts) && statSync(contexts).size > 0
      ? `\n          Without this, "etclite ctl" uses the current context in ${contexts}.`
      : "";
  const isDefaultPortTaken = port === undefined && !endpoints[0]!.endsWith(":2379");
  const portWarning = isDefaultPortTaken
    ? "Port 2379 is in use. Without the variables below, connect() and etcdctl reach that other server.\n\n"
    : "";
  return `etclite is running with ${members}${witness ? " and a witness" : ""}. ${storage}.
${notices}
${endpoints.map((endpoint, at) => `  m${at + 1}  ${endpoint}\n`).join("")}
${portWarning}Console:  ${endpoints[0]}/console
Clients:  ${[...unsetCommands(process.env), ...exportCommands(Object.fromEntries(shown))].join("\n          ")}${warning}
Faults:   ${controlUrl}/console
          Type "kill m1", "restore" or "help" here, or run "etclite dev kill m1" in another terminal.
Stop:     Ctrl+C
`;
}
