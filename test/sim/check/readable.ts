/**
 * Computes which writes can still be read, from the faults' marks alone: a database, a row, a WAL frame or a
 * backup file is unreadable or stale. It follows only the writes that nothing undoes, which are the markers
 * of state-check.ts and the start of authentication. So a state is a set of keys.
 *
 * It calls none of the recovery's code, but shares two of its rules, because they follow from the format of
 * the WAL: a gap before a new term (`followsGap`), and the distance of a bump (`bumpedFrom`).
 */

import { decodeRaftRequest } from "../../../src/codec/raft-internal.ts";
import { EntryType, type HardState } from "../../../src/codec/raftpb/entry.ts";
import { toBinaryKey } from "../../../src/lib/binary-key.ts";
import { jumpRevisions } from "../../../src/lib/ids.ts";
import type { FaultDisk } from "../../../src/lib/testing/fault-disk.ts";
import type { Prng } from "../../../src/lib/testing/prng.ts";
import { digestOf } from "../../../src/replication/raft/base/entry-digests.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";
import { kindOf } from "../../../src/state/requests/all-kinds.ts";
import { authEnable } from "../../../src/state/requests/auth/enable.ts";
import { put } from "../../../src/state/requests/kv/put.ts";
import { FileWindow } from "../../../src/storage/wal/file-window.ts";
import { frameHeaderBytes, readSegmentHeader, segmentHeaderBytes } from "../../../src/storage/wal/format.ts";
import { readRecords } from "../../../src/storage/wal/records.ts";
import { ignoringSink } from "../../../src/storage/wal/salvage.ts";
import { listSegments } from "../../../src/storage/wal/segment-list.ts";
import { readFrame } from "../../../src/storage/wal/segment-reader.ts";
import { viewOf } from "../../../src/storage/wal/tail.ts";
import { textOf } from "../../framework/test-client.ts";
import { hasAuth, type StoreImage } from "../world/durable-store.ts";
import type { SimBackup, SimPoint } from "../world/sim-backup.ts";
import type { SimMember } from "../world/sim-member.ts";
import { walDir } from "../world/sim-repair.ts";
import { isMarker } from "./state-check.ts";

/** Stands for a key in a state that has authentication enabled. */
export const authentication = "authentication";

/** A database: a member's, a recovery point, or the empty one. */
export interface Base {
  /** The member or the backup that has it. */
  readonly owner: SimMember | SimBackup | undefined;
  readonly index: number;
  readonly keys: ReadonlySet<string>;
  readonly isTorn: boolean;
  readonly corruptKeys: ReadonlySet<string>;
  /** Of the requests that a recovery point is known to have, by index. */
  readonly checksums?: ReadonlyMap<number, number>;
}

interface LogEntry {
  readonly index: number;
  readonly term: number;
  /** The key that it creates. */
  readonly key: string | undefined;
  /** Whether it makes a learner a voter. */
  readonly isPromotion: boolean;
  /** Whether it enables authentication, or changes users, roles or members. */
  readonly changesAccess: boolean;
  /** An empty entry starts a term, and is the same in every history. */
  readonly isEmpty: boolean;
  /** Identifies its request, as in a backup. */
  readonly checksum: number | undefined;
  readonly isReadable: boolean;
  /**
   * Whether it starts a term right after an unreadable frame. Nothing then shows that this frame has not
   * overwritten earlier entries, so it is a gap even if it held none.
   */
  readonly followsGap: boolean;
}

/** What a member has on its disk. */
export interface Copy {
  readonly member: SimMember;
  readonly databases: readonly Base[];
  readonly log: ReadonlyMap<number, LogEntry>;
  /** The state after the last bump, if the WAL has every entry before that. Without one, the empty state. */
  readonly replayed: Base | undefined;
  /** The last entry in the WAL, readable or not. */
  readonly endIndex: number;
  /** The last entry that a readable record has or names. */
  readonly readableIndex: number;
  /** Whether an unreadable frame follows the last readable entry, or the last readable hard state. */
  readonly endsWithMark: boolean;
  /** Whether nothing but zeros is in the place of those frames, as if they had never been written. */
  readonly looksShorter: boolean;
  /** The last readable one. */
  readonly hardState: HardState | undefined;
  /** Whether a readable frame has the member's ID. */
  readonly hasIdentity: boolean;
  /**
   * The keys that the member would have without any mark. They identify its history. Undefined if its WAL
   * starts after its database, as after a crash in the middle of a repair.
   */
  readonly history: ReadonlySet<string> | undefined;
}

