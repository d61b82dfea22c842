/** The headers that identify a member and its cluster, and their validation. */
import type { ClusterId, MemberId } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import {
  etcdVersion,
  isBefore,
  type MinorVersion,
  minClusterVersion,
  parseVersion,
} from "../lib/versions.ts";
import { formatId } from "../state/membership/member.ts";
import type { Exchange } from "./exchange.ts";

export const incompatibleVersion = "incompatible version";
export const clusterIdMismatch = "cluster ID mismatch";
/** The error that a member reports when it learns that it was removed. */
export const memberRemoved = "the member has been permanently removed from the cluster";

/** etcd 2.0 sent no version. */
const defaultVersion = "2.0.0";

/** Parses a version header; undefined if it is malformed. */
export const versionIn = (header: string): MinorVersion | undefined => parseVersion(header || defaultVersion);

/** The identity that this member presents to its peers. */
export interface LocalIdentity {
  readonly id: MemberId;
  readonly clusterId: ClusterId;
  readonly urls: readonly string[];
  /** @see isOwnRequest */
  readonly instanceId?: string | undefined;
}

/** The headers that identify this member in Raft requests. */
export function identityHeaders(local: LocalIdentity): Record<string, string> {
  const headers: Record<string, string> = {
    "X-Server-From": formatId(local.id),
    "X-Server-Version": etcdVersion,
    "X-Min-Cluster-Version": minClusterVersion,
    "X-Etcd-Cluster-ID": formatId(local.clusterId),
  };
  if (local.urls.length > 0) headers["X-PeerURLs"] = local.urls.join(",");
  return headers;
}

/**
 * A random value that identifies one run of a member. Its own requests come back to it if a peer's address
 * leads there. The member ID would not do, because a copy of the data directory has it too.
 */
const instanceHeader = "X-Etclite-Instance";

export const instanceHeaders = (instanceId: string | undefined): Record<string, string> =>
  instanceId === undefined ? {} : { [instanceHeader]: instanceId };

export const isOwnRequest = (exchange: Exchange, { instanceId }: LocalIdentity): boolean =>
  exchange.header(instanceHeader.toLowerCase()) === instanceId;

/** Parses a hexadecimal ID; undefined if it is malformed. */
export function parseId(text: string): bigint | undefined {
  return /^[0-9a-fA-F]{1,16}$/.test(text) ? BigInt(`0x${text}`) : undefined;
}

/**
 * Whether the request carries the ID of another cluster. etcd sends its cluster ID only in Raft and hash
 * requests, so a missing ID is accepted.
 */
export function isForOtherCluster(exchange: Exchange, local: LocalIdentity): boolean {
  const clusterId = exchange.header("x-etcd-cluster-id");
  return clusterId !== "" && clusterId !== formatId(local.clusterId);
}

/**
 * Whether the request carries this cluster's ID. A web page cannot send that header to a peer port on
 * localhost.
 */
export const namesThisCluster = (exchange: Exchange, { clusterId }: LocalIdentity): boolean =>
  exchange.header("x-etcd-cluster-id") === formatId(clusterId);

/** Responds with 412 and returns false if the caller's version or cluster ID is incompatible. */
export function checkCompatible(exchange: Exchange, local: LocalIdentity, logger: Logger): boolean {
  const serverText = exchange.header("x-server-version");
  const minText = exchange.header("x-min-cluster-version");
  const remoteName = exchange.header("x-server-from");
  const headers = { "X-Server-Version": etcdVersion, "X-Etcd-Cluster-ID": formatId(local.clusterId) };
  const fields = {
    "local-member-id": formatId(local.id),
    "local-member-cluster-id": formatId(local.clusterId),
    "local-member-server-version": etcdVersion,
    "local-member-server-minimum-cluster-version": minClusterVersion,
    "remote-peer-server-name": remoteName,
    "remote-peer-server-version": serverText,
    "remote-peer-server-minimum-cluster-version": minText,
  };

  const reason = versionMismatch(remoteName, serverText, minText);
  if (reason !== undefined) {
    logger.warn("failed version compatibility check", { ...fields, error: reason });
    exchange.sendError(412, incompatibleVersion, headers);
    return false;
  }

  const clusterId = exchange.header("x-etcd-cluster-id");
  if (clusterId !== formatId(local.clusterId)) {
    logger.warn("request cluster ID mismatch", { ...fields, "remote-peer-cluster-id": clusterId });
    exchange.sendError(412, clusterIdMismatch, headers);
    return false;
  }
  return true;
}

/** Returns etcd's message if this member or the peer is older than the other's minimum cluster version. */
function versionMismatch(remoteName: string, serverText: string, minText: string): string | undefined {
  const remote = versionIn(serverText);
  const remoteMin = versionIn(minText);
  if (remote === undefined || remoteMin === undefined) return "malformed version";

  const versions = `remote[${remoteName}]=${serverText}, local=${etcdVersion}`;
  if (isBefore(remote, versionIn(minClusterVersion)!)) return `remote version is too low: ${versions}`;
  if (isBefore(versionIn(etcdVersion)!, remoteMin)) return `local version is too low: ${versions}`;
  return undefined;
}
