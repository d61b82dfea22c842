/** Before a restarted member serves clients, it compares its hash with its peers' at its current revision. */

import { EtcdError, isCorruption } from "../../codec/errors/etcd-error.ts";
import type { ErrorReason } from "../../codec/errors/reasons.ts";
import { BootstrapError } from "../../lib/bootstrap-error.ts";
import { formatGoDuration } from "../../lib/go-duration.ts";
import type { LogFields } from "../../lib/logger.ts";
import { formatId } from "../../state/membership/member.ts";
import type { RevisionHash } from "../../state/mvcc/types.ts";
import { type ComparedPeer, type Comparison, compareWithPeers } from "./compare-with-peer.ts";
import type { CheckDependencies } from "./peer-hashes.ts";

/** etcd's log messages for peers that could not be compared. */
const skipped: Readonly<Partial<Record<ErrorReason, string>>> = {
  futureRev: "cannot fetch hash from slow remote peer",
  compacted: "cannot fetch hash from remote peer; local member is behind",
  clusterIdMismatch: "cluster ID mismatch",
};

/**
 * Skips peers that cannot be compared, so that a cluster can start after all its members were down.
 * @throws BootstrapError if a peer has a different hash at the same revision and compact revision.
 */
export async function initialCheck(deps: CheckDependencies): Promise<void> {
  const { localId, logger, timeoutMs } = deps;
  const id = formatId(localId);
  logger.info("starting initial corruption check", {
    "local-member-id": id,
    timeout: formatGoDuration(timeoutMs),
  });
  let comparison: Comparison;
  try {
    comparison = await compareWithPeers(deps, "quick");
  } catch (cause) {
    // `CorruptionPolicy` has been notified, and decides whether the member serves.
    if (isCorruption(cause)) return;
    throw new BootstrapError(`${id} failed to fetch hash (${(cause as Error).message})`);
  }
  let differing = 0;
  for (const result of comparison.peers) {
    if (differs(deps, comparison.own, result)) differing++;
  }
  if (differing > 0) throw new BootstrapError(`${id} found data inconsistency with peers`);
  logger.info("initial corruption checking passed; no corruption", { "local-member-id": id });
}

function differs({ localId, logger }: CheckDependencies, local: RevisionHash, peer: ComparedPeer): boolean {
  const { member, hash: remote, error, result } = peer;
  const fields: LogFields = {
    "local-member-id": formatId(localId),
    "local-member-revision": local.hashRevision,
    "local-member-compact-revision": local.compactRevision,
    "local-member-hash": local.hash,
    "remote-peer-id": formatId(member.id),
    "remote-peer-endpoints": member.peerUrls,
  };
  if (remote === undefined) {
    const { reason, message } = EtcdError.from(error);
    const warning = reason && skipped[reason];
    if (warning !== undefined) logger.warn(warning, { ...fields, error: message });
    return false;
  }
  if (result === "equal") return false;
  const both: LogFields = {
    ...fields,
    "remote-peer-revision": remote.revision,
    "remote-peer-compact-revision": remote.compactRevision,
    "remote-peer-hash": remote.hash,
  };
  if (result === "differs") {
    logger.warn("found different hash values from remote peer", both);
    return true;
  }
  if (remote.compactRevision !== local.compactRevision) {
    logger.warn("found different compact revision values from remote peer", both);
  }
  return false;
}
