/**
 * Additional faults for clusters with `--initial-cluster-state auto`: disks are lost, rolled back or
 * temporarily unmounted, addresses change, and the cluster grows and shrinks. No more disks are lost at once
 * than the cluster tolerates: one of three, two of five.
 */
import type { MemberId } from "../../src/lib/ids.ts";
import type { Prng } from "../../src/lib/testing/prng.ts";
import type { Faults } from "./faults.ts";
import type { SimCluster } from "./world/sim-cluster.ts";
import type { SimMember } from "./world/sim-member.ts";

const autoFaultKinds = [
  "lost disk",
  "disk rollback",
  "disks not mounted",
  "address change",
  "scale up",
  "scale down",
  "duplicate name",
] as const;
export type AutoFaultKind = (typeof autoFaultKinds)[number];

const membersMax = 5;
const membersMin = 3;

export interface AutoFaultPlan {
  readonly kinds?: readonly AutoFaultKind[] | undefined;
  /** Mean simulated time between faults. */
  readonly everyMs?: number;
}

export class AutoFaults {
  readonly #cluster: SimCluster;
  readonly #faults: Faults;
  readonly #random: Prng;
  readonly #kinds: readonly AutoFaultKind[];
  readonly #everyMs: number;
  readonly counts = new Map<AutoFaultKind, number>();
  /** Members that are being removed or have been removed. */
  readonly #leaving = new Set<SimMember>();
  #left: { readonly member: SimMember; readonly id: MemberId } | undefined;
  #moves = 0;
  /** The member whose name is also used by a second host. */
  #doubled: SimMember | undefined;
  #grown = 0;

  constructor(
    cluster: SimCluster,
    faults: Faults,
    random: Prng,
    { kinds = autoFaultKinds, everyMs = 4_000 }: AutoFaultPlan = {},
  ) {
    this.#kinds = kinds;
    this.#everyMs = everyMs;
    this.#cluster = cluster;
    this.#faults = faults;
    this.#random = random;
  }

  start(): void {
    this.#cluster.events.after(this.#random.float() * 2 * this.#everyMs, () => {
      if (this.#faults.isStopped) return;
      const kind = this.#random.pick(this.#kinds);
      if (!this.#faults.isHeld() && this.#inject(kind))
        this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
      this.start();
    });
  }

