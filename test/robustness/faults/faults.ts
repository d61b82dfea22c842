/**
 * Seeded fault injection: kills, pauses, network partitions, full disks and database faults, several at a
 * time.
 */
import { rmSync } from "node:fs";
import type { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import type { CutKind, PeerNetwork } from "../../framework/cluster/peer-network.ts";
import type { SharedDatabase } from "../../framework/cluster/shared-database.ts";
import type { SmallDisk } from "../../framework/cluster/small-disk.ts";
import type { Random } from "../../framework/random.ts";
import { describeExit } from "../../framework/server-process.ts";
import type { TestWitness } from "../witness/test-witness.ts";
import { DatabaseFaults } from "./database-faults.ts";

/** The cluster and network into which faults are injected. */
export interface NemesisContext {
  readonly cluster: Cluster;
  readonly network: PeerNetwork;
  /** Set if the members use a shared log. */
  readonly database?: SharedDatabase | undefined;
  readonly witness?: TestWitness | undefined;
  readonly random: Random;
  readonly log: (line: string) => void;
}

/** Disrupts a cluster while clients use it. */
export interface Nemesis {
  /** Number of disruptions per kind. */
  readonly counts: ReadonlyMap<string, number>;
  readonly quorumTimes: readonly QuorumTime[];
  /** Resolves when the disruption is over and all expected members are running. */
  run(): Promise<void>;
  /** Ends the disruption early. */
  stop(): void;
}

/** A fault that is currently in effect. */
interface Active {
  readonly kind: string;
  readonly untilMs: number;
  readonly member: ClusterMember | undefined;
  heal(): Promise<void> | void;
}

const killAll = "kill all";
const atOnceMax = 3;
/** Random rolls (0 to 99) below this value select a process fault; the rest select a network partition. */
const partitionRollMin = 55;
/** After this long without a quorum, a fault is healed early, because a run without progress tests little. */
const noQuorumMsMax = 3_000;
/** A server started on a full disk may exit within this time. */
const exitWithinMs = 1_500;
/**
 * Maximum free space left on a "full" disk. Leaving a little lets the server's next write succeed partially.
 */
const leftBytesMax = 64 * 1024;

/**
 * An interval during which a majority of members were running and connected in both directions. On a shared
 * log, one running member that can reach the database is enough. A witness counts while there is only one
 * fault.
 */
export interface QuorumTime {
  readonly fromMs: number;
  toMs: number;
}

export class Faults implements Nemesis {
  readonly #options: NemesisContext;
  readonly #minutes: number;
  readonly #required: readonly RegExp[];
  readonly #databaseFaults: DatabaseFaults | undefined;
  readonly counts = new Map<string, number>();
  readonly quorumTimes: QuorumTime[] = [];
  #active: Active[] = [];
  #stopped = false;

  /** The run continues past `minutes` until each pattern in `required` has matched an injected fault. */
  constructor(options: NemesisContext, minutes: number, required: readonly RegExp[] = []) {
    this.#required = required;
    this.#options = options;
    this.#minutes = minutes;
    this.#databaseFaults = options.database && new DatabaseFaults(options.database, options.random);
  }

  /** Injects and heals faults until the run ends. */
  async run(): Promise<void> {
    const { random } = this.#options;
    const endMs = performance.now() + this.#minutes * 60_000;
    this.#noteQuorum();
    while (!this.#stopped && (performance.now() < endMs || this.#lacksAFault())) {
      await pause(random.between(300, 2_500));
      const nowMs = performance.now();
      for (const fault of this.#active.filter(({ untilMs }) => untilMs <= nowMs)) await this.#end(fault);
      if (nowMs - this.#noQuorumSinceMs() > noQuorumMsMax) await this.#end(random.pick(this.#active));
      // Sometimes leave a fault-free interval. A single-member cluster always gets one, or clients would make
      // no progress.
      const calmChance = this.#options.cluster.members.length > 1 ? 0.25 : 1;
      if (this.#active.length === 0 && random.chance(calmChance)) await pause(random.between(1_000, 4_000));
      if (!this.#stopped && this.#active.length < atOnceMax && random.chance(0.6)) await this.#inject();
    }
    await this.#healAll();
  }

  stop(): void {
    this.#stopped = true;
  }

  #lacksAFault(): boolean {
    const kinds = [...this.counts.keys()];
    return this.#required.some((pattern) => !kinds.some((kind) => pattern.test(kind)));
  }

  async #healAll(): Promise<void> {
    for (const fault of [...this.#active]) await this.#end(fault);
    this.#options.network.healAll();
    this.#noteQuorum();
  }

  async #inject(): Promise<void> {
    const { random, cluster } = this.#options;
    const healthy = cluster.members.filter((m) => !this.#active.some(({ member }) => member === m));
    if (healthy.length === 0) return;
    this.#checkNoneExited(healthy);

    const leader = random.chance(0.5) ? await cluster.leader() : undefined;
    const victim = leader && healthy.includes(leader) ? leader : random.pick(healthy);
    const link = this.#options.witness?.linkOf(victim.name);

    if (victim.disk && random.chance(0.15)) {
      await this.#fillDisk(victim, victim.disk);
    } else if (this.#databaseFaults && random.chance(0.4)) {
      await this.#injectSharedLogFault(victim, this.#databaseFaults);
    } else if (link && random.chance(0.2)) {
      // The held requests arrive afterwards, also if the member has abandoned them.
      link.cut();
      this.#add("witness link", undefined, 8_000, () => void link.heal());
    } else {
      await this.#injectProcessOrNetworkFault(victim);
    }
    this.#noteQuorum();
  }

  async #injectProcessOrNetworkFault(victim: ClusterMember): Promise<void> {
    const { random, cluster } = this.#options;
    const roll = random.below(cluster.members.length > 1 ? 100 : partitionRollMin);
    const kind: CutKind = random.chance(0.6) ? "hold" : "reset";
    if (roll < 22) await this.#kill([victim], "kill");
    else if (roll < 25 && this.#active.length === 0) await this.#kill(cluster.members, killAll);
    else if (roll < 33) await this.#terminate(victim);
    else if (roll < partitionRollMin) this.#pause(victim);
    else if (roll < 70) this.#isolate(victim, kind);
    else if (roll < 85) this.#cutPair(victim, kind);
    else this.#cutOneWay(victim);
  }

  async #injectSharedLogFault(victim: ClusterMember, faults: DatabaseFaults): Promise<void> {
    if (this.#options.random.chance(0.15)) {
      await this.#kill([victim], "kill and wipe");
      rmSync(victim.dataDir, { recursive: true, force: true });
      return;
    }
    const fault = await faults.inject(victim.name);
    if (fault) this.#add(fault.kind, undefined, 8_000, fault.heal);
  }

  /**
   * Checks that members without an active fault are still running. Otherwise a later restart would hide an
   * unexpected exit.
   */
  #checkNoneExited(healthy: readonly ClusterMember[]): void {
    if (this.#active.some(({ kind }) => kind === killAll)) return;
    const ended = healthy.find(({ isUp }) => !isUp)?.server;
    if (ended?.exit === undefined) return;
    throw new Error(`server exited unexpectedly (${describeExit(ended.exit)})\n${ended.logTail()}`);
  }

  /** Returns the `performance.now()` time at which quorum was lost, or Infinity while there is a quorum. */
  #noQuorumSinceMs(): number {
    return this.#active.length === 0 ? Number.POSITIVE_INFINITY : this.quorumTimes.at(-1)!.toMs;
  }

  #add(kind: string, member: ClusterMember | undefined, longestMs: number, heal: Active["heal"]): void {
    const { random, log } = this.#options;
    const forMs = random.between(200, longestMs);
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    log(`${kind} ${member?.name ?? ""} for ${forMs} ms`);
    this.#active.push({ kind, member, untilMs: performance.now() + forMs, heal });
  }

  async #kill(victims: readonly ClusterMember[], kind: string): Promise<void> {
    await Promise.all(victims.map((member) => member.kill()));
    this.#add(kind, victims.length === 1 ? victims[0] : undefined, 6_000, () => this.#restart(victims));
  }

  async #terminate(victim: ClusterMember): Promise<void> {
    // The victim is down already while all members are killed.
    if (victim.isUp) await victim.server!.stop(30_000);
    this.#add("terminate", victim, 4_000, () => this.#restart([victim]));
  }

  async #restart(victims: readonly ClusterMember[]): Promise<void> {
    for (const member of victims) if (!member.isUp) await this.#options.cluster.startMember(member);
  }

  #pause(victim: ClusterMember): void {
    victim.pause();
    this.#add("pause", victim, 8_000, () => victim.resume());
  }

  async #fillDisk(victim: ClusterMember, disk: SmallDisk): Promise<void> {
    const { random, cluster } = this.#options;
    await disk.fill(random.chance(0.5) ? 0 : random.below(leftBytesMax));
    this.#add("full disk", victim, 4_000, async () => {
      if (random.chance(0.5)) {
        // The server must recover without a restart.
        await disk.free();
        return;
      }
      await victim.kill();
      if (random.chance(0.5)) {
        await cluster.startMember(victim);
        await Promise.race([victim.server?.exited, pause(exitWithinMs)]);
        await victim.kill();
      }
      await disk.free();
      await this.#restart([victim]);
    });
  }

  #isolate(victim: ClusterMember, kind: CutKind): void {
    const links = this.#others(victim).flatMap((other) => bothWays(victim, other));
    this.#cut(links, kind);
    this.#add(`isolate (${kind})`, undefined, 8_000, () => this.#heal(links));
  }

  #cutPair(victim: ClusterMember, kind: CutKind): void {
    const links = bothWays(victim, this.#options.random.pick(this.#others(victim)));
    this.#cut(links, kind);
    this.#add(`cut pair (${kind})`, undefined, 8_000, () => this.#heal(links));
  }

  #cutOneWay(victim: ClusterMember): void {
    const { random } = this.#options;
    const inwards = random.chance(0.5);
    const others = random.chance(0.5) ? this.#others(victim) : [random.pick(this.#others(victim))];
    const links = others.map(
      (other) => (inwards ? [other.name, victim.name] : [victim.name, other.name]) as Link,
    );
    this.#cut(links, "hold");
    this.#add(`one way ${inwards ? "in" : "out"}`, undefined, 8_000, () => this.#heal(links));
  }

  #others(member: ClusterMember): ClusterMember[] {
    return this.#options.cluster.members.filter((other) => other !== member);
  }

  #cut(links: readonly Link[], kind: CutKind): void {
    for (const [from, to] of links) this.#options.network.cut(from, to, kind);
  }

  #heal(links: readonly Link[]): void {
    for (const [from, to] of links) this.#options.network.heal(from, to);
  }

  async #end(fault: Active): Promise<void> {
    this.#active = this.#active.filter((other) => other !== fault);
    await fault.heal();
    this.#options.log(`ended: ${fault.kind} ${fault.member?.name ?? ""}`);
    this.#noteQuorum();
  }

  /** Opens or closes the current quorum interval. */
  #noteQuorum(): void {
    const { cluster, network } = this.#options;
    const serving = cluster.members.filter((member) => member.isServing);
    const joined = (a: ClusterMember, b: ClusterMember) => a === b || network.isConnected(a.name, b.name);
    const witnessVotes = this.#options.witness && this.#active.length === 1 ? 1 : 0;
    const isQuorum = serving.some(
      (member) =>
        this.#databaseFaults?.isAvailableTo(member.name) ??
        (serving.filter((other) => joined(member, other)).length + witnessVotes) * 2 > cluster.members.length,
    );
    const last = this.quorumTimes.at(-1);
    const nowMs = performance.now();
    if (isQuorum && (last === undefined || last.toMs !== Number.POSITIVE_INFINITY)) {
      this.quorumTimes.push({ fromMs: nowMs, toMs: Number.POSITIVE_INFINITY });
    } else if (!isQuorum && last?.toMs === Number.POSITIVE_INFINITY) {
      last.toMs = nowMs;
    }
  }
}

type Link = readonly [from: string, to: string];

const bothWays = (a: ClusterMember, b: ClusterMember): Link[] => [
  [a.name, b.name],
  [b.name, a.name],
];

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Returns the longest gap between acknowledged writes, both overall and within quorum intervals. */
export function longestGaps(
  writesAtMs: readonly number[],
  quorumTimes: readonly QuorumTime[],
  run: { readonly fromMs: number; readonly toMs: number },
): { readonly anyMs: number; readonly withQuorumMs: number } {
  const gap = (fromMs: number, toMs: number): number => {
    const within = writesAtMs.filter((at) => at > fromMs && at < toMs);
    let longest = 0;
    let last = fromMs;
    for (const at of [...within, toMs]) {
      longest = Math.max(longest, at - last);
      last = at;
    }
    return longest;
  };
  const times = quorumTimes.map(({ fromMs, toMs }) => gap(fromMs, Math.min(toMs, run.toMs)));
  return { anyMs: gap(run.fromMs, run.toMs), withQuorumMs: Math.max(0, ...times) };
}
