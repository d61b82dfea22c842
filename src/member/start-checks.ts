/**
 * The checks of a start that need no file, port or name lookup, and that the loader leaves to the user of a
 * setting. Every start and `check-config` call them. A new check of that kind belongs here.
 */
import { parseInitialCluster } from "../config/bootstrap.ts";
import { type Config, ConfigError, options } from "../config/config.ts";
import type { Environment } from "../config/environment.ts";
import type { Logger } from "../lib/logger.ts";
import { checkAuthToken } from "./trust/authentication.ts";
import { checkTls } from "./trust/tls.ts";

/** @throws ConfigError, or an Error with etcd's message, if no member can start with these settings. */
export async function checkStart(config: Config, env: Environment, logger: Logger): Promise<void> {
  checkListeners(config);
  checkTls(config);
  await checkAuthToken(config, env, logger);

  // Otherwise only a member without data reads it.
  if (config.initialClusterState === "auto") parseInitialCluster(config.initialCluster);

  if (config.backupTo !== "") {
    const { checkLocation } = await import("../backup/open-target.ts");
    checkLocation(config.backupTo);
  }
}

/** One list may have an address twice, because a port serves both `http` and `https`. */
function checkListeners(config: Config): void {
  if (config.socketReusePort) return;

  const clientFields = ["listenClientUrls", "listenClientHttpUrls", "listenMetricsUrls"] as const;
  // An application's store may have no peer port.
  const fields = config.library ? clientFields : (["listenPeerUrls", ...clientFields] as const);
  const owners = new Map<string, (typeof fields)[number]>();

  for (const field of fields) {
    for (const { scheme, hostname, port, href } of config[field]) {
      if (!scheme.startsWith("http") || port === 0) continue;

      const address = `${hostname} ${port}`;
      const owner = owners.get(address) ?? field;
      owners.set(address, owner);
      if (owner === field) continue;

      const flags = `--${options[owner].flag} and --${options[field].flag}`;
      throw new ConfigError(`cannot bind both ${flags} on the same url ${href}`, { settings: [field] });
    }
  }
}
