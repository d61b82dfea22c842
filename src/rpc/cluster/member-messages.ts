/** Conversions between members and the messages of the Cluster service. */
import { errors } from "../../errors/table.ts";
import { normalizeEtcdUrls, parseEtcdUrl } from "../../lib/etcd-url.ts";
import type { Member } from "../../membership/member.ts";
import type { ClusterSource } from "../rpc-server.ts";

/** Returns the header of Cluster responses. As in etcd, it has no revision. */
export function memberHeader(server: ClusterSource) {
  const { cluster } = server;
  return { clusterId: cluster.id, memberId: cluster.localId, raftTerm: BigInt(server.raftStatus().term) };
}

export function memberMessage(member: Member) {
  return {
    ID: member.id,
    name: member.name,
    peerURLs: [...member.peerUrls],
    clientURLs: [...member.clientUrls],
    isLearner: member.isLearner,
  };
}

export const memberMessages = (members: readonly Member[]) => members.map(memberMessage);

/**
 * Validates peer URLs and sorts them as etcd does.
 * @throws EtcdError `memberBadUrls`
 */
export function checkedUrls(texts: readonly string[]): string[] {
  if (texts.length === 0) throw errors.memberBadUrls();
  try {
    return normalizeEtcdUrls(texts.map(parseEtcdUrl)).map(({ href }) => href);
  } catch {
    throw errors.memberBadUrls();
  }
}
