/** Applies membership changes. The Raft configuration and the cluster state are updated atomically. */

import { decodeConfChange, decodeConfChangeV2 } from "../../codec/conf-change-wire.ts";
import { EtcdError } from "../../codec/errors/etcd-error.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import { noMember } from "../../lib/ids.ts";
import type { MemberChange } from "../membership/cluster.ts";
import { confStateRow } from "../membership/conf-state-row.ts";
import type { MembershipContext } from "./apply-context.ts";

/** Applies a configuration change entry. */
export function applyConfChange(context: MembershipContext, entry: Entry): void {
  const { store, cluster, proposals } = context;
  // etcd proposes only ConfChange. A ConfChangeV2 comes from Raft itself, to leave a joint configuration.
  if (entry.type === EntryType.confChangeV2) {
    const confState = context.applyConfChange(decodeConfChangeV2(entry.data));
    store.applyMeta([confStateRow(confState)], entry.index, entry.term);
    context.onMembershipChange();
    return;
  }
  const wire = decodeConfChange(entry.data);
  const change: MemberChange = {
    type: wire.type,
    nodeId: wire.nodeId,
    context: new TextDecoder().decode(wire.context),
  };
  const proposal = proposals.find(wire.id);
  try {
    cluster.validate(change);
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    // Raft waits for every configuration change in its log to be applied, so a rejected one is applied as a
    // no-op.
    context.applyConfChange({ ...wire, nodeId: noMember });
    store.applyNothing(entry.index, entry.term);
    if (proposal) proposals.finish(proposal, error);
    return;
  }
  const confState = context.applyConfChange(wire);
  store.applyMeta([...cluster.apply(change), confStateRow(confState)], entry.index, entry.term);
  context.onMembershipChange();
  if (proposal) proposals.finish(proposal, undefined, cluster.members());
}
