/**
 * Seeded fault injection for a Raft cluster. Messages are dropped, delayed, duplicated and reordered; the
 * network partitions; disks stall; and members crash and lose unsynced writes. Meanwhile, clients propose and
 * read, membership changes, leadership is transferred and logs are compacted, all observed by a Checker.
 * Finally, the faults stop and the cluster must converge on identical logs.
 */
import { ConfChangeTransition, type ConfChangeType } from "../../codec/conf-change.ts";
import { Violation } from "./checker.ts";
import { toBytes } from "./machine.ts";
import type { TestMember } from "./member.ts";
import {
  SimulatedRaftCluster,
  type SimulationOptions,
  type SimulationReport,
} from "./simulated-raft-cluster.ts";

export type { SimulationOptions, SimulationReport } from "./simulated-raft-cluster.ts";

export class Simulation {
  readonly #options: SimulationOptions;
  readonly #world: SimulatedRaftCluster;
  #proposals = 0;
  #readCount = 0;

  constructor(options: SimulationOptions) {
    this.#options = options;
    this.#world = new SimulatedRaftCluster(options);
  }

  /** Runs the simulation. Throws on the first violation, with the seed in the message. */
  run(): SimulationReport {
    try {
      this.#repeat(20, () => this.#client());
      this.#repeat(this.#options.faultMs ?? 400, () => this.#fault());
      this.#world.queue.runUntil(this.#options.seconds * 1000);
      this.#converge();
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      const at = Math.round(this.#world.queue.now);
      throw new Error(`seed ${this.#options.seed}, at ${at} ms: ${reason}`, { cause: error });
    }
    this.#world.report.commits = this.#world.checker.commits;
    return this.#world.report;
  }

  // Clients.

  #client(): void {
    const member = this.#world.randomMember();
    if (member === undefined) return;
    if (this.#world.prng.chance(0.7)) {
      const count = 1 + this.#world.prng.below(3);
      for (let i = 0; i < count; i++) member.propose(`v${++this.#proposals}`);
    } else {
      const context = toBytes(`r${++this.#readCount}`);
      this.#world.checker.readRequested(context);
      member.node.readIndex(context);
    }
    this.#world.afterEvent(member);
  }

  // Faults.

