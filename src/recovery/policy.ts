/** Derives the recovery policy from a member's settings. DECISIONS.md shows the results. */
import { bootstrapsForCluster, listsOneMember } from "../config/bootstrap.ts";
import type { Config } from "../config/config.ts";
import type { Policy } from "./facts.ts";

export function policyOf(config: Config): Policy {
  return {
    onEmpty: onEmptyOf(config),
    onStale: config.recovery === "off" ? "keep" : "wait",
    mayRepair: mayRepair(config),
    mayLose: mayLose(config),
    mayRejoin: config.sharedLog !== "" || (config.initialClusterState === "auto" && mayFetchData(config)),
    isListedAlone: listsOneMember(config),
    asksPeers: config.initialClusterState === "auto" && config.sharedLog === "",
    mayWait: true,
    ownsProcess: config.library === undefined,
  };
}

/** Whether the member may give up its data for the backup's or its peers', without an operator. */
function mayFetchData({ recovery, initialClusterState }: Config): boolean {
  return recovery === "automatic" || (recovery === "default" && initialClusterState === "auto");
}

function onEmptyOf(config: Config): Policy["onEmpty"] {
  const usesBackup = config.backupTo !== "" && config.recovery !== "off" && bootstrapsForCluster(config);
  if (!usesBackup) return "ignore";

  return mayFetchData(config) ? "restore" : "wait";
}

function mayRepair({ recovery, sharedLog, storageBackend }: Config): boolean {
  const hasWal = sharedLog === "" && storageBackend !== "memory";
  return hasWal && (recovery === "default" || recovery === "automatic");
}

/** Every step that loses writes follows a repair that has failed, so a member without a WAL has none. */
function mayLose(config: Config): boolean {
  return config.recovery === "automatic" && mayRepair(config) && bootstrapsForCluster(config);
}