interface Frame {
  readonly path: string;
  readonly position: number;
  readonly bytes: number;
  /** The checksum of its header, which identifies it. */
  readonly checksum: number;
  readonly entries: readonly Omit<LogEntry, "isReadable" | "followsGap">[];
  /** The indexes of its snapshot records. */
  readonly snapshotIndexes: readonly number[];
  /** Where the log ended when its segment was created, or 0 if it is not the first frame. */
  readonly startIndex: number;
  readonly hasMetadata: boolean;
  readonly hardState: HardState | undefined;
  /** The checksum of the header before it. */
  readonly chain: number;
  /** Set if the disk has that in its place, or in a part of it. */
  readonly isReplacedBy?: "zeros" | "garbage";
}

/** What a card that lies does to the last frames. In a hole, later frames survive. */
export type TailFault = "lost end" | "hole" | "garbage";

const blockBytes = 4096;
const placeOf = ({ path, position, chain }: Pick<Frame, "path" | "position" | "chain">) =>
  `${path} ${position} ${chain}`;

const none: ReadonlySet<string> = new Set();
export const emptyDatabase: Base = {
  owner: undefined,
  index: 0,
  keys: none,
  isTorn: false,
  corruptKeys: none,
};

export const isIntact = ({ isTorn, corruptKeys }: Base): boolean => !isTorn && corruptKeys.size === 0;

const isReadable = ({ isReplacedBy }: Frame): boolean => isReplacedBy === undefined;

export class Marks {
  /** The frames whose payloads are corrupt, by checksum. An old disk image may have them intact. */
  readonly #frames = new Map<number, Frame>();
  /** The frames that have lost their headers, by `placeOf`. */
  readonly #replacedFrames = new Map<string, Frame>();

  /** Changes one bit in a frame of a member that is down. Resolves with false if it has none. */
  async corruptFrame({ disk }: SimMember, random: Prng): Promise<boolean> {
    const frames = (await this.#framesOf(disk)).filter(isReadable);
    if (frames.length === 0) return false;

    // The last frames matter most, because no database has their entries.
    const frame = random.pick(frames.slice(-random.pick([4, 20, frames.length])));
    const content = disk.contentOf(frame.path).slice();
    content[frame.position + frameHeaderBytes]! ^= 1;
    disk.put(frame.path, content);
    this.#frames.set(frame.checksum, { ...frame, isReplacedBy: "garbage" });
    return true;
  }

  /**
   * Returns a block of the WAL of a member that is down to its state before one of its frames was written.
   * @param mayHideVote Whether that may leave a WAL that merely looks shorter, and has an earlier vote.
   */
  async revertBlock({ disk }: SimMember, random: Prng, mayHideVote: boolean): Promise<void> {
    const frames = await this.#framesOf(disk);
    if (frames.length === 0) return;

    const first = random.pick(frames.slice(-random.pick([4, 20, frames.length])));
    const { path, position } = first;
    const end = position - (position % blockBytes) + blockBytes;
    const rest = frames.slice(frames.indexOf(first));
    const lost = rest.filter((frame) => frame.path === path && frame.position < end);

    const showsLoss = rest.slice(lost.length).some(isReadable);
    const hidesVote = !showsLoss && rest.length > framesSinceVote(frames).length;
    if (hidesVote && !mayHideVote) return;

    disk.put(path, disk.contentOf(path).fill(0, position, end));
    this.#replace(lost, "zeros");
  }

  /**
   * Corrupts some of the last `count` frames of a member that is down, within its latest segment.
   * @param mayHideVote As for `revertBlock`.
   */
  async corruptTail(
    { disk }: SimMember,
    random: Prng,
    { fault, count, mayHideVote }: { fault: TailFault; count: number; mayHideVote: boolean },
  ): Promise<void> {
    const frames = await this.#framesOf(disk);
    const reachable = mayHideVote || fault === "garbage" ? frames : framesSinceVote(frames);

    // A segment is synced and renamed with its first frame.
    const isAppended = ({ path, hasMetadata }: Frame) => path === frames.at(-1)!.path && !hasMetadata;
    const recent = reachable.filter(isAppended).slice(-count);
    if (recent.length === 0) return;

    const lost = fault === "lost end" ? recent : recent.slice(0, 1 + random.below(recent.length));
    const { path, position } = lost[0]!;
    const end = lost.at(-1)!.position + lost.at(-1)!.bytes;

    const content = disk.contentOf(path);
    for (let at = position; at < end; at++) content[at] = fault === "garbage" ? 1 + random.below(255) : 0;
    disk.put(path, content);
    this.#replace(lost, fault === "garbage" ? "garbage" : "zeros");
  }

  #replace(frames: readonly Frame[], isReplacedBy: NonNullable<Frame["isReplacedBy"]>): void {
    for (const frame of frames) this.#replacedFrames.set(placeOf(frame), { ...frame, isReplacedBy });
  }

