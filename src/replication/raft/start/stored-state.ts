/** What a start and the offline tools read of a database to compare it with a WAL. */

import { encodeLogMetadata } from "../../../codec/log-metadata.ts";
import type { LogPosition } from "../../../codec/raftpb/entry.ts";
import { membershipBuckets } from "../../../state/membership/cluster.ts";
import { computeClusterId, memberFromRow } from "../../../state/membership/member.ts";
import type { Backend, BackendPosition } from "../../../storage/backend/backend.ts";
import { sha1 } from "../../initial-members.ts";

export interface StoredState extends Pick<Backend, "meta"> {
  readonly position: Pick<BackendPosition, "appliedIndex" | "appliedTerm" | "revision">;
}

export const appliedPosition = ({ appliedIndex, appliedTerm }: StoredState["position"]): LogPosition => ({
  index: appliedIndex,
  term: appliedTerm,
});

/**
 * Returns WAL metadata for the only member in `backend`, or else for the one called `name`. The cluster ID is
 * derived from the members, so it changes if they have changed since the bootstrap.
 */
export function deriveMetadata(backend: Pick<Backend, "meta">, name?: string): Uint8Array | undefined {
  const rows = backend.meta(membershipBuckets.members, undefined, Number.MAX_SAFE_INTEGER);
  const members = rows.map(({ key, value }) => memberFromRow(key, value));
  const local = members.find((member) => members.length === 1 || member.name === name);
  const ids = members.map(({ id }) => id);
  return local && encodeLogMetadata({ nodeId: local.id, clusterId: computeClusterId(sha1, ids) });
}
