/**
 * A model of a backup target and of the automatic restore from it. The `backup` suite tests the real files.
 */
import { finalizeBackend, revisionBump } from "../../../src/backup/restore/restore-backup.ts";
import { encodeLogMetadata } from "../../../src/codec/log-metadata.ts";
import { type Entry, emptyConfState } from "../../../src/codec/raftpb/entry.ts";
import type { HistoryState } from "../../../src/datadir/history-state.ts";
import { clusterRows, type FilledStore, type NewCluster } from "../../../src/datadir/new-member.ts";
import { sameBytes } from "../../../src/lib/bytes.ts";
import type { Clock } from "../../../src/lib/clock.ts";
import {
  type ClusterId,
  type MemberId,
  noMember,
  type RaftIndex,
  type Revision,
} from "../../../src/lib/ids.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import { FaultDisk } from "../../../src/lib/testing/fault-disk.ts";
import type { Prng } from "../../../src/lib/testing/prng.ts";
import type { Comparison } from "../../../src/recovery/facts.ts";
import {
  type BaseSource,
  UnfitBaseError,
  type WantedBase,
} from "../../../src/recovery/rebuild/base-source.ts";
import { sharedPrefix } from "../../../src/recovery/rebuild/shared-prefix.ts";
import type { RestoreOverStep } from "../../../src/recovery/steps.ts";
import { initialMembers, sha1 } from "../../../src/replication/initial-members.ts";
import type { SupervisedTask } from "../../../src/replication/raft/auto/supervise.ts";
import { digestOf, type EntryDigest } from "../../../src/replication/raft/base/entry-digests.ts";
import type { VoterData } from "../../../src/replication/raft/start/bootstrap.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";
import { computeClusterId } from "../../../src/state/membership/member.ts";
import type { Backend, BackendPosition, Version } from "../../../src/storage/backend/backend.ts";
import { openWal } from "../../../src/storage/wal/open.ts";
import { saveToWal } from "../../../src/storage/wal/wal.ts";
import {
  type DurableStore,
  emptyImage,
  hasAuth,
  openDurableStore,
  type StoreImage,
} from "./durable-store.ts";
import type { SimMember } from "./sim-member.ts";

export const backedUpKey = "key";

/** Ends the reason why data is stale, if its member has accepted writes without a comparison. */
export const ownWrites = ", and this data has writes of its own";

export interface SimRestorer extends SupervisedTask<void> {
  isTargetEmpty(): Promise<boolean>;
  isReachable(): boolean;
}

/** A member's record of the last upload that it knows of. */
export interface SimPosition {
  readonly history: number;
  readonly index: number;
  /** Set if a peer has made that upload. */
  readonly isFromPeer?: boolean;
}

export const isSameUpload = (a: SimPosition | undefined, b: SimPosition | undefined): boolean =>
  a?.history === b?.history && a?.index === b?.index;

/**
 * A position that was saved ahead of its upload. A real one names a timeline, and counts only as far as that
 * reaches. So `position` keeps its old index until the same run of the leader has made the upload.
 */
interface Announcement {
  readonly leader: SimMember;
  readonly incarnation: number;
  readonly index: number;
  /** An image of the disk shares this object. */
  readonly position: { readonly history: number; index: number };
}

/** A recovery point. It stands for a snapshot, or for the files that lead to it from the point before. */
export interface SimPoint {
  readonly image: StoreImage;
  readonly position: BackendPosition;
  /** Of the entries since the point before, as far as the leader had them. */
  readonly digests: readonly EntryDigest[];
  readonly isSingleMember: boolean;
  /** Set by a fault. */
  isCorrupt: boolean;
}

export class SimBackup {
  readonly #random: Prng;
  /** The recovery points of the current history, the latest last. */
  #points: SimPoint[] = [];
  /** Changes when an upload does not continue the previous one. */
  #history = 0;
  /** The last write of the latest upload. */
  #lastVersion: Version | undefined;
  /** The cluster that made the latest upload. */
  #clusterId: ClusterId | undefined;
  /** The generations that have been uploaded. */
  readonly #generations = new Set<string>();
  #announcement: Announcement | undefined;
  isReachable = true;

  constructor(random: Prng) {
    this.#random = random;
  }

  get points(): readonly SimPoint[] {
    return this.#points;
  }

