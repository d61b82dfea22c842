/**
 * The environment of a simulated cluster: members, clocks, disks and network, all derived from one seed and
 * observed by a Checker. simulation.ts drives the workload and faults.
 */

import { emptyConfState } from "../../codec/raftpb/entry.ts";
import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import { type MemberId, noMember } from "../../lib/ids.ts";
import { Prng } from "../../lib/testing/prng.ts";
import type { RaftConfig } from "../config.ts";
import { Checker, type CheckerOptions } from "./checker.ts";
import { EventQueue } from "./events.ts";
import { type NodeClass, TestMember } from "./member.ts";

export interface SimulationOptions {
  readonly seed: number;
  /** Number of initial voters. */
  readonly size: number;
  /** Number of members that may join later. */
  readonly outsiders?: number;
  /** Duration of fault injection, in simulated seconds. */
  readonly seconds: number;
  readonly config?: Partial<RaftConfig>;
  readonly nodeClass?: NodeClass;
  readonly checker?: CheckerOptions;
  /** Mean interval between faults. Default 400. */
  readonly faultMs?: number;
  /** Percentage of messages that are delayed by up to 3 s. Default 2. */
  readonly latePercent?: number;
  /** Disk behavior. The faulty modes are for testing the checker. */
  readonly disk?: "honest" | "acknowledges early" | "forgets votes";
}

/** Event counts, which tests use to verify that a run had enough activity. */
export interface SimulationReport {
  elections: number;
  commits: number;
  reads: number;
  crashes: number;
  lost: number;
  snapshots: number;
  confChanges: number;
}

const tickMs = 100;
const electionTicks = 10;

export class SimulatedRaftCluster {
  readonly #options: SimulationOptions;
  readonly prng: Prng;
  readonly queue = new EventQueue();
  readonly members = new Map<MemberId, TestMember>();
  readonly checker: Checker;
  /** Partitioned links, as "from-to". */
  readonly cutLinks = new Set<string>();
  /** Whether random faults are injected. */
  faultsEnabled = true;
  readonly report: SimulationReport = {
    elections: 0,
    commits: 0,
    reads: 0,
    crashes: 0,
    lost: 0,
    snapshots: 0,
    confChanges: 0,
  };
  /** Incremented on each start, which cancels the events scheduled before a crash. */
  readonly #incarnation = new Map<MemberId, number>();
  readonly #processing = new Set<MemberId>();
  readonly #writing = new Set<MemberId>();

  constructor(options: SimulationOptions) {
    this.#options = options;
    this.prng = new Prng(options.seed);
    this.checker = new Checker(this.members, options.checker);
    const initialVoters = Array.from({ length: options.size }, (_, i) => BigInt(i + 1) as MemberId);
    const confState = { ...emptyConfState, voters: initialVoters };
    for (let i = 1; i <= options.size + (options.outsiders ?? 0); i++) {
      const member = this.#createMember(BigInt(i) as MemberId);
      member.disk.hardState = { term: 0 as never, vote: noMember, commit: 0 as never };
      member.disk.checkpoint = { index: 0, confState, texts: [] };
      this.#start(member);
    }
  }

  /** Returns a random running member. */
  randomMember(): TestMember | undefined {
    const running = [...this.members.values()].filter((member) => member.running);
    return running.length === 0 ? undefined : this.prng.pick(running);
  }

  /** Returns a random member that considers itself the leader. */
  leader(): TestMember | undefined {
    const leading = [...this.members.values()].filter(
      (member) => member.running && member.node.role === "leader",
    );
    return leading.length === 0 ? undefined : this.prng.pick(leading);
  }

  crash(member: TestMember): void {
    this.report.crashes++;
    member.crash(this.prng.below(member.disk.pending.length + 1), this.prng.below(3));
  }

  /** Restarts the member if it is down. */
  restart(member: TestMember): void {
    if (member.running) return;
    this.#start(member);
    this.afterEvent(member);
  }

  #createMember(id: MemberId): TestMember {
    const { config, nodeClass } = this.#options;
    const prng = new Prng(this.#options.seed, Number(id));
    const member = new TestMember({
      config: {
        electionTicks,
        heartbeatTicks: 1,
        randomBelow: (bound) => prng.below(bound),
        keepEntries: 20,
        maxMessageBytes: 200,
        maxInflightMessages: 4,
        maxInflightBytes: 600,
        maxApplyingBytes: 500,
        ...config,
        id,
      },
      send: (message) => this.#send(message),
      hooks: {
        onReady: (observed, ready) => this.checker.onReady(observed, ready),
        onPersisted: (observed, ready) => this.checker.onPersisted(observed, ready),
        onApply: (observed, entry) => {
          if (entry.type !== 0) this.report.confChanges++;
          this.checker.onApply(observed, entry);
        },
        onRead: (observed, read) => {
          this.report.reads++;
          this.checker.onRead(observed, read);
        },
      },
      ...(nodeClass === undefined ? {} : { nodeClass }),
    });
    this.members.set(id, member);
    return member;
  }

