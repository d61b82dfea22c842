/**
 * Computes which writes can still be read, from the faults' marks alone: a database, a row, a WAL frame or a
 * backup file is unreadable or stale. It knows the format of the WAL, and none of the product's rules of
 * recovery. Each write has a key of its own, so a state is a set of keys.
 */

import { decodeRaftRequest } from "../../../src/codec/raft-internal.ts";
import { EntryType } from "../../../src/codec/raftpb/entry.ts";
import { toBinaryKey } from "../../../src/lib/binary-key.ts";
import { jumpRevisions } from "../../../src/lib/ids.ts";
import type { Prng } from "../../../src/lib/prng.ts";
import { systemClock } from "../../../src/lib/runtime/system-clock.ts";
import type { FaultDisk } from "../../../src/lib/testing/fault-disk.ts";
import { put } from "../../../src/state/requests/kv/put.ts";
import { FileWindow } from "../../../src/storage/wal/file-window.ts";
import { frameHeaderBytes, readSegmentHeader, segmentHeaderBytes } from "../../../src/storage/wal/format.ts";
import { readRecords } from "../../../src/storage/wal/records.ts";
import { ignoringSink } from "../../../src/storage/wal/salvage.ts";
import { listSegments } from "../../../src/storage/wal/segment-list.ts";
import { readFrame } from "../../../src/storage/wal/segment-reader.ts";
import { viewOf } from "../../../src/storage/wal/tail.ts";
import { textOf } from "../../framework/test-client.ts";
import type { StoreImage } from "../world/durable-store.ts";
import type { SimBackup } from "../world/sim-backup.ts";
import type { SimMember } from "../world/sim-member.ts";
import { walDir } from "../world/sim-repair.ts";

/** A database: a member's, a recovery point, or the empty one. */
export interface Base {
  /** The member or the backup that has it. */
  readonly owner: SimMember | SimBackup | undefined;
  readonly index: number;
  readonly keys: ReadonlySet<string>;
  readonly isTorn: boolean;
  readonly corruptKeys: ReadonlySet<string>;
}

interface LogEntry {
  readonly index: number;
  readonly term: number;
  /** The key that it creates. */
  readonly key: string | undefined;
  /** Whether it makes a learner a voter. */
  readonly isPromotion: boolean;
  /** An empty entry starts a term, and is the same in every history. */
  readonly isEmpty: boolean;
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
  /** Whether an unreadable frame follows the last readable entry, or the last readable hard state. */
  readonly endsWithMark: boolean;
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
  readonly entries: readonly Pick<LogEntry, "index" | "term" | "key" | "isPromotion" | "isEmpty">[];
  /** The index of its snapshot record, or 0. */
  readonly snapshotIndex: number;
  readonly hasMetadata: boolean;
  readonly hasHardState: boolean;
  /** The checksum of the header before it. */
  readonly chain: number;
  /** Set if the disk has zeros in its place. */
  readonly isStale?: true;
}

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

export class Marks {
  /** The corrupt frames, by checksum. */
  readonly #frames = new Map<number, Frame>();
  /** The frames that a stale block lacks, by `placeOf`. */
  readonly #staleFrames = new Map<string, Frame>();

