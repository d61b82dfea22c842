/**
 * Disks that lose WAL writes after reporting them durable. Each fault leaves evidence, in the store, the WAL
 * or the leader, and a copy of every applied entry. Without either, no algorithm can keep the guarantees.
 */
import type { Prng } from "../../src/lib/testing/prng.ts";
import type { Truth } from "./check/truth.ts";
import type { Faults } from "./faults.ts";
import type { SimCluster } from "./world/sim-cluster.ts";
import type { SimMember } from "./world/sim-member.ts";

export const tailFaultKinds = [
  "lost WAL tail",
  "lost WAL tails on all but one",
  "lost WAL and store tails",
  "corrupt WAL",
] as const;
export type TailFaultKind = (typeof tailFaultKinds)[number];

/** The offset after a segment's first frame. Without that frame, a member may not know its ID. */
const firstFrameEndMax = 512;

export interface LostTailsOptions {
  readonly cluster: SimCluster;
  readonly faults: Faults;
  readonly truth: Truth;
  readonly random: Prng;
}

export class LostTails {
  readonly counts = new Map<TailFaultKind, number>();
  readonly #options: LostTailsOptions;

  constructor(options: LostTailsOptions) {
    this.#options = options;
  }

  /** Saves the members' disks, and a little later returns some of them to that state. */
  start(): void {
    const { cluster, faults, random } = this.#options;
    const savedIndexes = new Map<SimMember, number>();
    for (const member of this.#areAllIntact ? cluster.members.filter(({ isUp }) => isUp) : []) {
      member.keepImage();
      savedIndexes.set(member, member.node!.lastIndex);
    }
    cluster.events.after(200 + random.below(2_000), () => {
      if (faults.isStopped) return;
      const kind = random.pick(tailFaultKinds);
      if (!faults.isHeld() && this.#inject(kind, savedIndexes))
        this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
      this.start();
    });
  }

  get #areAllIntact(): boolean {
    return this.#options.cluster.members.every(({ isGone, hasLostWrites }) => isGone || !hasLostWrites);
  }

  #inject(kind: TailFaultKind, savedIndexes: ReadonlyMap<SimMember, number>): boolean {
    const { cluster, truth, random } = this.#options;
    // A sole voter has no peer to recover from.
    if (cluster.running.some(({ node }) => (node?.confState.voters.length ?? 0) < 2)) return false;
    // A removed member exits, and may have the only other copy of its removal.
    const isRemoved = ({ id }: SimMember) =>
      cluster.running.some(({ server }) => server?.cluster.isRemoved(id!));
    if (cluster.running.some(isRemoved)) return false;
    const isStoreAhead = (member: SimMember) =>
      member.isUp && member.stores!.current.position.appliedIndex > savedIndexes.get(member)!;
    // What a solo leader loses is gone for good, until its peer has an entry of a later term.
    const soloTerm = cluster.witness?.grantedTerm;
    if (soloTerm && !cluster.members.every(({ isUp, node }) => isUp && node!.lastTerm > soloTerm))
      return false;
    const candidates = [...savedIndexes.keys()].filter(isStoreAhead);
    if (candidates.length === 0) return false;
    const victim = random.pick(candidates);
    if (kind === "lost WAL and store tails") return this.#rollBack(victim);
    if (kind === "corrupt WAL") return this.#corrupt(victim);
    const isSiteWide = kind === "lost WAL tails on all but one";
    if (
      isSiteWide &&
      (victim.node!.appliedIndex < truth.index || !victim.node!.confState.voters.includes(victim.id!))
    )
      return false;
    const victims = isSiteWide ? candidates.filter((member) => member !== victim) : [victim];
    for (const member of isSiteWide ? cluster.running : victims) this.#restart(member);
    for (const member of victims) member.rollBackWal();
    return victims.length > 0;
  }

  #restart(member: SimMember): void {
    const { cluster, random } = this.#options;
    member.crash("kill");
    cluster.events.after(random.below(1_500), () => member.start());
  }

  /** Flips a bit of the latest segment. */
  #corrupt(member: SimMember): boolean {
    const path = member.disk.paths().findLast((name) => name.endsWith(".wal"))!;
    const bytes = member.disk.contentOf(path);
    // The last bytes may belong to a write that is in flight.
    const end = bytes.findLastIndex((byte) => byte !== 0) - firstFrameEndMax;
    if (end <= firstFrameEndMax) return false;
    this.#restart(member);
    bytes[firstFrameEndMax + this.#options.random.below(end - firstFrameEndMax)]! ^= 0x10;
    member.disk.put(path, bytes);
    member.hasLostWrites = true;
    return true;
  }

  /** Only the leader's heartbeat reveals this loss, so other faults wait until it has arrived. */
  #rollBack(member: SimMember): boolean {
    const { cluster, faults } = this.#options;
    const { leader, network, events } = cluster;
    const isCalm = cluster.running.every(({ node, clock }) => node?.hasLeaderContact && !clock!.isFrozen);
    if (leader === undefined || leader === member || !network.isFullyConnected || !isCalm) return false;
    const endMs = events.nowMs + 1_000;
    faults.holdWhile(() => events.nowMs < endMs);
    member.crash("kill");
    member.rollBack();
    member.start();
    return true;
  }
}