  #fault(): void {
    const roll = this.#world.prng.below(100);
    if (roll < 15) this.#partition();
    else if (roll < 30) this.#world.cutLinks.clear();
    else if (roll < 45) this.#crash();
    else if (roll < 65) this.#restartOne();
    else if (roll < 75) this.#compactOne();
    else if (roll < 82) this.#transfer();
    else if (roll < 95) this.#reconfigure();
    else this.#world.randomMember()?.node.campaign();
  }

  #partition(): void {
    this.#world.cutLinks.clear();
    const ids = [...this.#world.members.keys()];
    const side = new Map(ids.map((id) => [id, this.#world.prng.below(2)]));
    const oneWay = this.#world.prng.chance(0.3);
    for (const from of ids) {
      for (const to of ids) {
        const crosses = side.get(from) !== side.get(to);
        if (crosses && (!oneWay || side.get(from) === 0)) this.#world.cutLinks.add(`${from}-${to}`);
      }
    }
  }

  #crash(): void {
    const member = this.#world.prng.chance(0.4) ? this.#world.leader() : this.#world.randomMember();
    if (member === undefined) return;
    this.#world.crash(member);
    // A crashed process is often restarted immediately.
    if (this.#world.prng.chance(0.5))
      this.#world.queue.after(this.#world.prng.below(300), () => this.#world.restart(member));
  }

  #restartOne(): void {
    const down = [...this.#world.members.values()].filter((member) => !member.running);
    if (down.length > 0) this.#world.restart(this.#world.prng.pick(down));
  }

  #compactOne(): void {
    const member = this.#world.randomMember();
    if (member === undefined || member.core.log.installingSnapshot) return;
    // The state machine may be checkpointed only at an index that is in the durable log.
    if (member.machine.index > member.disk.lastIndex || member.machine.index < member.disk.firstIndex) return;
    const { first } = member.core.log;
    const keep = this.#world.prng.below(10);
    member.compact(Math.max(first - 1, member.machine.index - keep));
    this.#world.afterEvent(member);
  }

  #transfer(): void {
    const member = this.#world.leader();
    if (member === undefined) return;
    member.node.transferLeader(this.#world.prng.pick([...this.#world.members.keys()]));
    this.#world.afterEvent(member);
  }

  /** Often proposes several changes in a row, of which the leader may accept only the first. */
  #reconfigure(): void {
    do this.#proposeChange();
    while (this.#world.prng.chance(0.5));
  }

  #proposeChange(): void {
    const member = this.#world.leader();
    if (member === undefined || this.#world.members.size === this.#options.size) return;
    const joint = member.node.confState.votersOutgoing.length > 0;
    const count = joint ? 0 : 1 + this.#world.prng.below(3);
    const changes = Array.from({ length: count }, () => ({
      type: this.#world.prng.pick([0, 0, 1, 3]) as ConfChangeType,
      nodeId: this.#world.prng.pick([...this.#world.members.keys()]),
    }));
    // Like etcd, never leave the cluster with too few voters.
    const removed = new Set(changes.filter(({ type }) => type !== 0).map(({ nodeId }) => nodeId));
    if (member.node.confState.voters.filter((id) => !removed.has(id)).length < 2 && count > 0) return;
    const transition = joint
      ? ConfChangeTransition.auto
      : (this.#world.prng.below(3) as ConfChangeTransition);
    member.node.proposeConfChange({ transition, changes, context: new Uint8Array(0) });
    this.#world.afterEvent(member);
  }

  // Convergence.

  /** Stops injecting faults and waits for a leader to be elected and all members to converge. */
  #converge(): void {
    this.#world.faultsEnabled = false;
    this.#world.cutLinks.clear();
    for (const member of this.#world.members.values()) this.#world.restart(member);
    const end = this.#world.queue.now + 30_000;
    while (this.#world.queue.now < end) {
      this.#world.queue.runUntil(this.#world.queue.now + 1000);
      if (this.#hasConverged()) return;
    }
    throw new Violation("liveness", `no agreement after 30 s without faults: ${this.#describe()}`);
  }

  #hasConverged(): boolean {
    const leader = this.#world.leader();
    if (leader === undefined) return false;
    const { confState, lastIndex } = leader.node;
    if (lastIndex !== leader.machine.index || confState.votersOutgoing.length > 0) {
      this.#leaveJoint(leader);
      return false;
    }
    return [...confState.voters, ...confState.learners].every((id) => {
      const { machine } = this.#world.members.get(id)!;
      if (machine.index !== lastIndex) return false;
      if (machine.texts.join() === leader.machine.texts.join()) return true;
      throw new Violation("state machine safety", `${id} and ${leader.id} differ at ${lastIndex}`);
    });
  }

  #leaveJoint(leader: TestMember): void {
    const { transition, context } = { transition: ConfChangeTransition.auto, context: new Uint8Array(0) };
    if (leader.node.confState.votersOutgoing.length === 0) return;
    leader.node.proposeConfChange({ transition, changes: [], context });
    this.#world.afterEvent(leader);
  }

  #describe(): string {
    const lines = [...this.#world.members.values()].map(({ id, node, machine }) => {
      const { role, term, leader, commitIndex, lastIndex } = node;
      return `${id}: ${role} term=${term} leader=${leader} commit=${commitIndex} last=${lastIndex} applied=${machine.index}`;
    });
    return lines.join("; ");
  }

  #repeat(everyMs: number, run: () => void): void {
    const again = () => {
      if (!this.#world.faultsEnabled) return;
      run();
      this.#world.queue.after(this.#world.prng.float() * 2 * everyMs, again);
    };
    this.#world.queue.after(everyMs, again);
  }
}
