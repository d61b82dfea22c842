/** Which etcd this is to everybody who asks, and which release of ours. */

/** The etcd that clients see. */
export const etcdVersion = "3.7.5";
/** The version that a cluster of such members speaks. */
export const clusterVersion = "3.7.0";
/** The oldest cluster that a member of this version can be in. */
export const minClusterVersion = "3.0.0";
/** The oldest etcd that can be in one cluster with members of this version: older ones end when they find requests in the log
 * that they do not know, such as that by which a member tells its name. */
export const oldestPeer = "3.5.0";
/** The layout of the data that a member of that version could read. */
export const storageVersion = "3.7.0";
/** The one before it, which differs in nothing but the number: the data of a cluster that is being downgraded. */
const storageVersionBefore = "3.6.0";
/** The data of etcd 3.5 has no version. With one, etcd 3.6 would refuse the database that a 3.5 got from another member. */
const clusterWithout = "3.5.0";

/** What a member says of itself. */
export interface MemberVersions {
  /** As "3.7.5". */
  readonly server: string;
  /** As "3.7.0", or "not_decided". */
  readonly cluster: string;
  /** As "3.7.0", or "" where the data has no version. */
  readonly storage: string;
}

/** The page `/version`, which clients and members read. */
export const versionPage = ({ server, cluster, storage }: MemberVersions): string =>
  JSON.stringify({ etcdserver: server, etcdcluster: cluster, storage });

/** The version of the data in a cluster of this version: a downgrade takes both down. Undefined if the data has none. */
export function storageVersionIn(cluster: string | undefined): string | undefined {
  if (cluster === clusterWithout) return undefined;
  return cluster === storageVersionBefore ? storageVersionBefore : storageVersion;
}