  get #latest(): SimPoint | undefined {
    return this.#points.at(-1);
  }

  get isEmpty(): boolean {
    return this.#latest === undefined;
  }

  /** The key of the write by which `isPartOf` recognizes the backup. */
  get lastKey(): string | undefined {
    return this.#lastVersion?.key;
  }

  /** The revision of the latest upload; 0 if there is none. */
  get revision(): number {
    return this.#latest?.position.revision ?? 0;
  }

  /** The position of the latest upload. */
  get position(): SimPosition {
    return { history: this.#history, index: this.#latest?.position.appliedIndex ?? 0 };
  }

  /** Saves a position for the leader's entries so far, unless an earlier one still waits for its upload. */
  announce(leader: SimMember): void {
    const { backupPosition, incarnation } = leader;
    const hasMadeLastUpload = isSameUpload(backupPosition, this.position) && !backupPosition!.isFromPeer;
    const index = intactStoreOf(leader).position.appliedIndex;
    const isDue = index > this.position.index && this.#announcementOf(leader) === undefined;
    if (!isDue || !hasMadeLastUpload) return;

    const position = { ...this.position };
    this.#announcement = { leader, incarnation, index, position };
    leader.backupPosition = position;
  }

  #announcementOf(leader: SimMember): Announcement | undefined {
    const announcement = this.#announcement;
    const isOwn = announcement?.leader === leader && announcement.incarnation === leader.incarnation;
    return isOwn && announcement.position.history === this.#history ? announcement : undefined;
  }

  /**
   * Uploads what the leader's backend holds, if the target is reachable.
   * @param entryAt Returns an entry of the leader's log.
   */
  upload(leader: SimMember, entryAt: (index: number) => Entry | undefined = () => undefined): void {
    const backend = intactStoreOf(leader);
    const { position } = backend;
    const lastVersion = lastVersionOf(backend);
    // The writer reads its files back, and replaces a broken chain.
    const isDue = position.revision > this.revision || (this.#latest?.isCorrupt && this.isPartOf(leader));
    if (!this.isReachable || lastVersion === undefined || !isDue) return;

    if (!this.isEmpty && !this.isPartOf(leader)) this.#startHistory();
    const digests: EntryDigest[] = [];
    for (let index: number = position.appliedIndex; index > this.position.index; index--) {
      const entry = entryAt(index);
      if (entry === undefined) break;
      digests.unshift(digestOf(entry));
    }

    const { cluster } = leader.server!;
    const image = intactCopyOf((leader.stores!.current as DurableStore).image);
    this.#points.push({
      image,
      position,
      digests,
      isSingleMember: cluster.voters().length === 1,
      isCorrupt: false,
    });
    this.#lastVersion = lastVersion;
    this.#clusterId = cluster.id;
    leader.backupPosition = this.position;

    const announcement = this.#announcementOf(leader);
    if (announcement !== undefined) announcement.position.index = announcement.index;
    this.#announcement = undefined;
  }

  #startHistory(): void {
    this.#history++;
    this.#points = [];
  }

  /** Records that the next upload is the first of a generation. */
  startGeneration(id: string): void {
    this.#generations.add(id);
  }

  /** Whether the member's store has the backup's last write. */
  isPartOf(member: SimMember): boolean {
    if (this.#lastVersion === undefined) return false;

    const { key, modRevision, value } = this.#lastVersion;
    const store = intactStoreOf(member);
    const revision = Math.max(modRevision, store.position.compactRevision) as Revision;
    const own = revision <= store.position.revision ? store.versionAt(key, revision) : undefined;
    return own !== undefined && own.modRevision >= modRevision && sameBytes(own.value!, value!);
  }

  /** As recovery/rebuild/backup-base.ts, whose comparison with the WAL it shares. */
  baseFor(member: SimMember, isSingle: boolean): BaseSource {
    const mayPassWal = ({ replacesRows }: WantedBase) =>
      isSingle && (member.history.kind === "in sync" || !replacesRows);

    const fetch: BaseSource["fetch"] = async (wanted, staging) => {
      await sleep(member.clock!, this.#random.below(600));
      if (!this.isReachable || this.isEmpty) throw new Error("the target is unreachable or empty");

      const [points, end] = [this.#points, this.position];
      const isOwn = member.backupPosition?.history === end.history;
      const parts = points.toReversed().map(({ position, digests, isCorrupt }) => ({
        index: position.appliedIndex,
        read: async () => (isCorrupt ? [] : digests),
      }));
      const shared = await sharedPrefix(wanted, parts, isOwn ? member.backupPosition!.index : 0);
      const isAhead = isOwn && !shared.hasForked && end.index > wanted.wal.end.index;
      const limit = isAhead && mayPassWal(wanted) ? end.index : shared.index;

      // Unlike real files, a point cannot be restored up to every entry, so empty ones at its end count too.
      const isShared = ({ position, digests }: SimPoint) =>
        position.appliedIndex <= limit ||
        (!shared.hasForked &&
          digests.findLast(({ checksum }) => checksum !== undefined)?.index === shared.index);
      const fitting = points.filter(
        (point) => isShared(point) && point.position.appliedIndex >= wanted.indexMin,
      );
      const point = fitting.findLast(({ isCorrupt }) => !isCorrupt);
      if (point !== undefined) return copyInto(await staging.createBackend(), point.image);

      const part = partOf(points, wanted.indexMin, limit);
      if (part !== undefined) return copyInto(await staging.createBackend(), part);

      throw fitting.length > 0
        ? new Error("a file is corrupt")
        : new UnfitBaseError("no recovery point fits");
    };
    return { name: "the backup", fetch };
  }

  /** Why the latest point must not replace the member's data; undefined if it may. */
  whyNoReplacement(
    { backupPosition }: SimMember,
    { revisionMin, authIndex = 0 }: RestoreOverStep,
  ): string | undefined {
    const latest = this.#latest;
    if (latest === undefined || backupPosition?.history !== this.#history)
      return "the backup has another history";
    if (latest.isCorrupt) return "a file is corrupt";
    if (!latest.isSingleMember) return "the backup belongs to a cluster of several members";
    if (latest.position.appliedIndex < authIndex && !hasAuth(latest.image))
      return "the backup ends before authentication was enabled";
    return this.revision < revisionMin ? "the backup lacks the last writes" : undefined;
  }

  /**
   * Never settles while the target is unreachable.
   * @param position The member's record of its uploads.
   */
  compare(
    data: Pick<VoterData, "clusterId" | "index" | "revision">,
    { since, generation }: HistoryState,
    position?: SimPosition,
  ): Promise<Comparison> {
    if (!this.isReachable) return new Promise(() => {});

    const isOwn = data.clusterId === this.#clusterId;
    if (!isOwn) return Promise.resolve({ staleness: undefined, ofCluster: [] });

    const { appliedIndex, revision } = this.#latest!.position;
    const ofCluster = [{ end: { timeline: "latest", index: appliedIndex }, revision }];

    // As in backup/compare.ts: chosen data replaces the backup, and a bump must not hide that the backup was
    // ahead of the data before it.
    const isUploaded = generation !== undefined && this.#generations.has(generation.id);
    const isChosen = generation?.isChosen === true;
    const end = (isChosen || !isUploaded ? since : undefined) ?? data;
    const isStale = (appliedIndex > end.index || revision > end.revision) && (!isChosen || isUploaded);
    if (!isStale) return Promise.resolve({ staleness: undefined, ofCluster });

    const hasWritten = "idleRevision" in end && data.revision > end.idleRevision;
    const reason = `the backup reaches entry ${appliedIndex}${hasWritten ? ownWrites : ""}`;
    const staleness = { reason, backupRevision: revision, requiredIndex: appliedIndex };

    // As in recovery/ask-backup.ts.
    const isOwnRecord = position?.history === this.#history && !position.isFromPeer;
    const lacksItsEnd = (since ?? data).index < appliedIndex;
    const isOwnUpload = isOwnRecord && appliedIndex <= position.index && lacksItsEnd;
    return Promise.resolve({ staleness, ofCluster, isOwnUpload });
  }

  /** Replaces the data of a member that has closed it with the latest readable point, in a new history. */
  async restoreInto(member: SimMember): Promise<void> {
    const { incarnation } = member;
    const restored = await this.#restoredDisks(member);
    if (member.incarnation !== incarnation) return new Promise(() => {});

    this.#uploadRestored(restored);
    this.#install(member, restored);
  }

  #restoredDisks(member: SimMember): Promise<RestoredDisks> {
    const point = this.#points.findLast(({ isCorrupt }) => !isCorrupt)!;
    return restoredDisks(member, point.image, this.revision);
  }

  #uploadRestored({ image, position, lastVersion }: RestoredDisks): void {
    this.#startHistory();
    this.#points.push({
      image: intactCopyOf(image),
      position,
      digests: [],
      isSingleMember: true,
      isCorrupt: false,
    });
    this.#lastVersion = lastVersion;
    this.#clusterId = undefined;
  }

  #install(member: SimMember, { disk, image }: RestoredDisks): void {
    member.replaceDisk(disk, { stores: [image], unfinished: undefined });
    member.backupPosition = this.position;
  }

  restorerOf(member: SimMember): SimRestorer {
    const clock = member.clock!;
    const pause = () => new Promise<void>((resolve) => clock.after(this.#random.below(600), resolve));
    return {
      isTargetEmpty: () => pause().then(() => this.isReachable && this.isEmpty),
      isReachable: () => this.isReachable,
      hasData: async () => false,
      run: async ({ signal, whenAllEmpty }) => {
        member.replaceDisk();
        const transfer = async () => {
          do {
            await whenAllEmpty();
            await pause();
            signal.throwIfAborted();
          } while (!this.isReachable);
        };
        await transfer();
        // An automatic restore skips no corrupt file.
        if (this.#latest === undefined || this.#latest.isCorrupt) return;

        const restored = await this.#restoredDisks(member);
        await transfer();
        this.#uploadRestored(restored);
        await pause();
        this.#install(member, restored);
      },
    };
  }
}

const intactStoreOf = ({ stores }: SimMember): Backend => (stores!.current as DurableStore).intact;

const intactCopyOf = (image: StoreImage): StoreImage => ({ ...emptyImage(), written: [...image.written] });

/** The last write of a client that the backend still has. */
function lastVersionOf(backend: Backend): Version | undefined {
  const options = { atRevision: backend.position.revision, limit: Number.MAX_SAFE_INTEGER, keysOnly: false };
  const versions = backend.scan({ from: "\0", to: undefined }, options);
  return versions.reduce<Version | undefined>(
    (a, b) => (a && a.modRevision > b.modRevision ? a : b),
    undefined,
  );
}

/** Restores the point after `limit` in part, if one of its writes ends between `indexMin` and there. */
function partOf(points: readonly SimPoint[], indexMin: number, limit: number): StoreImage | undefined {
  const next = points.find(({ position }) => position.appliedIndex > limit);
  if (next === undefined || next.isCorrupt) return undefined;

  const memtables = next.image.written.flatMap((step) => ("memtable" in step ? [step] : []));
  const written = memtables.filter(({ memtable }) => memtable.appliedIndex <= limit);
  const index = written.at(-1)?.memtable.appliedIndex ?? 0;
  return index > 0 && index >= indexMin ? { ...emptyImage(), written } : undefined;
}

async function copyInto(backend: Backend, { written }: StoreImage): Promise<Backend> {
  await Promise.all(written.map((step) => ("memtable" in step ? backend.write(step.memtable) : undefined)));
  await backend.sync();
  return backend;
}

interface RestoredDisks {
  readonly disk: FaultDisk;
  readonly image: StoreImage;
  readonly position: BackendPosition;
  readonly lastVersion: Version | undefined;
}

async function restoredDisks(
  member: SimMember,
  from: StoreImage,
  backupRevision: number,
): Promise<RestoredDisks> {
  const image = intactCopyOf(from);
  const store = await openDurableStore(image, async () => {});
  const { revision } = store.position;

  const members = initialMembers(new Map([[member.name, [member.peerUrl]]]), `restored ${revision}`);
  const local = members[0]!;
  const confState = { ...emptyConfState, voters: [local.id] };
  const cluster = { members, local, confState };
  const bump = revisionBump * Math.ceil((backupRevision - revision) / revisionBump + 0.5);
  const position = await finalizeBackend(store, clusterRows(cluster), bump);
  await store.sync();

  const disk = await diskWithWal(cluster, position, member.clock!);
  return { disk, image, position: store.position, lastVersion: lastVersionOf(store) };
}

/** Returns a disk with the WAL of a member that was restored to `position`. */
export function diskWithWal(
  { members, local, confState }: NewCluster,
  position: Omit<FilledStore, "cluster">,
  clock: Clock = systemClock,
): Promise<FaultDisk> {
  const clusterId = computeClusterId(
    sha1,
    members.map(({ id }) => id),
  );
  return diskWithWalOf({ localId: local.id, clusterId }, confState, position, clock);
}

async function diskWithWalOf(
  { localId, clusterId }: { readonly localId: MemberId; readonly clusterId: ClusterId },
  confState: NewCluster["confState"],
  { index, term, currentTerm = term }: Omit<FilledStore, "cluster">,
  clock: Clock,
): Promise<FaultDisk> {
  const disk = new FaultDisk();
  const options = {
    dir: "log",
    metadata: encodeLogMetadata({ nodeId: localId, clusterId }),
    disk,
    clock,
    segmentBytes: 32 * 1024,
    random: () => 1,
  };
  const { wal } = await openWal(options, 0 as RaftIndex);
  const batch = {
    snapshot: { index, term, confState },
    entries: [],
    hardState: { term: currentTerm, vote: noMember, commit: index },
  };
  await saveToWal(wal, { ...batch, mustSync: true });
  await wal.close();
  return disk;
}