  #start(member: TestMember): void {
    const { id } = member;
    this.#incarnation.set(id, (this.#incarnation.get(id) ?? 0) + 1);
    this.#processing.delete(id);
    this.#writing.delete(id);
    if (this.#options.disk === "forgets votes" && member.disk.hardState !== undefined) {
      member.disk.hardState = { ...member.disk.hardState, vote: noMember };
    }
    member.restart();
    this.checker.restarted(member);
    // Clock rates vary by up to 3%.
    const period = tickMs * (0.97 + this.prng.float() * 0.06);
    const tick = () => {
      member.node.tick();
      this.afterEvent(member);
      this.#later(member, period, tick);
    };
    this.#later(member, this.prng.float() * period, tick);
  }

  /** Schedules `run`, unless the member crashes first. */
  #later(member: TestMember, delayMs: number, run: () => void): void {
    const incarnation = this.#incarnation.get(member.id);
    this.queue.after(delayMs, () => {
      if (member.running && this.#incarnation.get(member.id) === incarnation) run();
    });
  }

  /** Checks the member after an event and schedules the processing of its next Ready. */
  afterEvent(member: TestMember): void {
    this.checker.observe(member);
    if (this.#processing.has(member.id) || !member.node.hasReady()) return;
    this.#processing.add(member.id);
    this.#later(member, this.prng.float() * 3, () => {
      this.#processing.delete(member.id);
      const { role } = member.node;
      const ready = member.takeReady();
      if (ready.softState?.role === "leader") this.report.elections++;
      if (ready.snapshot !== undefined) this.report.snapshots++;
      if (this.#options.disk === "acknowledges early" && ready.token !== 0 && ready.snapshot === undefined) {
        member.node.persisted(ready.token);
      }
      if (role !== member.node.role) this.checker.observe(member);
      this.#write(member);
      this.afterEvent(member);
    });
  }

  /** Completes the member's writes one at a time, in order. */
  #write(member: TestMember): void {
    if (this.#writing.has(member.id) || member.disk.pending.length === 0) return;
    this.#writing.add(member.id);
    const slow = this.faultsEnabled && this.prng.chance(0.02);
    this.#later(member, slow ? 300 + this.prng.below(1500) : 1 + this.prng.below(15), () => {
      this.#writing.delete(member.id);
      member.persistNext();
      this.afterEvent(member);
      this.#write(member);
    });
  }

  // Network.

  #send(message: Message): void {
    const copies = this.faultsEnabled && this.prng.chance(0.03) ? 2 : 1;
    for (let i = 0; i < copies; i++) {
      const late = this.faultsEnabled && this.prng.chance((this.#options.latePercent ?? 2) / 100);
      const delay = late ? this.prng.below(3000) : 1 + this.prng.below(20);
      // A delayed message is subject to the partitions at send time, so it can arrive during a later
      // partition.
      const cut = late && this.#isCut(message);
      this.queue.after(delay, () => this.#deliver(message, late ? cut : this.#isCut(message)));
    }
  }

  #isCut({ from, to }: Message): boolean {
    return this.cutLinks.has(`${from}-${to}`);
  }

  #deliver(message: Message, cut: boolean): void {
    const member = this.members.get(message.to);
    const lost = cut || (this.faultsEnabled && this.prng.chance(0.03));
    if (member === undefined || lost || !member.running) {
      this.report.lost++;
      this.#undelivered(message);
      return;
    }
    member.node.step(message);
    this.afterEvent(member);
    if (message.type === MessageType.snap) this.#snapshotReport(message, true);
  }

  /** The transport reports some lost messages, and every lost snapshot. */
  #undelivered(message: Message): void {
    if (message.type === MessageType.snap) this.#snapshotReport(message, false);
    const sender = this.members.get(message.from);
    if (sender?.running && this.prng.chance(0.3)) {
      sender.node.reportUnreachable(message.to);
      this.afterEvent(sender);
    }
  }

  #snapshotReport({ from, to }: Message, ok: boolean): void {
    const sender = this.members.get(from);
    if (sender === undefined) return;
    this.#later(sender, this.prng.below(50), () => {
      sender.node.reportSnapshot(to, ok);
      this.afterEvent(sender);
    });
  }
}