  get #members(): readonly SimMember[] {
    return this.#cluster.members.filter((member) => !this.#leaving.has(member));
  }

  /** Voters that have their data. */
  get #healthyVoters(): readonly SimMember[] {
    const voters =
      this.#cluster.leader?.server?.cluster.members().filter(({ isLearner }) => !isLearner) ?? [];
    return this.#members.filter((member) => {
      const hasData = member.hasItsDisks && !member.hasUnusableData;
      const isRecovering = member.isRepairedButNotStarted || member.node?.isRecovering === true;
      return hasData && !isRecovering && voters.some(({ id }) => id === member.id);
    });
  }

  /** Whether no member is being replaced or added, so that the cluster can lose one. */
  get canSpareOne(): boolean {
    return this.#healthyVoters.length === this.#members.length;
  }

  /** Whether a voter can also lose its data. One that has stopped before its removal has failed already. */
  get canLoseData(): boolean {
    return this.canSpareOne && !this.#isMissed;
  }

  /** Returns false if the fault cannot be injected now. */
  #inject(kind: AutoFaultKind): boolean {
    switch (kind) {
      case "lost disk":
        return this.#loseDisk();
      case "disk rollback":
        return this.#rollBack();
      case "disks not mounted":
        return this.#unmount();
      case "address change":
        return this.#move();
      case "scale up":
        return this.#grow();
      case "scale down":
        return this.#leave();
      case "duplicate name":
        return this.#double();
    }
  }

  #loseDisk(): boolean {
    const healthy = this.#healthyVoters;
    if (this.#isMissed || healthy.length - 1 <= this.#members.length / 2) return false;
    const victim = this.#random.pick(healthy);
    victim.crash("power");
    victim.loseDisk();
    this.#startLater([victim]);
    return true;
  }

  /**
   * Lets the leader commit with a bare quorum that includes the victim, then rolls back the victim's disk.
   * Only the leader can detect the rollback, so it stays reachable until the victim has polled it, and may be
   * partitioned afterwards.
   */
  #rollBack(): boolean {
    const { leader, network, events } = this.#cluster;
    const victim = this.#random.pick(this.#members);
    if (!this.canSpareOne || leader === undefined || victim === leader || !victim.isUp) return false;
    let isOver = false;
    this.#faults.holdWhile(() => !isOver);
    victim.crash("kill");
    victim.keepImage();
    victim.start();
    const others = this.#members.filter((member) => member !== victim && member !== leader);
    for (const member of others.slice(0, Math.floor((this.#members.length - 1) / 2))) this.#cutOff(member);
    events.after(500 + this.#random.below(5_000), () => {
      network.heal();
      // Another member may have been replaced meanwhile.
      if (!this.#faults.isStopped && leader === this.#cluster.leader && this.canSpareOne) {
        victim.crash("kill");
        victim.rollBack();
        victim.start();
        if (this.#random.chance(0.7)) this.#cutOffWhenUp(leader, victim);
      }
      events.after(3_000, () => {
        network.heal();
        isOver = true;
      });
    });
    return true;
  }

  #cutOffWhenUp(leader: SimMember, member: SimMember): void {
    if (this.#faults.isStopped) return;
    if (member.server === undefined)
      this.#cluster.events.after(0.1, () => this.#cutOffWhenUp(leader, member));
    else this.#cutOff(leader);
  }

  #cutOff(member: SimMember): void {
    const { members, network } = this.#cluster;
    for (const other of members.filter((one) => one !== member)) {
      network.cut(member, other);
      network.cut(other, member);
    }
  }

  /**
   * Simulates a power failure after which some members start with empty data directories and some stay down.
   * All disks are mounted again later.
   */
  #unmount(): boolean {
    if (!this.canSpareOne) return false;
    const members = this.#members;
    for (const member of members) member.crash("power");
    // One member keeps its data, because a cluster with only empty directories is indistinguishable from a
    // new one. It must not be the duplicated member: while it is down, its empty twin would respond under its
    // name.
    const witness = this.#random.pick(members.filter((member) => member !== this.#doubled));
    const without = members.filter((member) => member !== witness && this.#random.chance(0.7));
    for (const member of without) {
      member.unmount();
    }
    this.#startLater(members.filter((member) => member !== witness || this.#random.chance(0.5)));
    this.#cluster.events.after(1_000 + this.#random.below(6_000), () => {
      for (const member of members) member.crash("kill");
      for (const member of without) member.mount();
      this.#startLater(members);
    });
    return true;
  }

  #move(): boolean {
    const { members } = this.#cluster;
    const before = this.#members.map(({ peerUrl }) => peerUrl);
    const isExchange = this.#random.chance(0.5);
    this.#moves++;
    const urls = isExchange
      ? [...before.slice(1), before[0]!]
      : this.#members.map(({ name }) => `http://${name}-${this.#moves}:2380`);
    for (const member of members) member.crash("power");
    this.#cluster.moveAll(new Map(this.#members.map(({ name }, at) => [name, urls[at]!])));
    this.#startLater(this.#members);
    return true;
  }

  #grow(): boolean {
    if (this.#members.length >= membersMax || !this.canSpareOne) return false;
    this.#cluster.grow(`g${++this.#grown}`).start();
    return true;
  }

  /**
   * Like `etclite ctl member leave`: retries the removal until it succeeds, and never restarts the member.
   */
  #leave(): boolean {
    if (this.#members.length <= membersMin || !this.canSpareOne) return false;
    const victim = this.#random.pick(this.#members);
    const id = victim.id!;
    this.#leaving.add(victim);
    this.#left = { member: victim, id };
    victim.staysDown = true;
    const attempt = () => {
      const server = this.#cluster.leader?.server;
      const isRemoved = server?.cluster.isRemoved(id) === true;
      // The member exits once its peers have applied the removal.
      victim.isGone = isRemoved && !victim.isRunning;
      if (victim.isGone) return;
      if (!isRemoved) server?.log.reconfiguration?.remove(id).catch(() => {});
      this.#cluster.events.after(500, attempt);
    };
    attempt();
    return true;
  }

  /**
   * Whether the last removed member is down while some peers have not applied its removal. For those peers it
   * is a failed voter.
   */
  get #isMissed(): boolean {
    if (this.#left === undefined || this.#left.member.isRunning) return false;
    const { id } = this.#left;
    return this.#members.some(({ server }) => server?.cluster.isRemoved(id) !== true);
  }

  /**
   * Starts a second host cloned from a member's image. Only one of the two may be a member, and neither may
   * evict the other.
   */
  #double(): boolean {
    if (this.#doubled !== undefined || !this.canSpareOne) return false;
    const member = this.#random.pick(this.#members);
    const twin = this.#cluster.twin(member, `http://${member.name}-double:2380`);
    this.#leaving.add(twin);
    this.#doubled = member;
    twin.start();
    return true;
  }

  #startLater(members: readonly SimMember[]): void {
    for (const member of members) {
      this.#cluster.events.after(this.#random.below(2_000), () => member.start());
    }
  }
}
