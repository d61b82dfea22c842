/**
 * Builds the log of member 7, and a WAL or a database from it. Entry 1 adds that member. By default, each
 * later entry puts a key that is named for its index, and so takes that index as its revision.
 */
import assert from "node:assert/strict";
import { encodeConfChange } from "../../codec/conf-change-wire.ts";
import { encodeLogMetadata } from "../../codec/log-metadata.ts";
import { type Entry, EntryType, emptyConfState } from "../../codec/raftpb/entry.ts";
import type { Timer } from "../../lib/clock.ts";
import type { ClusterId, MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { indexAfterBump } from "../../replication/raft/revision-bump.ts";
import { Replay } from "../../replication/raft/start/replay.ts";
import { ConfChangeType } from "../../state/membership/cluster.ts";
import { memberToJson } from "../../state/membership/member.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import type { WalFiles } from "../../storage/wal/salvage.ts";
import { frameStarts, hardState, logDir, SmallLog, snapshotAt } from "../../storage/wal/testing/small-log.ts";
import { TestClock } from "../../storage/wal/testing/test-clock.ts";
import type { WalBatch } from "../../storage/wal/wal.ts";
import { entriesOf, putOf, type Request, request } from "./request-log.ts";

export const ownId = 7n as MemberId;
export const peerId = 8n as MemberId;

export const entryOf = (index: number, one: Request, term = 1): Entry => entriesOf([one], index, term)[0]!;

export const put = (index: number, term = 1): Entry => entryOf(index, putOf(`k${index}`, "value"), term);

/** Entries `first` to `last`, inclusive. */
export const puts = (first: number, last: number, term = 1): Entry[] =>
  Array.from({ length: last - first + 1 }, (_, at) => put(first + at, term));

export function addition(index: number, id: MemberId, isLearner = false): Entry {
  const member = { id, name: `m${id}`, peerUrls: [`http://m${id}:2380`], clientUrls: [], isLearner };
  const type = isLearner ? ConfChangeType.addLearnerNode : ConfChangeType.addNode;
  const data = encodeConfChange({ id: 0n, type, nodeId: id, context: encodeUtf8(memberToJson(member)) });
  return { type: EntryType.confChange, term: 1 as Term, index: index as RaftIndex, data };
}

/** The log of a single member. */
export const logTo = (last: number): Entry[] => [addition(1, ownId), ...puts(2, last)];

/** Entry 2 adds a peer, so the first key is "k3". */
export const clusterLogTo = (last: number): Entry[] => [...logTo(1), addition(2, peerId), ...puts(3, last)];

/** Four entries, from `index` on. */
export function enablingAuth(index: number): Entry[] {
  const requests = [
    request("authUserAdd", "AuthUserAddRequest", { name: "root", options: { noPassword: true } }),
    request("authRoleAdd", "AuthRoleAddRequest", { name: "root" }),
    request("authUserGrantRole", "AuthUserGrantRoleRequest", { user: "root", role: "root" }),
    request("authEnable", "AuthEnableRequest", {}),
  ];
  return entriesOf(requests, index);
}

export interface Frame extends Partial<WalBatch> {
  readonly isCorrupt?: boolean;
}

/** One frame for each entry, which also records it as committed. */
export const committed = (entries: readonly Entry[]): Frame[] =>
  entries.map((entry) => ({ entries: [entry], hardState: hardState(entry.term, ownId, entry.index) }));

export const uncommitted = (entries: readonly Entry[]): Frame[] =>
  entries.map((entry) => ({ entries: [entry] }));

/** Like `committed`, but the frames of the entries at `indexes` are corrupt. */
export const corruptAt = (entries: readonly Entry[], ...indexes: number[]): Frame[] =>
  committed(entries).map((frame) => ({ ...frame, isCorrupt: indexes.includes(frame.entries![0]!.index) }));

export function snapshotFrame(index: number, term = 1, voters = [ownId]): Frame {
  const snapshot = { ...snapshotAt(index, term), confState: { ...emptyConfState, voters } };
  return { snapshot, hardState: hardState(term, ownId, index) };
}

/** The WAL of a single member that has been trimmed up to entry `index`. */
export const trimmed = (index: number, last: number): Frame[] => [
  snapshotFrame(index),
  ...committed(puts(index + 1, last)),
];

/** The record of a revision bump after entry `lastIndex`. */
export const bumpFrame = (lastIndex: number, term = 2): Frame =>
  snapshotFrame(indexAfterBump(lastIndex), term);

/** Skips the time of each timer, so that the retries of a failed read end at once. */
export class SkippingClock extends TestClock {
  override after(delayMs: number, callback: () => void): Timer {
    const immediate = setImmediate(() => {
      this.nowMs += delayMs;
      callback();
    });
    return { cancel: () => clearImmediate(immediate) };
  }
}

/** @param hasCorruptIds Corrupts the first frame, which has the IDs of the member and its cluster. */
export async function walOf(frames: readonly Frame[], hasCorruptIds = false) {
  const log = new SmallLog();
  const metadata = encodeLogMetadata({ nodeId: ownId, clusterId: 9n as ClusterId });
  await log.open(0, { metadata, segmentBytes: 8192 });
  for (const frame of frames) await log.save(frame);
  await log.close();

  const { disk } = log;
  const path = disk.paths()[0]!;
  const content = disk.contentOf(path);
  const isCorrupt = [hasCorruptIds, ...frames.map((frame) => frame.isCorrupt)];
  const starts = frameStarts(content);
  assert.ok(isCorrupt.lastIndexOf(true) < starts.length, "only the first segment can be corrupted");

  for (const [at, start] of starts.entries()) {
    if (isCorrupt[at]) content[start + 32]! ^= 1;
  }
  disk.put(path, content);
  return { disk, dir: logDir, clock: new SkippingClock() } satisfies WalFiles;
}

export const newBackend = (): MemoryBackend => new MemoryBackend({ pause: async () => {} });

/** Applies `entries` to `backend`, and returns that. */
export async function databaseOf<Target extends Backend = MemoryBackend>(
  entries: readonly Entry[],
  backend = newBackend() as Backend as Target,
): Promise<Target> {
  if (entries.length === 0) return backend;

  const replay = new Replay({ backend, clock: new TestClock(), logger: silentLogger });
  await replay.run(async () => {
    for (const entry of entries) await replay.apply(entry);
  });
  return backend;
}

/** Returns the keys that a client would read, separated by spaces. */
export function keysOf(backend: Backend): string {
  const options = { atRevision: backend.position.revision, limit: 1e6, keysOnly: true };
  const rows = backend.scan({ from: "\0", to: undefined }, options);
  return rows.map(({ key }) => key).join(" ");
}
