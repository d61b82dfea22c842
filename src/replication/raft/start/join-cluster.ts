/** A joining member fetches the cluster's member list and finds itself in it by its peer URLs. */

import { errors } from "../../../codec/errors/table.ts";
import { BootstrapError } from "../../../lib/bootstrap-error.ts";
import { type EtcdUrl, parseEtcdUrl } from "../../../lib/etcd-url.ts";
import { urlsEqual } from "../../../lib/host-names.ts";
import type { ClusterId, MemberId } from "../../../lib/ids.ts";
import type { Logger } from "../../../lib/logger.ts";
import {
  clusterVersion,
  isBefore,
  type MemberVersions,
  minClusterVersion,
  oldestPeer,
  parseVersion,
} from "../../../lib/versions.ts";
import { compareIds, formatId, type Member } from "../../../state/membership/member.ts";

/** The requests that a starting member makes before it has joined. They reject if its start is canceled. */
export interface ClusterFinder {
  /**
   * Fetches the cluster from the first of `peerUrls` that responds. Rejects with etcd's message if none does.
   */
  cluster(
    peerUrls: readonly string[],
    timeoutMs: number,
  ): Promise<{ readonly id: ClusterId; readonly members: readonly Member[] }>;
  /** Rejects if the member is unreachable. */
  versions(member: Member, timeoutMs: number): Promise<MemberVersions>;
  /**
   * Undefined if both lists of peer URLs resolve to the same addresses, otherwise the reason. Waits for names
   * that are not in DNS yet.
   */
  difference(a: readonly string[], b: readonly string[]): Promise<string | undefined>;
}

export interface JoinOptions {
  readonly finder: ClusterFinder;
  readonly logger: Logger;
  readonly name: string;
  /** `--initial-cluster`. */
  readonly urlsByName: ReadonlyMap<string, readonly string[]>;
  readonly maxLearners: number;
  readonly timeoutMs: number;
  /** Cancels the start. */
  readonly signal?: AbortSignal | undefined;
}

export interface JoinedCluster {
  readonly id: ClusterId;
  readonly localId: MemberId;
  /** As reported by the cluster, with names and client URLs. */
  readonly members: readonly Member[];
}

/** Timeout per member, as in etcd. */
const fetchTimeoutMs = 10_000;

/** @throws BootstrapError with etcd's message, or the signal's reason. */
export async function joinCluster(options: JoinOptions): Promise<JoinedCluster> {
  const { name, maxLearners } = options;
  const { id, members, names } = await findCluster(options);
  const localId = [...names].find(([, known]) => known === name)?.[0];
  if (localId === undefined) {
    throw new BootstrapError(`couldn't find local name "${name}" in the initial cluster configuration`);
  }
  await checkVersions(options, members, localId);
  if (members.filter(({ isLearner }) => isLearner).length > maxLearners) {
    throw new BootstrapError(errors.tooManyLearners.text.replace("etcdserver", "membership"));
  }
  return { id, localId, members };
}

/**
 * Fetches the cluster from the first member whose member list matches `--initial-cluster`. A lagging or
 * removed member returns an outdated list, and may be unable to catch up until this member has joined and can
 * vote.
 */
async function findCluster(options: JoinOptions) {
  const { finder, name, urlsByName, signal } = options;
  let mismatch: unknown;
  for (const url of otherUrls(urlsByName, name)) {
    const found = await responseOf(finder.cluster([url], fetchTimeoutMs), signal);
    if (!found) continue;
    const members = [...found.members].sort((a, b) => compareIds(a.id, b.id));
    try {
      return { id: found.id, members, names: await matchByUrls(options, found.id, members) };
    } catch (error) {
      signal?.throwIfAborted();
      mismatch ??= error;
    }
  }
  const reason = "could not retrieve cluster information from the given URLs";
  throw mismatch ?? new BootstrapError(`cannot fetch cluster info from peer urls: ${reason}`);
}

/**
 * Whether a member of a new cluster has already run in it. If so, it has lost its data and must not bootstrap
 * again.
 * @throws the signal's reason.
 */
export async function wasBootstrapped(
  { finder, name, urlsByName, signal }: JoinOptions,
  localId: MemberId,
  timeoutMs: number,
): Promise<boolean> {
  const others = otherUrls(urlsByName, name);
  if (others.length === 0) return false;

  const found = await responseOf(finder.cluster(others, timeoutMs), signal);
  const members = found?.members ?? [];
  return members.some(({ id, clientUrls }) => id === localId && clientUrls.length > 0);
}

