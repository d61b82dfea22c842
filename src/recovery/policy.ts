/** Derives the recovery policy from a member's settings. docs/reference/recovery.md shows the results. */
import { bootstrapsForCluster, listsOneMember } from "../config/bootstrap.ts";
import type { Config } from "../config/config.ts";
import type { Policy } from "./facts.ts";

export function policyOf(config: Config): Policy {
  return {
    onEmpty: onEmptyOf(config),
    onStale: config.recovery === "off" ? "keep" : "wait",
    onUnusable: onUnusableOf(config),
    mayHeal: mayHeal(config),
    asksPeers: config.initialClusterState === "auto" && config.sharedLog === "",
    mayWait: true,
  };
}

/** Whether the member may fetch a copy of its data from the backup or its peers, without an operator. */
function mayFetchData({ recovery, initialClusterState }: Config): boolean {
  return recovery === "automatic" || (recovery === "default" && initialClusterState === "auto");
}

function onEmptyOf(config: Config): Policy["onEmpty"] {
  const usesBackup = config.backupTo !== "" && config.recovery !== "off" && bootstrapsForCluster(config);
  if (!usesBackup) return "ignore";

  return mayFetchData(config) ? "restore" : "wait";
}

/** A single member that heals itself may lose its last writes, so that is never the default. */
const mayHeal = (config: Config): boolean => config.recovery === "automatic" && bootstrapsForCluster(config);

function onUnusableOf(config: Config): Policy["onUnusable"] {
  if (config.sharedLog !== "") return "rejoin";

  if (mayHeal(config) && listsOneMember(config)) return "heal";

  return config.initialClusterState === "auto" && mayFetchData(config) ? "rejoin" : "none";
}
