/**
 * Marks a data directory as the cache of a shared log. Such a directory has no WAL and may lag behind the
 * log, so it must not be mistaken for a Raft member's, or the other way round.
 */

import { join } from "node:path";
import { encodeLogMetadata } from "../codec/log-metadata.ts";
import type { Config } from "../config/config.ts";
import { replaceFile } from "../lib/disk.ts";
import { type ClusterId, type MemberId, noMember, type RaftIndex } from "../lib/ids.ts";
import { encodeState } from "../lib/state-file.ts";
import { planJoin, sharesUrl, storedMembers } from "../replication/shared-log/members.ts";
import type { LostPosition } from "../replication/shared-log/restart-error.ts";
import { rm } from "../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { readState } from "../runtime/files/read-state.ts";
import { randomU64 } from "../runtime/random.ts";
import { storedConfState } from "../state/membership/conf-state-row.ts";
import { formatId, parseMemberId } from "../state/membership/member.ts";
import type { Backend } from "../storage/backend/backend.ts";
import { walExists } from "../storage/wal/open.ts";
import { createWal } from "./create-wal.ts";
import { takeInventory } from "./inventory.ts";
import { type DataPaths, dirsOf, names } from "./layout.ts";
import { logKindError } from "./plan-start.ts";

export interface SharedLogMarker {
  readonly clusterId: ClusterId;
  /** The ID that the member chose at its last start, if any. */
  readonly memberId?: MemberId;
  /** Set from the discovery that the log has lost entries until the cluster has moved past them. */
  readonly lostPosition?: LostPosition | undefined;
}

const pathIn = (storesDir: string): string => join(storesDir, names.sharedLogMarker);

/**
 * Resolves to undefined if the directory is not marked.
 * @throws Error if the marker is unreadable.
 */
export async function readMarker(storesDir: string): Promise<SharedLogMarker | undefined> {
  const path = pathIn(storesDir);
  type Stored = { clusterId: string; memberId: string; lostPosition?: LostPosition };
  const { value, isCorrupt } = await readState<Stored>(nodeDisk, path);
  if (isCorrupt)
    throw new Error(
      `${path} is corrupt or has an unknown format: remove the data directory, which is only a cache`,
    );
  return (
    value && {
      ...value,
      clusterId: BigInt(`0x${value.clusterId}`) as ClusterId,
      memberId: parseMemberId(value.memberId),
    }
  );
}

/** Replaces the marker atomically. The result is durable when this resolves. */
export async function writeMarker(
  storesDir: string,
  { clusterId, memberId = noMember, lostPosition }: SharedLogMarker,
): Promise<void> {
  const stored = { clusterId: formatId(clusterId), memberId: formatId(memberId), lostPosition };
  await replaceFile(nodeDisk, storesDir, names.sharedLogMarker, encodeState(stored));
}

/**
 * Checks that the data directory suits the kind of log that the flags select, and returns its marker. Changes
 * nothing.
 * @throws Error if it does not.
 */
export async function checkLogKind(config: Config): Promise<SharedLogMarker | undefined> {
  const found = await takeInventory(dirsOf(config));
  const error = logKindError(found, config);
  if (error) throw error;
  return readMarker(found.stores);
}

/**
 * Turns a marked data directory into that of a Raft member, by adding a WAL that starts at the store's
 * position. It gets a new cluster ID: the shared log may still list this member, and the heartbeats of its
 * leader would depose the Raft leader.
 */
export async function convertToRaft(
  { stores: storesDir, log: walDir }: DataPaths,
  { name, initialAdvertisePeerUrls }: Pick<Config, "name" | "initialAdvertisePeerUrls">,
  backend: Backend,
): Promise<void> {
  const { appliedIndex: index, appliedTerm: term } = backend.position;
  const confState = storedConfState(backend);
  if (confState === undefined) throw new Error(`${storesDir} has not cached any data of its shared log yet`);
  // A member leaves the list when it stops.
  const peerUrls = initialAdvertisePeerUrls.map(({ href }) => href);
  const listed = storedMembers(backend).members();
  const previousId = listed.find((member) => sharesUrl(member, peerUrls))?.id;
  const plan = planJoin(listed, { name, peerUrls }, previousId, randomU64);
  await backend.sync();
  if (!(await walExists(walDir))) {
    await createWal(walDir, {
      metadata: encodeLogMetadata({ nodeId: plan.id, clusterId: (randomU64() || 1n) as ClusterId }),
      snapshot: { index, term, confState },
      entries: plan.entries.map((entry, n) => ({ ...entry, term, index: (index + 1 + n) as RaftIndex })),
      hardState: { term, vote: noMember, commit: index },
    });
  }
  await rm(pathIn(storesDir));
  await nodeDisk.syncDir(storesDir);
}