/** Undefined if the peers do not respond. A canceled request shows nothing about them, and rejects. */
function responseOf<T>(request: Promise<T>, signal: AbortSignal | undefined): Promise<T | undefined> {
  return request.catch(() => {
    signal?.throwIfAborted();
    return undefined;
  });
}

export function otherUrls(urlsByName: ReadonlyMap<string, readonly string[]>, name: string): string[] {
  return [...urlsByName]
    .filter(([other]) => other !== name)
    .flatMap(([, urls]) => urls)
    .sort();
}

/** Maps the cluster's member IDs to the names in `--initial-cluster`. */
async function matchByUrls(
  { finder, urlsByName }: JoinOptions,
  clusterId: ClusterId,
  members: readonly Member[],
): Promise<Map<MemberId, string>> {
  const fail = (reason: string): never => {
    const known = members.map((member) => describe(member)).join(" ");
    throw new BootstrapError(
      `error validating peerURLs {ClusterID:${formatId(clusterId)} Members:[${known}] RemovedMemberIDs:[]}: ${reason}`,
    );
  };
  if (members.length !== urlsByName.size) fail("member count is unequal");
  const names = new Map<MemberId, string>();
  const unmatched = new Map(urlsByName);
  const take = (member: Member, name: string): void => {
    names.set(member.id, name);
    unmatched.delete(name);
  };
  // Match identical URLs first, to avoid resolving the host name of a member that is gone and may no longer
  // be in DNS.
  for (const member of members) {
    const urls = parsed(member.peerUrls);
    const found = [...unmatched].find(([, others]) => urlsEqual(urls, parsed(others)));
    if (found) take(member, found[0]);
  }
  for (const member of members.filter(({ id }) => !names.has(id))) {
    let reason: string | undefined;
    for (const [name, urls] of unmatched) {
      reason = await finder.difference(member.peerUrls, urls);
      if (reason === undefined) {
        take(member, name);
        break;
      }
    }
    if (!names.has(member.id)) {
      const known = `${formatId(member.id)}, [${member.peerUrls.join(" ")}]`;
      fail(`PeerURLs: no match found for existing member (${known}), last resolver error (${reason})`);
    }
  }
  return names;
}

const parsed = (urls: readonly string[]): EtcdUrl[] => urls.map(parseEtcdUrl);

/** Formats a member as Go's `%+v` does. */
function describe({ id, peerUrls, isLearner, name, clientUrls }: Member): string {
  const raft = `RaftAttributes:{PeerURLs:[${peerUrls.join(" ")}] IsLearner:${isLearner}}`;
  return `&{ID:${formatId(id)} ${raft} Attributes:{Name:${name} ClientURLs:[${clientUrls.join(" ")}]}}`;
}

/** At least one peer must report a compatible cluster version, and none may report an incompatible one. */
async function checkVersions(
  { finder, logger, timeoutMs, signal }: JoinOptions,
  members: readonly Member[],
  localId: MemberId,
): Promise<void> {
  const others = members.filter(({ id }) => id !== localId);
  const responses = await Promise.all(
    others.map((member) => responseOf(finder.versions(member, timeoutMs), signal)),
  );
  let compatible = false;
  for (const [at, response] of responses.entries()) {
    if (response === undefined || !/^\d+\.\d+\.\d+$/.test(response.cluster)) continue;
    if (isOlder(response.server, oldestPeer)) {
      const id = formatId(others[at]!.id);
      throw new BootstrapError(
        `incompatible with current running cluster: member ${id} runs etcd ${response.server}, which exits when a newer ` +
          `member joins; upgrade all members to etcd ${oldestPeer} or later first`,
      );
    }
    const low = isOlder(response.cluster, minClusterVersion);
    if (low || isOlder(clusterVersion, response.cluster)) {
      logger.warn(`cluster version of remote member is not compatible; too ${low ? "low" : "high"}`, {
        "remote-member-id": formatId(others[at]!.id),
        "remote-member-cluster-version": response.cluster,
      });
      throw new BootstrapError("incompatible with current running cluster");
    }
    compatible = true;
  }
  if (!compatible) throw new BootstrapError("incompatible with current running cluster");
}

const isOlder = (a: string, b: string): boolean => {
  const left = parseVersion(a);
  const right = parseVersion(b);
  return left !== undefined && right !== undefined && isBefore(left, right);
};
