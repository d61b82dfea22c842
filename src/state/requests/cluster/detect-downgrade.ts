import { BootstrapError } from "../../../lib/bootstrap-error.ts";
import { etcdVersion, formatMinor, isBefore, parseVersion } from "../../../lib/versions.ts";

/**
 * Checks that this server is not older than the cluster version, because it might misinterpret entries from
 * newer members. Such a server can join only after a cluster downgrade.
 * @throws BootstrapError if the server is too old.
 */
export function detectDowngrade(clusterVersion: string | undefined): void {
  const cluster = clusterVersion === undefined ? undefined : parseVersion(clusterVersion);
  const server = parseVersion(etcdVersion)!;
  if (cluster === undefined || !isBefore(server, cluster)) return;
  throw new BootstrapError(
    "invalid downgrade; server version is lower than determined cluster version " +
      `(current-server-version: ${formatMinor(server)}.0, determined-cluster-version: ${formatMinor(cluster)}): ` +
      `run \`etcdctl downgrade enable ${formatMinor(server)}\` on the newer etcd first`,
  );
}
