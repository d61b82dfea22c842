/**
 * Translates v2 API requests. Up to etcd 3.5, members publish their attributes and the leader publishes the
 * cluster version as v2 keys. As in etcd 3.6, these writes are applied as ClusterMemberAttrSet and
 * ClusterVersionSet. All other v2 requests have no effect.
 */
import { decodeRaftRequest, encodeRaftRequest } from "../../codec/raft-internal.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import type { V2Request } from "../../codec/v2-request.ts";
import { noBytes } from "../../lib/bytes.ts";
import { memberFromJson } from "../membership/member.ts";
import { memberOfAttributes, versionKey } from "../membership/v2-store.ts";
import { clusterMemberAttrSet } from "./cluster/member-attr-set.ts";
import { clusterVersionSet } from "./cluster/version-set.ts";
import { proposalOf } from "./message-kind.ts";
import type { ProposedRequest } from "./request-kind.ts";

/** Returns the equivalent v3 request, or undefined if the v2 request has no effect. */
export function fromV2({ method, path, value }: V2Request): ProposedRequest | undefined {
  if (method !== "PUT") return undefined;
  if (path === versionKey) return proposalOf(clusterVersionSet, { ver: value });
  const memberID = memberOfAttributes(path);
  if (memberID === undefined) return undefined;
  const { name, clientUrls } = memberFromJson(memberID, value);
  const memberAttributes = { name, clientUrls: [...clientUrls] };
  return proposalOf(clusterMemberAttrSet, { memberID, memberAttributes });
}

/**
 * Rewrites a v2 entry for etcd versions without the v2 API, which exit when they find such a request in their
 * log.
 */
export function withoutV2(entry: Entry): Entry {
  if (entry.type !== EntryType.normal || entry.data.length === 0) return entry;
  const { body } = decodeRaftRequest(entry.data);
  if (body.kind !== "v2") return entry;
  const request = fromV2(body.v2);
  // An empty entry is a no-op, like the first entry of a new leader.
  const data = request
    ? encodeRaftRequest({ id: 0n, username: "", authRevision: 0 }, request.kind.field, request.bytes)
    : noBytes;
  return { ...entry, data };
}
