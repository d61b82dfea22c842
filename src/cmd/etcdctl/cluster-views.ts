/** Compares the views of the cluster that several endpoints give to `status`. */
import type { ClusterStateResponse, MemberState } from "../../codec/gen/plain.ts";

type View = ClusterStateResponse;
type Problems = MemberState["problems"];

/**
 * Groups `views` by cluster. The view of the member that has reached the most peers defines a cluster, and
 * comes first in its group. The groups are in the same order.
 */
export function groupByCluster(views: readonly View[]): View[][] {
  const clusters: View[][] = [];
  for (const view of views.toSorted((a, b) => reachOf(b) - reachOf(a))) {
    const cluster = clusters.find(
      (group) => isFromMemberOf(group[0]!, view) && !group.some((other) => showOtherServers(other, view)),
    );
    if (cluster === undefined) clusters.push([view]);
    else cluster.push(view);
  }
  return clusters;
}

/** The number of members that have responded to the author of `view`. */
const reachOf = (view: View): number => view.members.filter(({ status }) => status).length;

const memberIn = (view: View, id: bigint): MemberState | undefined =>
  view.members.find(({ member }) => member!.ID === id);

/** Whether one of the members in `cluster` has the IDs of the author of `view`. */
function isFromMemberOf(cluster: View, view: View): boolean {
  const { cluster_id, member_id } = view.header!;
  return cluster_id === cluster.header!.cluster_id && memberIn(cluster, member_id) !== undefined;
}

/**
 * Whether two views show different servers under one member ID. The IDs derive from the peer URLs and the
 * cluster token, so clusters that were started with the same flags share all of them.
 */
function showOtherServers(a: View, b: View): boolean {
  const hasSameAuthor = a.header!.member_id === b.header!.member_id;
  if (hasSameAuthor && authorOf(a) !== authorOf(b)) return true;

  return a.members.some(({ member, instance_id }) => {
    const otherId = memberIn(b, member!.ID)?.instance_id ?? 0n;
    return instance_id !== 0n && otherId !== 0n && instance_id !== otherId;
  });
}

/** What a member says of itself at each of its URLs. Without an instance ID, the rest may still differ. */
function authorOf(view: View): string {
  const own = memberIn(view, view.header!.member_id);
  return JSON.stringify([String(own?.instance_id), own?.member?.name, own?.member?.clientURLs]);
}

/** Returns each problem in several `reports` of one member once. */
export function mergeProblems(reports: readonly MemberState[]): Problems {
  // Each peer that gets no response has its own words for that one problem.
  const firstSilent = reports.find(({ status }) => !status);
  const distinct = reports.filter((report) => report.status || report === firstSilent);

  const merged: Problems[number][] = [];
  for (const { problems } of distinct) {
    const known = new Set(merged.map(identityOf));
    merged.push(...problems.filter((problem) => !known.has(identityOf(problem))));
  }
  return merged;
}

/** The reports are not simultaneous, so the sizes and times in one problem may differ. */
const identityOf = ({ kind, text }: Problems[number]): string => `${kind} ${text.replaceAll(/\b\d\S*/g, "")}`;
