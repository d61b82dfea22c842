/** `etclite run -- COMMAND`: starts a temporary cluster, runs the command, and stops the cluster. */

import { EtcdCluster } from "../../embed/local-cluster/cluster.ts";
import { describeFailure } from "../../lib/caught.ts";
import type { CommandCall } from "../flags/command.ts";
import { isClientVariable } from "./client-variables.ts";
import { clusterOptions, skippedSeedNotice, unknownPasswordsNotice } from "./settings.ts";
import { CommandError, SignalRelay, spawnCommand, statusOfSignal } from "./spawn-command.ts";

/**
 * Exit status when etclite fails rather than the command. `env`, `timeout` and `docker run` use the same
 * value.
 */
const internalFailureStatus = 125;

export async function runWithServer({ flags, args, output }: CommandCall): Promise<number> {
  const fail = (message: string, status: number): number => {
    output.err(`etclite run: ${message}\n`);
    return status;
  };
  if (args.length === 0)
    return fail("missing command; usage: etclite run -- COMMAND [ARGUMENT...]", internalFailureStatus);
  const signals = new SignalRelay();
  let isBroken = false;
  const onFatal = (error: Error) => {
    isBroken = true;
    fail(`the server failed: ${error.message}`, internalFailureStatus);
  };
  const onUnknownPasswords = () => output.err(unknownPasswordsNotice);
  let cluster: EtcdCluster;
  try {
    cluster = await EtcdCluster.start({
      ...(await clusterOptions(flags, output.err, { hasFaults: false, onUnknownPasswords })),
      onFatal,
    });
  } catch (error) {
    return fail(describeFailure(error), internalFailureStatus);
  }
  try {
    if (signals.early) return statusOfSignal(signals.early);
    output.err(skippedSeedNotice(flags, cluster.isSeeded));
    const inherited = Object.entries(process.env).filter(([name]) => !isClientVariable(name));
    const env = { ...Object.fromEntries(inherited), ...cluster.env };
    const status = await spawnCommand(args, env, signals);
    return isBroken && status === 0 ? internalFailureStatus : status;
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return fail(error.message, error.exitStatus);
  } finally {
    await cluster.close();
  }
}
