/** Encodes the peer messages of `--initial-cluster-state auto`. See proto/etclitepb/join.proto. */

import type { Member as MemberMessage } from "../codec/gen/etcdserverpb/rpc_pb.ts";
import { fromBinary, toBinary } from "../codec/messages.ts";
import type { ClusterId, MemberId, RaftIndex, Term } from "../lib/ids.ts";
import type {
  BaseRefusal,
  BaseRequest,
  BootstrapStatus,
  JoinRequest,
  JoinResponse,
  RemainingLog,
} from "../replication/raft/auto/protocol.ts";
import type { Member } from "../state/membership/member.ts";

/**
 * GET returns a member's bootstrap status. The caller's member ID is appended to the path, in hexadecimal.
 */
export const statusPath = "/etclite/standing/";
/** POST adds the caller to the cluster. A follower forwards the request to the leader. */
export const joinPath = "/etclite/join";
/** Like `joinPath`, but the request is never forwarded. */
export const joinHerePath = "/etclite/join/here";
/** POST requests a base, from any member. See recovery/rebuild/DESIGN.md. */
export const basePath = "/etclite/base";
/** POST delivers a base, with the body of a snapshot. The nonce of the request is appended to the path. */
export const baseUploadPath = "/etclite/base/";
/**
 * The media type of all these messages. A web page cannot send it to another origin without a CORS preflight.
 */
export const protobufType = "application/protobuf";

export function encodeStatus(status: BootstrapStatus): Uint8Array {
  const decision = (status.decision ?? []).map((member) => ({ ...member, peerUrls: [...member.peerUrls] }));
  const { name, initialCluster, tokenDigest } = status;
  if (status.kind === "unjoined") {
    const { nonce, hasData } = status;
    const claim = status.claim && { claim: { ...status.claim, lastIndex: BigInt(status.claim.lastIndex) } };
    const log = status.log && { log: toLogMessage(status.log) };
    const unjoined = { name, initialCluster, nonce, hasData, ...claim, ...log };
    return toBinary("BootstrapStatus", { decision, tokenDigest, unjoined });
  }

  const { clusterId, memberId, leaderId, hasLeader, last, caller } = status;
  const joined = {
    name,
    initialCluster,
    clusterId,
    memberId,
    leaderId,
    hasLeader,
    awaitsVoters: status.awaitsVoters ?? false,
    members: status.members.map(toMessage),
    ...caller,
    matchIndex: BigInt(caller.matchIndex),
    lastTerm: BigInt(last.term),
    lastIndex: BigInt(last.index),
    bumpIndex: BigInt(status.lastBump?.index ?? 0),
    bumpRevision: BigInt(status.lastBump?.revision ?? 0),
  };
  return toBinary("BootstrapStatus", { decision, tokenDigest, joined });
}

/** @throws Error if the bytes are not a status. */
export function decodeStatus(bytes: Uint8Array): BootstrapStatus {
  const { unjoined, joined, tokenDigest, ...message } = fromBinary("BootstrapStatus", bytes);
  // Treated as another cluster's member, it would be ignored, and this member could bootstrap beside it.
  if (tokenDigest === "") throw new Error("the peer's status has no digest of its cluster token");

  const initial = message.decision.map(({ name, nonce, peerUrls }) => ({ name, nonce, peerUrls }));
  const header = { tokenDigest, decision: initial.length === 0 ? undefined : initial };

  if (joined) {
    const { name, initialCluster, hasLeader, isRemoved, isConnected } = joined;
    const members = joined.members.map(fromMessage);
    return {
      kind: "joined",
      ...header,
      name,
      initialCluster,
      clusterId: joined.clusterId as ClusterId,
      memberId: joined.memberId as MemberId,
      members,
      hasLeader,
      ...(joined.awaitsVoters && { awaitsVoters: true }),
      leaderId: joined.leaderId as MemberId,
      last: { term: Number(joined.lastTerm) as Term, index: Number(joined.lastIndex) as RaftIndex },
      ...(joined.bumpIndex > 0n && {
        lastBump: { index: Number(joined.bumpIndex), revision: Number(joined.bumpRevision) },
      }),
      caller: { isRemoved, isConnected, matchIndex: Number(joined.matchIndex) as RaftIndex },
    };
  }

  if (!unjoined) throw new Error("the bootstrap status is neither joined nor unjoined");
  const { name, initialCluster, nonce, hasData } = unjoined;
  const claim = unjoined.claim && {
    clusterId: unjoined.claim.clusterId as ClusterId,
    memberId: unjoined.claim.memberId as MemberId,
    priority: unjoined.claim.priority,
    lastIndex: Number(unjoined.claim.lastIndex) as RaftIndex,
  };
  const log = unjoined.log && {
    clusterId: unjoined.log.clusterId as ClusterId,
    end: { term: Number(unjoined.log.lastTerm) as Term, index: Number(unjoined.log.lastIndex) as RaftIndex },
  };
  return { kind: "unjoined", ...header, name, initialCluster, nonce, hasData, claim, ...(log && { log }) };
}