  async copyOf(member: SimMember): Promise<Copy> {
    let databases: Base[] = member.images.stores.map((image) => {
      return { ...baseOf(image, member), isTorn: isUnloadable(member, image) };
    });

    const log = new Map<number, LogEntry>();
    const frames = await this.#framesOf(member.disk);
    let endIndex = 0;
    let followsMark = false;
    let replayed: Base | undefined = emptyDatabase;
    for (const frame of frames) {
      const { entries, snapshotIndexes } = frame;
      const isIntactFrame = isReadable(frame);
      followsMark ||= !isIntactFrame;

      // A leader's snapshot or a bump replaces the log.
      for (const index of snapshotIndexes.filter((later) => later > endIndex)) {
        replayed = followsMark ? undefined : bumpedFrom(replayed, log, index);
        databases = databases.map((database) => withBump(database, log, index, isIntactFrame));
        log.clear();
        endIndex = index;
      }

      for (const entry of entries) {
        for (; endIndex >= entry.index && log.size > 0; endIndex--) log.delete(endIndex);
        const followsGap = followsMark && entry.term !== log.get(entry.index - 1)?.term;
        log.set(entry.index, { ...entry, isReadable: isIntactFrame, followsGap });
        endIndex = entry.index;
        followsMark = !isIntactFrame;
      }
    }

    const logged = [...log.values()].flatMap(({ key }) => key ?? []);
    const [firstIndex = 0] = log.keys();
    const hasHole = databases.every(({ index }) => index + 1 < firstIndex);
    const history = hasHole ? undefined : new Set([...databases.flatMap(({ keys }) => [...keys]), ...logged]);
    const hasIdentity = frames.some((frame) => frame.hasMetadata && isReadable(frame));

    const end = this.#endOf(frames, followsMark);
    return { member, databases, log, replayed, endIndex, ...end, hasIdentity, history };
  }

  /** @param hidesEntries Whether an unreadable frame follows the last readable entry. */
  #endOf(frames: readonly Frame[], hidesEntries: boolean) {
    const readable = frames.filter(isReadable);
    const withHardState = readable.findLast(({ hardState }) => hardState !== undefined);
    const after = (frame: Frame | undefined) => frames.slice(frames.indexOf(frame!) + 1);
    const hidesHardState = after(withHardState).some((frame) => !isReadable(frame));