  #isReadable({ checksum, isStale }: Frame): boolean {
    return !isStale && !this.#frames.has(checksum);
  }

  /** Changes one bit in a frame of a member that is down. Resolves with false if it has none. */
  async corruptFrame({ disk }: SimMember, random: Prng): Promise<boolean> {
    const frames = (await this.#framesOf(disk)).filter((frame) => this.#isReadable(frame));
    if (frames.length === 0) return false;

    // The last frames matter most, because no database has their entries.
    const frame = random.pick(frames.slice(-random.pick([4, 20, frames.length])));
    const content = disk.contentOf(frame.path).slice();
    content[frame.position + frameHeaderBytes]! ^= 1;
    disk.put(frame.path, content);
    this.#frames.set(frame.checksum, frame);
    return true;
  }

  /**
   * Returns a block of the WAL of a member that is down to its state before one of its frames was written.
   * @param mayHideEnd Whether that may leave a WAL that merely looks shorter.
   */
  async revertBlock({ disk }: SimMember, random: Prng, mayHideEnd: boolean): Promise<void> {
    const frames = await this.#framesOf(disk);
    if (frames.length === 0) return;

    const first = random.pick(frames.slice(-random.pick([4, 20, frames.length])));
    const { path, position } = first;
    const end = position - (position % blockBytes) + blockBytes;
    const rest = frames.slice(frames.indexOf(first));
    const lost = rest.filter((frame) => frame.path === path && frame.position < end);

    // The first frame after the block may have been written before the block was synced.
    const later = rest
      .slice(lost.length)
      .filter((frame) => this.#isReadable(frame) && frame.entries.length > 0);
    if (later.length < 2 && !mayHideEnd) return;

    disk.put(path, disk.contentOf(path).fill(0, position, end));
    for (const frame of lost) this.#staleFrames.set(placeOf(frame), { ...frame, isStale: true });
  }

  async copyOf(member: SimMember): Promise<Copy> {
    const databases = member.images.stores.map((image) => {
      return { ...baseOf(image, member), isTorn: isUnloadable(member, image) };
    });

    const log = new Map<number, LogEntry>();
    const frames = await this.#framesOf(member.disk);
    let endIndex = 0;
    let followsMark = false;
    let replayed: Base | undefined = emptyDatabase;
    for (const frame of frames) {
      const { entries, snapshotIndex } = frame;
      const isReadable = this.#isReadable(frame);
      followsMark ||= !isReadable;

      // A leader's snapshot or a bump replaces the log.
      if (snapshotIndex > endIndex) {
        replayed = followsMark ? undefined : bumpedFrom(replayed, log, snapshotIndex);
        log.clear();
      }
      endIndex = Math.max(endIndex, snapshotIndex);

      for (const entry of entries) {
        for (; endIndex >= entry.index && log.size > 0; endIndex--) log.delete(endIndex);
        const followsGap = followsMark && entry.term !== log.get(entry.index - 1)?.term;
        log.set(entry.index, { ...entry, isReadable, followsGap });
        endIndex = entry.index;
        followsMark = !isReadable;
      }
    }

    const logged = [...log.values()].flatMap(({ key }) => key ?? []);
    const [firstIndex = 0] = log.keys();
    const hasHole = databases.every(({ index }) => index + 1 < firstIndex);
    const history = hasHole ? undefined : new Set([...databases.flatMap(({ keys }) => [...keys]), ...logged]);
    const hasIdentity = frames.some((frame) => frame.hasMetadata && this.#isReadable(frame));

    const lastMark = frames.findLastIndex((frame) => !this.#isReadable(frame));
    const hidesHardState =
      lastMark > frames.findLastIndex((frame) => frame.hasHardState && this.#isReadable(frame));
    const endsWithMark = followsMark || hidesHardState;
    return { member, databases, log, replayed, endIndex, endsWithMark, hasIdentity, history };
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
      return this.#staleFrames.get(placeOf({ ...location, path: window.path }));

    const checksum = read.header.headerChecksum;
    if (!("payload" in read)) return this.#frames.get(checksum);

    const entries: Frame["entries"][number][] = [];
    let snapshotIndex = 0;
    let hasMetadata = false;
    let hasHardState = false;
    readRecords(read.payload, {
      ...ignoringSink,
      metadata: () => (hasMetadata = true),
      hardState: () => (hasHardState = true),
      snapshot: ({ index }) => (snapshotIndex = index),
      entry: (type, term, index, payload, from, to) =>
        entries.push({
          index,
          term,
          key: type === EntryType.normal ? keyIn(payload.subarray(from, to)) : undefined,
          isPromotion: type === EntryType.confChange && isPromotion(payload.subarray(from, to)),
          isEmpty: from === to,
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
      snapshotIndex,
      hasMetadata,
      hasHardState,
    };
  }
}

/** Returns the state at `index`, if that is a bump of the one after `start` and all of `log`. */
function bumpedFrom(start: Base | undefined, log: Copy["log"], index: number): Base | undefined {
  if (start === undefined) return undefined;

  const reach = reachOf(start, { log, history: undefined });
  const isBump = index === reach.index + 1 + jumpRevisions;
  return isBump ? { ...start, index, keys: reach.keys } : undefined;
}

/** A database with a stale page, or without its members or users, is as useless as one without a header. */
export const isUnloadable = ({ startError }: SimMember, { corruptBucket, staleKey }: StoreImage): boolean =>
  startError !== undefined || corruptBucket !== undefined || staleKey !== undefined;

function keyIn(data: Uint8Array): string | undefined {
  if (data.length === 0) return undefined;

  const { body } = decodeRaftRequest(data);
  const request = body.kind === "request" && body.field === put.field ? put.decode(body.bytes) : undefined;
  return request && !request.ignoreValue ? toBinaryKey(request.key) : undefined;
}

const isPromotion = (data: Uint8Array): boolean => textOf(data).includes('"isPromote":true');

function baseOf({ written, corruptKeys }: StoreImage, owner: Base["owner"]): Base {
  const memtables = written.flatMap((step) => ("memtable" in step ? [step.memtable] : []));
  const keys = new Set<string>();
  for (const { key, version } of memtables.flatMap(({ versions }) => versions)) {
    if (version > 0) keys.add(key);
    else keys.delete(key);
  }

  // A revision bump is a row with an empty key.
  keys.delete("");
  return { owner, index: memtables.at(-1)?.appliedIndex ?? 0, keys, isTorn: false, corruptKeys };
}

const pointBases = new WeakMap<StoreImage, Base>();

/** The recovery points that have no corrupt file. */
export function basesOf(backup: SimBackup | undefined): Base[] {
  const readable = backup?.points.filter(({ isCorrupt }) => !isCorrupt) ?? [];
  return readable.map(({ image }) => {
    if (!pointBases.has(image)) pointBases.set(image, baseOf(image, backup));
    return pointBases.get(image)!;
  });
}

/** The state after `base` and the readable entries of `copy` that continue it. */
export interface Reach {
  readonly base: Base;
  readonly index: number;
  readonly keys: ReadonlySet<string>;
}

export function reachOf(base: Base, copy: Pick<Copy, "log" | "history"> | undefined): Reach {
  const isSameHistory = copy !== undefined && base.keys.isSubsetOf(copy.history ?? base.keys);
  const added: string[] = [];
  let { index } = base;
  for (; isSameHistory && copy.log.get(index + 1)?.isReadable; index++) {
    const { key, followsGap } = copy.log.get(index + 1)!;
    if (followsGap && index > base.index) break;
    if (key !== undefined) added.push(key);
  }
  return { base, index, keys: added.length === 0 ? base.keys : base.keys.union(new Set(added)) };
}