const toLogMessage = ({ clusterId, end }: RemainingLog) => ({
  clusterId,
  lastTerm: BigInt(end.term),
  lastIndex: BigInt(end.index),
});

export const encodeBaseRequest = (request: BaseRequest): Uint8Array =>
  toBinary("BaseRequest", { ...request, indexMin: BigInt(request.indexMin) });

/** @throws Error if the bytes are not a request for a base. */
export function decodeBaseRequest(bytes: Uint8Array): BaseRequest {
  const { clusterId, memberId, indexMin, nonce } = fromBinary("BaseRequest", bytes);
  if (!/^[\da-f]{1,64}$/.test(nonce)) throw new Error("expected a nonce of 1 to 64 hexadecimal digits");
  return {
    clusterId: clusterId as ClusterId,
    memberId: memberId as MemberId,
    indexMin: Number(indexMin),
    nonce,
  };
}

export const encodeBaseResponse = (refusal: BaseRefusal | undefined): Uint8Array =>
  toBinary("BaseResponse", { refusal: refusal?.reason ?? "", isUnfit: refusal?.isUnfit ?? false });

/** Returns the refusal, if there is one. @throws Error if the bytes are not such a response. */
export function decodeBaseResponse(bytes: Uint8Array): BaseRefusal | undefined {
  const { refusal: reason, isUnfit } = fromBinary("BaseResponse", bytes);
  return reason === "" ? undefined : { reason, isUnfit };
}

export const encodeJoinRequest = (request: JoinRequest): Uint8Array =>
  toBinary("JoinRequest", { ...request, peerUrls: [...request.peerUrls] });

/** @throws Error if the bytes are not a join request, or it lacks a name or peer URLs. */
export function decodeJoinRequest(bytes: Uint8Array): JoinRequest {
  const { name, peerUrls, clusterId, tokenDigest } = fromBinary("JoinRequest", bytes);
  if (name === "" || peerUrls.length === 0) throw new Error("expected a member's name and its peer URLs");
  return { name, peerUrls, clusterId: clusterId as ClusterId, tokenDigest };
}

export function encodeJoinResponse(response: JoinResponse): Uint8Array {
  if (response.kind === "rejected") return toBinary("JoinResponse", { rejection: response.reason });

  const { id, clusterId, members } = response;
  return toBinary("JoinResponse", { memberId: id, clusterId, members: members.map(toMessage) });
}

/** @throws Error if the bytes are not a join response. */
export function decodeJoinResponse(bytes: Uint8Array): JoinResponse {
  const { rejection, memberId, clusterId, members } = fromBinary("JoinResponse", bytes);
  if (rejection !== "") return { kind: "rejected", reason: rejection };
  return {
    kind: "added",
    id: memberId as MemberId,
    clusterId: clusterId as ClusterId,
    members: members.map(fromMessage),
  };
}

const toMessage = ({ id, name, peerUrls, clientUrls, isLearner }: Member) => ({
  ID: id,
  name,
  peerURLs: [...peerUrls],
  clientURLs: [...clientUrls],
  isLearner,
});

const fromMessage = ({ ID, name, peerURLs, clientURLs, isLearner }: MemberMessage): Member => ({
  id: ID as MemberId,
  name,
  peerUrls: peerURLs,
  clientUrls: clientURLs,
  isLearner,
});