    const tail = after(readable.at(-1));
    const lastIndexIn = ({ entries, snapshotIndexes, startIndex }: Frame) =>
      entries.at(-1)?.index ?? Math.max(startIndex, ...snapshotIndexes);
    return {
      endsWithMark: hidesEntries || hidesHardState,
      looksShorter: tail.length > 0 && tail.every(({ isReplacedBy }) => isReplacedBy === "zeros"),
      readableIndex: Math.max(0, ...readable.map(lastIndexIn)),
      hardState: withHardState?.hardState,
    };
  }

  async #framesOf(live: FaultDisk): Promise<Frame[]> {
    const disk = live.afterKill();
    await disk.makeDir(walDir);

    const frames: Frame[] = [];
    for (const { name } of (await listSegments(disk, walDir)).segments) {
      const path = `${walDir}/${name}`;
      const window = await FileWindow.create(await disk.open(path, "read"), path);
      const start = readSegmentHeader(viewOf(await window.bytes(0, segmentHeaderBytes)));
      if (typeof start === "string") continue;

      let location = { position: segmentHeaderBytes, salt: start.header.salt, chain: start.checksum };
      for (
        let frame = await this.#frameAt(window, location);
        frame;
        frame = await this.#frameAt(window, location)
      ) {
        frames.push(frame);
        location = { ...location, position: frame.position + frame.bytes, chain: frame.checksum };
      }
    }
    return frames;
  }

  /** Undefined at the end of the segment. */
  async #frameAt(window: FileWindow, location: Parameters<typeof readFrame>[1]): Promise<Frame | undefined> {
    if (location.position + frameHeaderBytes > window.sizeBytes) return undefined;

    const read = await readFrame(window, location, systemClock);
    if (typeof read.header === "string")
      return this.#replacedFrames.get(placeOf({ ...location, path: window.path }));

    const checksum = read.header.headerChecksum;
    if (!("payload" in read)) return this.#frames.get(checksum);

    const entries: Frame["entries"][number][] = [];
    const snapshotIndexes: number[] = [];
    let startIndex = 0;
    let hasMetadata = false;
    let hardState: HardState | undefined;
    readRecords(read.payload, {
      ...ignoringSink,
      metadata: () => (hasMetadata = true),
      hardState: (state) => (hardState = state),
      snapshot: ({ index }) => snapshotIndexes.push(index),
      position: (index) => (startIndex = index),
      entry: (type, term, index, payload, from, to) =>
        entries.push({
          index,
          term,
          key: type === EntryType.normal ? keyIn(payload.subarray(from, to)) : undefined,
          isPromotion: type === EntryType.confChange && isPromotion(payload.subarray(from, to)),
          changesAccess: type !== EntryType.normal || changesAuth(payload.subarray(from, to)),
          isEmpty: from === to,
          checksum: digestOf({ type, term, index, data: payload.subarray(from, to) }).checksum,
        }),
    });
    const bytes = frameHeaderBytes + read.payload.length;
    return {
      path: window.path,
      position: location.position,
      bytes,
      checksum,
      chain: location.chain,
      entries,
      snapshotIndexes,
      startIndex,
      hasMetadata,
      hardState,
    };
  }
}

/** Returns the frames after the last one that has changed the term, the vote or the state of a recovery. */
function framesSinceVote(frames: readonly Frame[]): Frame[] {
  const voteOf = ({ term, vote, isRecovering }: HardState) => `${term} ${vote} ${isRecovering === true}`;
  const votes = frames.map(({ hardState }) => hardState && voteOf(hardState));
  const latest = votes.findLast((vote) => vote !== undefined);

  const lastOther = votes.findLastIndex((vote) => vote !== undefined && vote !== latest);
  return frames.slice(votes.indexOf(latest, lastOther + 1) + 1);
}

/** Returns the state at `index`, if that is a bump of the one after `start` and all of `log`. */
function bumpedFrom(start: Base | undefined, log: Copy["log"], index: number): Base | undefined {
  if (start === undefined) return undefined;

  const reach = reachOf(start, { log, history: undefined });
  const isBump = index === reach.index + 1 + jumpRevisions;
  return isBump ? { ...start, index, keys: reach.keys } : undefined;
}

/** A WAL can record a bump before the database has it. That database then stands for the state after it. */
function withBump(database: Base, log: Copy["log"], index: number, isReadable: boolean): Base {
  return database.isTorn || !isReadable ? database : (bumpedFrom(database, log, index) ?? database);
}

