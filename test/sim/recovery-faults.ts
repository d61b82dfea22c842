/**
 * The faults from which a member of a cluster recovers by itself: its data becomes corrupt or is deleted, its
 * disk fills up, and it crashes in the middle of a snapshot's installation or of a rejoin.
 */

import type { Prng } from "../../src/lib/testing/prng.ts";
import type { BinaryKey } from "../../src/storage/backend/backend.ts";
import { BackendCorruptError, unlessCorrupt } from "../../src/storage/backend/errors.ts";
import type { Faults } from "./faults.ts";
import type { DurableStore } from "./world/durable-store.ts";
import type { SimCluster } from "./world/sim-cluster.ts";
import { SimDiskSpace } from "./world/sim-disk-space.ts";
import type { SimMember } from "./world/sim-member.ts";

const dataFaultKinds = ["corrupt rows", "corrupt at a start", "deleted directory"] as const;
type DataFaultKind = (typeof dataFaultKinds)[number];
type RecoveryFaultKind = DataFaultKind | "full disk" | "crash in a snapshot" | "crash in a rejoin";

/** The log messages that start a step, and the longest time that the step usually takes. */
const interruptions: ReadonlyMap<string, { readonly kind: RecoveryFaultKind; readonly withinMs: number }> =
  new Map([
    ["receiving database snapshot", { kind: "crash in a snapshot", withinMs: 15 }],
    [
      "this member cannot use its data, and requests a copy from its peers",
      { kind: "crash in a rejoin", withinMs: 3_000 },
    ],
    ["added a member as a learner", { kind: "crash in a rejoin", withinMs: 20 }],
  ]);

/** Most members repair themselves from a peer, so few seeds have a rejoin before the faults end. */
const interruptedRejoinShare = 0.8;
const everyMs = 4_000;
/** Without `auto`, an operator repairs a corrupt member this long after the other faults have ended. */
const operatorMs = 20_000;

export interface RecoveryFaultsOptions {
  readonly cluster: SimCluster;
  readonly faults: Faults;
  readonly random: Prng;
  readonly isAuto: boolean;
  /** Whether the cluster can lose the data of one more member. */
  readonly canSpareOne: () => boolean;
  /** The keys that clients have used. */
  readonly keys: () => Iterable<BinaryKey>;
}

export class RecoveryFaults {
  readonly counts = new Map<RecoveryFaultKind, number>();
  readonly #options: RecoveryFaultsOptions;
  /** The keys that have been corrupted in a store. */
  readonly #corrupted = new Map<SimMember, readonly BinaryKey[]>();

  constructor(options: RecoveryFaultsOptions) {
    this.#options = options;
  }

  /** Call it before the members start. */
  start(): void {
    const { cluster, random } = this.#options;
    for (const member of cluster.members) member.space = new SimDiskSpace(member);

    const interruptedShare = random.pick([0, 0.2, 0.5]);
    cluster.onMessage = (member, message) => {
      const step = interruptions.get(message);
      if (step === undefined) return;

      const share = step.kind === "crash in a rejoin" ? interruptedRejoinShare : interruptedShare;
      if (random.chance(share)) this.#interrupt(member, step.kind, step.withinMs);
    };
    this.#schedule();
    this.#scheduleReads();
  }

  /** Frees the disks. Corruption stays: with `auto`, its member must heal by itself. */
  stop(): void {
    const { cluster, isAuto } = this.#options;
    for (const { space } of cluster.members) space?.free();
    if (isAuto) return;

    cluster.events.after(operatorMs, () => {
      for (const member of cluster.members.filter(({ hasUnusableData }) => hasUnusableData)) {
        member.crash("kill");
        member.repairData();
        member.start();
      }
    });
  }

