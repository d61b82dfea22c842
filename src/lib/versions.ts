/** Version numbers reported to clients and peers. */

/** The etcd version reported to clients. */
export const etcdVersion = "3.7.5";
/** The cluster version when all members run this version. */
export const clusterVersion = "3.7.0";
/** The oldest cluster version that this member can join. */
export const minClusterVersion = "3.0.0";
/**
 * The oldest etcd version that can be a peer. Older versions exit on log entries that they do not recognize,
 * such as the request by which a member publishes its name.
 */
export const oldestPeer = "3.5.0";
/** The storage version: an etcd member of this version can read the data layout. */
export const storageVersion = "3.7.0";
/** The storage version during a cluster downgrade. The layout is identical. */
const previousStorageVersion = "3.6.0";
/**
 * etcd 3.5 data has no storage version. If it had one, etcd 3.6 would reject a database that a 3.5 member
 * received from a peer.
 */
const unversionedStorageCluster = "3.5.0";

/** The versions that a member reports. */
export interface MemberVersions {
  /** For example "3.7.5". */
  readonly server: string;
  /** For example "3.7.0", or "not_decided". */
  readonly cluster: string;
  /** For example "3.7.0", or "" if the data has no storage version. */
  readonly storage: string;
}

/** Returns the body of `/version`, which clients and peers read. */
export const versionPage = ({ server, cluster, storage }: MemberVersions): string =>
  JSON.stringify({ etcdserver: server, etcdcluster: cluster, storage });

/**
 * Returns the storage version for a cluster version; a downgrade lowers both. Undefined if the data has no
 * storage version.
 */
export function storageVersionIn(cluster: string | undefined): string | undefined {
  if (cluster === unversionedStorageCluster) return undefined;
  return cluster === previousStorageVersion ? previousStorageVersion : storageVersion;
}
