/** Derives the recovery policy from a member's settings. */
import { backupOnEmptyOf, listsOneMember } from "../config/bootstrap.ts";
import type { Config } from "../config/config.ts";
import type { Policy } from "./facts.ts";

export function policyOf(config: Config): Policy {
  return {
    onEmpty: backupOnEmptyOf(config),
    // Several members with `new` ignore a backup by default when they are empty, but not when they are stale.
    onStale: config.backupOnEmpty === "ignore" ? "keep" : "wait",
    onUnusable: onUnusableOf(config),
    asksPeers: config.initialClusterState === "auto" && config.sharedLog === "",
    mayWait: true,
  };
}

function onUnusableOf(config: Config): Policy["onUnusable"] {
  if (config.sharedLog !== "") return "rejoin";
  if (!config.replaceCorruptData) return "none";

  const restoresExplicitly = config.backupOnEmpty === "restore" && backupOnEmptyOf(config) === "restore";
  if (restoresExplicitly && listsOneMember(config)) return "heal";

  return config.initialClusterState === "auto" ? "rejoin" : "none";
}
