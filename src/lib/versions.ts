/** Version numbers reported to clients and peers, and their comparison. */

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
 * The cluster version whose data has no storage version. If etcd 3.5 data had one, etcd 3.6 would reject a
 * database that a 3.5 member received from a peer.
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

/** The major and minor version, which is all that members compare. */
export interface MinorVersion {
  readonly major: number;
  readonly minor: number;
}

/** Parses a full version such as "3.7.4" or "3.8.0-alpha". Returns undefined if it is invalid. */
export function parseVersion(text: string): MinorVersion | undefined {
  const match = /^(\d{1,9})\.(\d{1,9})\.\d{1,9}(?:-[0-9A-Za-z.-]+)?(?:\+[0-9A-Za-z.-]+)?$/.exec(text);
  return match ? { major: Number(match[1]), minor: Number(match[2]) } : undefined;
}

export const isBefore = (a: MinorVersion, b: MinorVersion): boolean =>
  a.major < b.major || (a.major === b.major && a.minor < b.minor);

export const isSame = (a: MinorVersion, b: MinorVersion): boolean =>
  a.major === b.major && a.minor === b.minor;

/** Formats a version as in "3.7". */
export const formatMinor = ({ major, minor }: MinorVersion): string => `${major}.${minor}`;
