/**
 * Validates the entries that peers forward. The log is the only copy of the data and every new member replays
 * it, so an entry whose apply throws would stop all members, and keep them from starting again.
 */

import { decodeConfChange } from "../../codec/conf-change-wire.ts";
import { decodeRaftRequest } from "../../codec/raft-internal.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import { noMember } from "../../lib/ids.ts";
import { decodeUtf8 } from "../../lib/utf8.ts";
import { parseVersion } from "../../lib/versions.ts";
import { ConfChangeType, everyMember } from "../../state/membership/cluster.ts";
import { memberFromJson } from "../../state/membership/member.ts";
import { checkPutRequest, checkRange } from "../../state/mvcc/check/check-request.ts";
import { checkTxn } from "../../state/mvcc/check/check-txn.ts";
import { kindOf } from "../../state/requests/all-kinds.ts";
import { detectDowngrade } from "../../state/requests/cluster/detect-downgrade.ts";
import { clusterVersionSet } from "../../state/requests/cluster/version-set.ts";
import { put } from "../../state/requests/kv/put.ts";
import { range } from "../../state/requests/kv/range.ts";
import { restoreJump, revisionJump } from "../../state/requests/kv/revision-jump.ts";
import { txn } from "../../state/requests/kv/txn.ts";

/** Revisions are exact only below 2^53. */
const lostRevisionMax = 2n ** 52n;

/** Returns why no member of a shared log can have proposed `entry`, or undefined if it may be appended. */
export function problemOf({ type, data }: Entry): string | undefined {
  try {
    if (type === EntryType.normal) checkRequest(data);
    else if (type === EntryType.confChange) checkMemberChange(data);
    else return "a joint configuration change";
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

/**
 * Repeats the checks of the RPC handlers on which apply relies. Limits are left out: they may differ between
 * members.
 */
function checkRequest(data: Uint8Array): void {
  const { body } = decodeRaftRequest(data);
  if (body.kind !== "request") throw new Error("no v3 request");
  const { field, bytes } = body;
  if (field === put.field) checkPutRequest(put.decode(bytes));
  else if (field === txn.field) checkTxn(txn.decode(bytes), Number.POSITIVE_INFINITY);
  else if (field === range.field) checkRange(range.decode(bytes));
  else if (field === clusterVersionSet.field) checkVersion(clusterVersionSet.decode(bytes).ver);
  else if (field === restoreJump.field) throw new Error("a restore mark");
  else if (field !== revisionJump.field) kindOf(field).decode(bytes);
  else if (revisionJump.decode(bytes).revision > lostRevisionMax)
    throw new Error("a lost revision above 2^52");
}

function checkVersion(version: string): void {
  if (parseVersion(version) === undefined) throw new Error("a malformed cluster version");
  detectDowngrade(version);
}

function checkMemberChange(data: Uint8Array): void {
  const { type, nodeId, context } = decodeConfChange(data);
  const text = decodeUtf8(context);
  if (nodeId === everyMember) throw new Error("a restore mark");
  if (type === ConfChangeType.removeNode) return;
  if (type !== ConfChangeType.addNode && type !== ConfChangeType.updateNode)
    throw new Error(`a configuration change of type ${type}`);
  const { peerUrls, isLearner } = memberFromJson(nodeId, text);
  if (nodeId === noMember || isLearner || peerUrls.length === 0)
    throw new Error("a learner, or a member without an ID or peer URLs");
  for (const url of peerUrls) parseEtcdUrl(url);
}
