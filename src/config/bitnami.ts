/**
 * Recognizes an environment that was written for Bitnami's image of etcd. That image's entry point enables
 * authentication and changes some defaults; etcd itself does neither. Other wrappers of etcd use the same
 * variables, so they never prevent a start.
 */
import { isLoopback } from "../lib/loopback.ts";
import type { Config } from "./config.ts";

const passwordVariables = ["ETCD_ROOT_PASSWORD", "ETCD_ROOT_PASSWORD_FILE"];
/** Bitnami's image does not start without one of these. */
export const bitnamiVariables: readonly string[] = [...passwordVariables, "ALLOW_NONE_AUTHENTICATION"];

const volumeDir = "/bitnami/etcd";
const configFile = "/opt/bitnami/etcd/conf/etcd.yaml";

/** Something that Bitnami's image would have done, and this member does not. */
export interface Mismatch {
  readonly subject: string;
  readonly text: string;
  readonly remedy: string;
}

/**
 * Returns the mismatch that lasts for as long as authentication is disabled, if there is one.
 * @param isDeliberate Whether root has disabled it. Otherwise, other hosts cannot reach the keys.
 */
export function passwordMismatch(config: Config, isDeliberate: boolean): Mismatch | undefined {
  const variable = config.bitnamiVariables.find((name) => passwordVariables.includes(name));
  if (variable === undefined || config.enableAuthorization) return undefined;

  const result = isDeliberate
    ? "anyone who can reach the client port has full access"
    : "other hosts cannot use the keys without a client certificate";
  return {
    subject: "authentication",
    text: `${variable} is set, but authentication is disabled, so ${result}`,
    remedy:
      "set ETCD_ENABLE_AUTHORIZATION=true and ETCD_ROOT_PASSWORD_FILE, or run `etcdctl user add root` and `etcdctl auth enable`; " +
      `to serve everyone without a password, unset ${variable}`,
  };
}

/** Returns the defaults of Bitnami's image that this environment relies on. `exists` tests a path. */
export function defaultMismatches(config: Config, exists: (path: string) => boolean): Mismatch[] {
  if (config.bitnamiVariables.length === 0) return [];

  const isSet = (flag: string) => config.explicit.includes(flag);
  const mismatches: Mismatch[] = [];

  // A password alone may belong to a wrapper whose clients are on the same host.
  const isAdvertised = config.advertiseClientUrls.some(({ hostname }) => !isLoopback(hostname));
  const expectsRemoteClients = isAdvertised || config.bitnamiVariables.includes("ALLOW_NONE_AUTHENTICATION");
  if (expectsRemoteClients && !isSet("listen-client-urls")) {
    mismatches.push({
      subject: "listen-client-urls",
      text: "listens for clients only on localhost, where no other container can reach it; Bitnami's image listens on all addresses",
      remedy: "set ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379, together with ETCD_ADVERTISE_CLIENT_URLS",
    });
  }

  if (!isSet("data-dir") && config.storageBackend !== "memory" && exists(volumeDir)) {
    mismatches.push({
      subject: "data-dir",
      text: `keeps its data in ${config.dataDir}, and not on the volume at ${volumeDir} as Bitnami's image does`,
      remedy: `set ETCD_DATA_DIR=${volumeDir}/data, where any data from Bitnami's image is; keys written here do not move with it`,
    });
  }

  if (config.configFile === undefined && exists(configFile)) {
    mismatches.push({
      subject: "config-file",
      text: `does not read ${configFile}, which Bitnami's image reads`,
      remedy: `set ETCD_CONFIG_FILE=${configFile}`,
    });
  }
  return mismatches;
}