/** A second database does not count, because it may be a snapshot whose installation was interrupted. */
export const isAheadOfWal = ({ databases, readableIndex }: Copy): boolean =>
  databases.length > 0 && databases.every(({ index }) => index > readableIndex);

/** A database with a stale page, or without its members or users, is as useless as one without a header. */
export const isUnloadable = ({ startError }: SimMember, { corruptBucket, staleKey }: StoreImage): boolean =>
  startError !== undefined || corruptBucket !== undefined || staleKey !== undefined;

function keyIn(data: Uint8Array): string | undefined {
  if (data.length === 0) return undefined;

  const { body } = decodeRaftRequest(data);
  if (body.kind !== "request") return undefined;
  if (body.field === authEnable.field) return authentication;
  if (body.field !== put.field) return undefined;

  const { key, ignoreValue } = put.decode(body.bytes);
  return isMarker(toBinaryKey(key)) && !ignoreValue ? toBinaryKey(key) : undefined;
}

function changesAuth(data: Uint8Array): boolean {
  if (data.length === 0) return false;

  const { body } = decodeRaftRequest(data);
  return (
    body.kind === "request" && /^auth.*(Enable|Add|Delete|Change|Grant|Revoke)/.test(kindOf(body.field).name)
  );
}

const isPromotion = (data: Uint8Array): boolean => textOf(data).includes('"isPromote":true');

function baseOf(image: StoreImage, owner: Base["owner"]): Base {
  const { written, corruptKeys } = image;
  const memtables = written.flatMap((step) => ("memtable" in step ? [step.memtable] : []));
  const keys = new Set<string>();
  for (const { key, version } of memtables.flatMap(({ versions }) => versions)) {
    if (version > 0 && isMarker(key)) keys.add(key);
    else keys.delete(key);
  }

  if (hasAuth(image)) keys.add(authentication);

  return { owner, index: memtables.at(-1)?.appliedIndex ?? 0, keys, isTorn: false, corruptKeys };
}

const pointBases = new WeakMap<SimPoint, Base>();

/** The recovery points that have no corrupt file. */
export function basesOf(backup: SimBackup | undefined): Base[] {
  const readable = backup?.points.filter(({ isCorrupt }) => !isCorrupt) ?? [];
  return readable.map((point) => {
    if (!pointBases.has(point)) pointBases.set(point, baseOfPoint(point, backup!));
    return pointBases.get(point)!;
  });
}

function baseOfPoint(point: SimPoint, backup: SimBackup): Base {
  const chain = backup.points.slice(0, backup.points.indexOf(point) + 1);
  const requests = chain.flatMap(({ digests }) => digests).filter(({ checksum }) => checksum !== undefined);
  const checksums = new Map(requests.map(({ index, checksum }) => [index, checksum!]));
  return { ...baseOf(point.image, backup), checksums };
}

/** Writes that create no marker can fork a history too. */
function isSameHistory({ keys, checksums }: Base, { log, history }: Pick<Copy, "log" | "history">): boolean {
  const contradicts = ({ index, checksum, isReadable }: LogEntry) =>
    isReadable && checksums!.has(index) && checksums!.get(index) !== checksum;
  const hasForked = checksums !== undefined && [...log.values()].some(contradicts);
  return !hasForked && keys.isSubsetOf(history ?? keys);
}

/** The state after `base` and the readable entries of `copy` that continue it. */
export interface Reach {
  readonly base: Base;
  readonly index: number;
  readonly keys: ReadonlySet<string>;
}

export function reachOf(base: Base, copy: Pick<Copy, "log" | "history"> | undefined): Reach {
  const hasNextEntry = copy?.log.has(base.index + 1) === true;
  const isContinued = hasNextEntry && isSameHistory(base, copy);
  const added: string[] = [];
  let { index } = base;
  for (; isContinued && copy.log.get(index + 1)?.isReadable; index++) {
    const { key, followsGap } = copy.log.get(index + 1)!;
    if (followsGap && index > base.index) break;
    if (key !== undefined) added.push(key);
  }
  return { base, index, keys: added.length === 0 ? base.keys : base.keys.union(new Set(added)) };
}
