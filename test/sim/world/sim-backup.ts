/**
 * A model of a backup target and of the automatic restore from it. It holds one key; the `backup` suite tests
 * the real files.
 */
import { finalizeBackend, revisionBump } from "../../../src/backup/restore/restore-backup.ts";
import { encodeLogMetadata } from "../../../src/codec/log-metadata.ts";
import { emptyConfState } from "../../../src/codec/raftpb/entry.ts";
import { sameBytes } from "../../../src/lib/bytes.ts";
import type { Clock } from "../../../src/lib/clock.ts";
import {
  type ClusterId,
  type MemberId,
  noMember,
  type RaftIndex,
  type Revision,
} from "../../../src/lib/ids.ts";
import type { Prng } from "../../../src/lib/prng.ts";
import { systemClock } from "../../../src/lib/runtime/system-clock.ts";
import { FaultDisk } from "../../../src/lib/testing/fault-disk.ts";
import type { Comparison } from "../../../src/recovery/facts.ts";
import { initialMembers, sha1 } from "../../../src/replication/initial-members.ts";
import type { SupervisedTask } from "../../../src/replication/raft/auto/supervise.ts";
import { bumpRevision, type RevisionBump } from "../../../src/replication/raft/revision-bump.ts";
import type { VoterData } from "../../../src/replication/raft/start/bootstrap.ts";
import { afterBump, type HistoryState } from "../../../src/server/datadir/history-state.ts";
import { clusterRows, type FilledStore, type NewCluster } from "../../../src/server/datadir/new-member.ts";
import { computeClusterId } from "../../../src/state/membership/member.ts";
import type { Backend, BackendPosition, Version } from "../../../src/storage/backend/backend.ts";
import { openWal } from "../../../src/storage/wal/open.ts";
import { type DurableStore, emptyImage, openDurableStore } from "./durable-store.ts";
import { imagesAfterKill } from "./sim-backend-pair.ts";
import type { SimMember } from "./sim-member.ts";

export const backedUpKey = "key";

export interface SimRestorer extends SupervisedTask<void> {
  isTargetEmpty(): Promise<boolean>;
  isReachable(): boolean;
}

export class SimBackup {
  readonly #random: Prng;
  #latest: { readonly version: Version; readonly position: BackendPosition } | undefined;
  /** The cluster that made the latest upload. */
  #clusterId: ClusterId | undefined;
  /** The generations that have been uploaded. */
  readonly #generations = new Set<string>();
  isReachable = true;

  constructor(random: Prng) {
    this.#random = random;
  }

  get isEmpty(): boolean {
    return this.#latest === undefined;
  }

  /** The revision of the latest upload; 0 if there is none. */
  get revision(): number {
    return this.#latest?.position.revision ?? 0;
  }

  /** The value of the latest upload. */
  get value(): Uint8Array | undefined {
    return this.#latest?.version.value;
  }

  /** Uploads what the leader's backend holds, if the target is reachable. */
  upload(leader: SimMember): void {
    const backend = intactStoreOf(leader);
    const { position } = backend;
    const version = backend.versionAt(backedUpKey, position.revision);
    const isLater = position.revision > this.revision;
    if (!this.isReachable || version === undefined || !isLater) return;

    this.#latest = { version, position };
    this.#clusterId = leader.server!.cluster.id;
  }

  /** Records that the next upload is the first of a generation. */
  startGeneration(id: string): void {
    this.#generations.add(id);
  }

  /** Whether the member's store has the backup's last write. */
  isPartOf(member: SimMember): boolean {
    if (this.#latest === undefined) return false;

    const { modRevision, value } = this.#latest.version;
    const store = intactStoreOf(member);
    const revision = Math.max(modRevision, store.position.compactRevision) as Revision;
    const own = revision <= store.position.revision ? store.versionAt(backedUpKey, revision) : undefined;
    return own !== undefined && sameBytes(own.value!, value!);
  }

  /** Never settles while the target is unreachable. */
  compare(
    data: Pick<VoterData, "clusterId" | "index" | "revision">,
    { since, generation }: HistoryState,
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

    const reason = `the backup reaches entry ${appliedIndex}`;
    const staleness = { reason, backupRevision: revision, requiredIndex: appliedIndex };
    return Promise.resolve({ staleness, ofCluster });
  }

  /** Replaces the data of a member that has closed it, and starts a new history. */
  async restoreInto(member: SimMember): Promise<void> {
    const { version } = this.#latest!;
    const { incarnation } = member;
    const { disk, image, position } = await restoredDisks(member, version, this.#latest!.position);
    if (member.incarnation !== incarnation) return new Promise(() => {});

    this.#latest = { version, position };
    this.#clusterId = undefined;
    member.replaceDisk(disk, { stores: [image], unfinished: undefined });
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
        if (this.#latest === undefined) return;
        const { version } = this.#latest;
        const { disk, image, position } = await restoredDisks(member, version, this.#latest.position);
        await transfer();
        this.#latest = { version, position };
        this.#clusterId = undefined;
        await pause();
        member.replaceDisk(disk, { stores: [image], unfinished: undefined });
      },
    };
  }
}

const intactStoreOf = ({ stores }: SimMember): Backend => (stores!.current as DurableStore).intact;

/** A model of the repair of a member whose WAL is lost: it keeps the store, and bumps the revision. */
export async function rebuildWithoutWal(member: SimMember, generationId: string): Promise<void> {
  const { incarnation, history } = member;
  const [image] = imagesAfterKill(member.images).stores;
  const store = await openDurableStore(image!, async () => {});
  let made: RevisionBump | undefined;
  const onBump = async (bump: RevisionBump) => {
    made = bump;
  };
  await bumpRevision(store, member.node!.term, { onBump });

  const { appliedIndex: index, appliedTerm: term } = store.position;
  const ids = member.lastIds!;
  const confState = { ...emptyConfState, voters: [ids.localId] };
  const disk = await diskWithWalOf(ids, confState, { index, term }, member.clock!);
  if (member.incarnation !== incarnation) return;

  member.replaceDisk(disk, { stores: [image!], unfinished: undefined });
  member.history = afterBump(history, made!, generationId);
}

async function restoredDisks(member: SimMember, version: Version, from: BackendPosition) {
  const image = emptyImage();
  const store = await openDurableStore(image, async () => {});
  await store.write({
    ...from,
    compactRevision: 0 as Revision,
    versions: [version],
    meta: [],
    isImport: true,
  });
  const members = initialMembers(new Map([[member.name, [member.peerUrl]]]), `restored ${from.revision}`);
  const local = members[0]!;
  const confState = { ...emptyConfState, voters: [local.id] };
  const cluster = { members, local, confState };
  const position = await finalizeBackend(store, clusterRows(cluster), revisionBump);
  await store.sync();
  return { disk: await diskWithWal(cluster, position, member.clock!), image, position: store.position };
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
  await new Promise((resolve) => wal.save({ ...batch, mustSync: true }, resolve));
  await wal.close();
  return disk;
}