  #schedule(): void {
    const { cluster, faults, random } = this.#options;
    cluster.events.after(random.float() * 2 * everyMs, () => {
      if (faults.isStopped) return;

      const kind = random.pick([...dataFaultKinds, "full disk"] as const);
      const isInjected = !faults.isHeld() && (kind === "full disk" ? this.#fill() : this.#damage(kind));
      if (isInjected) this.#count(kind);
      this.#schedule();
    });
  }

  /** Another program fills one disk or all, and may keep taking what the member frees. */
  #fill(): boolean {
    const { cluster, faults, random } = this.#options;
    const victims = random.chance(0.2) ? cluster.members : [random.pick(cluster.members)];
    const leftBytes = random.pick([0, 20_000]);
    const endMs = cluster.events.nowMs + random.below(10_000);
    const isPersistent = random.chance(0.7);

    const fill = () => {
      if (faults.isStopped || cluster.events.nowMs >= endMs) return;
      for (const { space } of victims) space?.fill(leftBytes);
      if (isPersistent) cluster.events.after(random.below(20), fill);
    };
    fill();
    cluster.events.after(endMs - cluster.events.nowMs, () => {
      for (const { space } of victims) space?.free();
    });
    return true;
  }

  #damage(kind: DataFaultKind): boolean {
    const { cluster, random, isAuto, canSpareOne, keys } = this.#options;
    const { leader } = cluster;
    const victim = leader !== undefined && random.chance(0.4) ? leader : random.pick(cluster.members);
    const isReplaceable = isAuto || kind !== "deleted directory";
    if (!victim.isUp || victim.isStopping || !isReplaceable || !canSpareOne()) return false;

    if (kind === "deleted directory") victim.deleteDirectory();
    if (kind === "corrupt at a start") {
      victim.crash("power");
      victim.startError = new BackendCorruptError("store", "members", "a row fails its checksum");
      victim.start();
    }
    if (kind === "corrupt rows") {
      const store = victim.stores!.current as DurableStore;
      const stored = [...keys()].filter(
        (key) => store.intact.versionAt(key, store.position.revision)?.value?.length,
      );
      if (stored.length === 0) return false;

      for (const key of stored) store.corrupt(key);
      victim.server!.store.dropCaches();
      this.#corrupted.set(victim, stored);
    }

    victim.hasLostDatabase ||= kind !== "deleted directory";
    return true;
  }

  /** Stands for the clients that keep reading a corrupt row after the workload has moved on to other keys. */
  #scheduleReads(): void {
    this.#options.cluster.events.after(1_000, () => {
      for (const [member, keys] of this.#corrupted) {
        if (!member.hasUnusableData) this.#corrupted.delete(member);
        else if (member.isUp) member.clock!.run(() => this.#read(member, keys));
      }
      this.#scheduleReads();
    });
  }

  #read(member: SimMember, keys: readonly BinaryKey[]): void {
    const store = member.stores!.current;
    const isReadable = (key: BinaryKey) =>
      unlessCorrupt(() => [store.versionAt(key, store.position.revision)]);

    // Clients have deleted all of those keys since, and a compaction will remove their rows.
    if (!member.failsReads && keys.every(isReadable)) member.repairData();
  }

  /**
   * The leader logs the addition of a learner, and the member that joins is then about to set its data aside.
   */
  #interrupt(logger: SimMember, kind: RecoveryFaultKind, withinMs: number): void {
    const { cluster, faults, random } = this.#options;
    const isJoining = ({ isRunning, isUp, hasUnusableData }: SimMember) =>
      isRunning && !isUp && hasUnusableData;
    const victim = kind === "crash in a rejoin" ? cluster.members.find(isJoining) : logger;
    if (victim === undefined) return;

    cluster.events.after(random.float() * withinMs, () => {
      if (faults.isStopped || faults.isHeld() || !victim.isRunning) return;

      victim.crash(random.pick(["kill", "power"] as const));
      this.#count(kind);
      cluster.events.after(random.below(1_000), () => victim.start());
    });
  }

  #count(kind: RecoveryFaultKind): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
  }
}
