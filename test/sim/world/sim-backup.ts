/**
 * A model of a backup target and of the automatic restore from it. It holds one key; the `backup` suite tests
 * the real files.
 */
import { finalizeBackend, revisionBump } from "../../../src/backup/restore/restore-backup.ts";
import { encodeLogMetadata } from "../../../src/codec/log-metadata.ts";
import { emptyConfState } from "../../../src/codec/raftpb/entry.ts";
import type { Clock } from "../../../src/lib/clock.ts";
import { type ClusterId, noMember, type RaftIndex, type Revision } from "../../../src/lib/ids.ts";
import type { Prng } from "../../../src/lib/prng.ts";
import { systemClock } from "../../../src/lib/runtime/system-clock.ts";
import { FaultDisk } from "../../../src/lib/testing/fault-disk.ts";
import type { Comparison } from "../../../src/recovery/facts.ts";
import { initialMembers, sha1 } from "../../../src/replication/initial-members.ts";
import type { SupervisedTask } from "../../../src/replication/raft/auto/supervise.ts";
import type { VoterData } from "../../../src/replication/raft/start/bootstrap.ts";
import { clusterRows, type FilledStore, type NewCluster } from "../../../src/server/datadir/new-member.ts";
import { computeClusterId } from "../../../src/state/membership/member.ts";
import type { BackendPosition, Version } from "../../../src/storage/backend/backend.ts";
import { openWal } from "../../../src/storage/wal/open.ts";
import { emptyImage, openDurableStore } from "./durable-store.ts";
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
  isReachable = true;

  constructor(random: Prng) {
    this.#random = random;
  }

  get isEmpty(): boolean {
    return this.#latest === undefined;
  }

  /** Uploads what the leader's backend holds, if the target is reachable. */
  upload(leader: SimMember): void {
    const backend = leader.stores!.current;
    const { position } = backend;
    const version = backend.versionAt(backedUpKey, position.revision);
    const isLater = position.revision > (this.#latest?.position.revision ?? 0);
    if (!this.isReachable || version === undefined || !isLater) return;

    this.#latest = { version, position };
    this.#clusterId = leader.server!.cluster.id;
  }

  /** Never settles while the target is unreachable. */
  compare({ clusterId, index }: VoterData): Promise<Comparison> {
    if (!this.isReachable) return new Promise(() => {});

    const end = clusterId === this.#clusterId ? this.#latest!.position : undefined;
    if (end === undefined || end.appliedIndex <= index)
      return Promise.resolve({ staleness: undefined, ofCluster: [] });

    const reason = `the backup reaches entry ${end.appliedIndex}`;
    const staleness = { reason, backupRevision: end.revision, requiredIndex: end.appliedIndex };
    return Promise.resolve({ staleness, ofCluster: [] });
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
export async function diskWithWal(
  { members, local, confState }: NewCluster,
  { index, term, currentTerm = term }: Omit<FilledStore, "cluster">,
  clock: Clock = systemClock,
): Promise<FaultDisk> {
  const disk = new FaultDisk();
  const clusterId = computeClusterId(
    sha1,
    members.map(({ id }) => id),
  );
  const options = {
    dir: "log",
    metadata: encodeLogMetadata({ nodeId: local.id, clusterId }),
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
