/**
 * The revision bump of a single member that keeps its WAL. The WAL records it first, so a start completes it
 * after a crash, and repeats it if the disk has lost it from the database.
 */

import { decodeLogMetadata } from "../../../codec/log-metadata.ts";
import { emptyConfState } from "../../../codec/raftpb/entry.ts";
import { jumpRevisions, noMember, type RaftIndex, type Revision, termAfterJump } from "../../../lib/ids.ts";
import { bytesForRepair, spaceToRun } from "../../../storage/backend/space.ts";
import type { WalFiles } from "../../../storage/wal/salvage.ts";
import { type TailCopy, truncateWal } from "../../../storage/wal/truncate.ts";
import { type BumpOptions, bumpTo, indexAfterBump, isFarAbove, revisionBound } from "../revision-bump.ts";
import { type ReplayOptions, replayAll } from "./replay.ts";
import type { LoggedBump, WalTail } from "./wal-tail.ts";

type ApplyOptions = ReplayOptions & Pick<BumpOptions, "onBump">;

export interface TailBump {
  /** The last revision before the bump. */
  readonly revision: Revision;
  /** @see truncateWal */
  readonly copy: TailCopy | undefined;
}

/**
 * Drops what follows `tail` from a WAL that is not open, records a bump in its place, and brings the database
 * to that.
 * @throws as `truncateWal` and `applyBumps`.
 */
export async function bumpAfter(tail: WalTail, files: WalFiles, options: ApplyOptions): Promise<TailBump> {
  const { metadata, frame, position } = tail;
  const bumps = bumpsAfter(tail);

  const confState = { ...emptyConfState, voters: [decodeLogMetadata(metadata).nodeId] };
  const snapshots = bumps.map(({ index, term }) => ({ index, term, confState }));
  const { index, term } = snapshots.at(-1)!;
  const hardState = { term, vote: noMember, commit: index };
  const keptBytes = spaceToRun(bytesForRepair(options.backend));
  const copy = await truncateWal(files, { frame, position, metadata, snapshots, hardState, keptBytes });

  const revision = await applyBumps(options, [...tail.bumps, ...bumps.slice(0, 1)]);
  await applyBumps(options, bumps.slice(1));
  return { revision, copy };
}

/**
 * A replay can repeat only a bump of the usual distance. So it takes several to rise above a bump among the
 * dropped records, which has raised the index as far as the revision.
 */
export function bumpsAfter(tail: WalTail): LoggedBump[] {
  const bumps: LoggedBump[] = [];
  let end = { index: tail.last.index, term: tail.endTerm };
  let revision = revisionBoundOf(tail);

  do {
    revision += jumpRevisions;
    end = {
      index: indexAfterBump(end.index) as RaftIndex,
      term: termAfterJump(end.term, jumpRevisions, revision),
    };
    bumps.push({ ...end, entries: bumps.length === 0 ? tail.entries : [] });
  } while (!isFarAbove(end.index, tail.endIndex));

  return bumps;
}

/** Returns an upper bound of the revision at `tail.last`. */
export function revisionBoundOf({ after, bumps, entries }: WalTail): number {
  const all = [...bumps.flatMap((bump) => bump.entries), ...entries];
  return revisionBound(after.revision, all) + bumps.length * jumpRevisions;
}

/**
 * Brings a database to the last of `bumps`, and resolves with its revision before that one.
 * @throws as `replayAll`.
 */
export async function applyBumps(options: ApplyOptions, bumps: readonly LoggedBump[]): Promise<Revision> {
  const { backend, onBump } = options;
  let { revision } = backend.position;

  for (const bump of bumps) {
    await replayAll(options, bump.entries);
    revision = backend.position.revision;
    await bumpTo(backend, bump, onBump);
  }
  return revision;
}
