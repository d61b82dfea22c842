/**
 * `ReplicatedLog` without consensus: the members of one process share an array of entries. An entry is committed
 * when it is appended, and nothing is durable. The log is never trimmed, so it suits tests, not long-running servers.
 */

import type { ConfChange, ConfChangeV2 } from "../../codec/conf-change.ts";
import { encodeEntryRecord } from "../../codec/entry-record.ts";
import { type ConfState, type Entry, EntryType, emptyConfState } from "../../codec/raftpb/entry.ts";
import type { EtcdError } from "../../errors/etcd-error.ts";
import { errors } from "../../errors/table.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import { type ClusterId, type MemberId, noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import { computeClusterId, type Member } from "../../membership/member.ts";
import type { EntrySource, StateMachine } from "../../state/state-machine.ts";
import { bootstrapEntries, firstTerm, sha1 } from "../initial-members.ts";
import type { LogFactory, LogListener, LogReader, ReplicatedLog } from "../log.ts";

/** Delay before proposals that the state machine did not admit are offered again. */
const paceMs = 5;

/** The log that the members share. The membership is fixed, and the longest-running member is elected. */
export class MemoryLog {
  readonly clusterId: ClusterId;
  readonly clock: Clock;
  readonly tickMs: number;
  readonly entries: Entry[];
  /** The running members, in the order in which they started. */
  readonly running = new Map<MemberId, MemoryLogMember>();
  term = firstTerm;
  leader = noMember;
  leaderSinceMs: number;

  /** `members` must be sorted by ID. `tickMs` is the heartbeat interval. */
  constructor(members: readonly Member[], clock: Clock, tickMs: number) {
    this.clusterId = computeClusterId(
      sha1,
      members.map(({ id }) => id),
    );
    this.clock = clock;
    this.tickMs = tickMs;
    this.entries = bootstrapEntries(members);
    this.leaderSinceMs = clock.monotonicMs();
  }

  /** Creates the handle of the member that owns `machine`. */
  readonly join: LogFactory<MemoryLogMember> = (machine, listener) =>
    new MemoryLogMember(this, machine, listener);

  /** Commits an entry. The shared copy has no `decoded` field, because that belongs to the proposer. */
  append({ type, data }: Pick<Entry, "type" | "data">): Entry {
    const entry = { type, data, term: this.term, index: (this.entries.length + 1) as RaftIndex };
    this.entries.push(entry);
    for (const member of this.running.values()) member.runSoon();
    return entry;
  }

  /** Starts a new term. */
  elect(leader: MemberId): void {
    this.term++;
    this.leader = leader;
    this.leaderSinceMs = this.clock.monotonicMs();
    this.append({ type: EntryType.normal, data: new Uint8Array(0) });
    for (const member of this.running.values()) member.membershipChanged();
  }

  /** Elects the longest-running member other than the current leader, if there is one. */
  electNext(): void {
    const next = [...this.running.keys()].find((id) => id !== this.leader);
    if (next !== undefined) this.elect(next);
    else if (!this.running.has(this.leader)) this.leader = noMember;
  }
}

export class MemoryLogMember implements ReplicatedLog, EntrySource {
  readonly name = "memory";
  readonly reconfiguration = undefined;
  readonly stalledMs = 0;
  readonly lagMs = 0;
  readonly sizeBytes = 0;
  readonly #log: MemoryLog;
  readonly #machine: StateMachine;
  readonly #listener: LogListener;
  #queue: Entry[] = [];
  /** Index of the last entry passed to the state machine. */
  #delivered: number;
  /** This member's own entries that are not delivered yet, by index. They keep their `decoded` field. */
  readonly #own = new Map<number, Entry>();
  #confState = emptyConfState;
  /** The `failed` callbacks of the reads that wait for apply. */
  readonly #reads = new Set<(error: EtcdError) => void>();
  #tickTimer: Timer | undefined;
  #paceTimer: Timer | undefined;
  #isScheduled = false;
  #hasBackpressure = false;
  #isStopped = false;

  constructor(log: MemoryLog, machine: StateMachine, listener: LogListener) {
    this.#log = log;
    this.#machine = machine;
    this.#listener = listener;
    this.#delivered = machine.appliedIndex;
    machine.attach(this);
  }

  get term(): Term {
    return this.#log.term;
  }

  get leader(): MemberId {
    return this.#log.leader;
  }

  get isLeader(): boolean {
    return this.#log.leader === this.#machine.cluster.localId;
  }

  get leaderAgeMs(): number {
    return this.#log.clock.monotonicMs() - this.#log.leaderSinceMs;
  }

  get commitIndex(): RaftIndex {
    return this.#log.entries.length as RaftIndex;
  }

  start(): void {
    const log = this.#log;
    log.running.set(this.#machine.cluster.localId, this);
    if (log.leader === noMember) log.electNext();
    this.#listener.statusChanged();
    this.#scheduleTick();
    this.#machine.whenApplied(this.commitIndex, () => this.#listener.replayed());
    this.#run();
  }

  propose(entry: Entry): void {
    this.#queue.push(entry);
    this.runSoon();
  }

  proposeAsLeader(entry: Entry): boolean {
    if (this.#isStopped || !this.isLeader) return false;
    this.#commit([entry]);
    return true;
  }

  readIndex(ready: () => void, failed: (error: EtcdError) => void): void {
    if (this.#isStopped) {
      failed(errors.stopped());
      return;
    }
    const read = (error: EtcdError) => failed(error);
    this.#reads.add(read);
    this.#machine.whenApplied(this.commitIndex, () => {
      if (this.#reads.delete(read)) ready();
    });
  }

  verifyLeader(ready: () => void, failed: (error: EtcdError) => void, needsState: boolean): void {
    const { term } = this;
    const confirm = () => (this.isLeader && this.term === term ? ready() : failed(errors.notLeader()));
    if (needsState || this.#isStopped) this.readIndex(confirm, failed);
    else confirm();
  }

  async transferLeadership(target?: MemberId): Promise<void> {
    const log = this.#log;
    if (target === undefined) {
      if (this.isLeader) log.electNext();
      return;
    }
    if (!this.isLeader) throw errors.notLeader();
    if (this.#machine.cluster.member(target) === undefined) throw errors.badLeaderTransferee();
    if (!log.running.has(target)) throw errors.timeoutLeaderTransfer();
    if (target !== log.leader) log.elect(target);
  }

  async readCommitted(after: RaftIndex): Promise<LogReader> {
    const { entries } = this.#log;
    const reader: LogReader & { index: RaftIndex } = {
      index: after,
      async read(to, onRun, bytesMax = Number.POSITIVE_INFINITY) {
        for (let bytes = 0; reader.index < to.index && bytes < bytesMax; ) {
          const entry = entries[reader.index]!;
          const records = encodeEntryRecord(entry);
          onRun({ records, firstIndex: entry.index, lastIndex: entry.index });
          bytes += records.length;
          reader.index = entry.index;
        }
      },
      releaseMemory() {},
    };
    return reader;
  }

  retain(): void {}

  timeoutError(): EtcdError {
    return errors.timeout();
  }

  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#tickTimer?.cancel();
    this.#paceTimer?.cancel();
    this.#log.running.delete(this.#machine.cluster.localId);
    if (this.isLeader) this.#log.electNext();
    const reads = [...this.#reads];
    this.#reads.clear();
    for (const failed of reads) failed(errors.stopped());
  }

  async close(): Promise<void> {}

  /** The only configuration changes are the first entries, each of which adds a voter. */
  applyConfChange(change: ConfChange | ConfChangeV2): ConfState {
    const added = "nodeId" in change ? [change.nodeId] : [];
    this.#confState = { ...this.#confState, voters: [...this.#confState.voters, ...added] };
    return this.#confState;
  }

  leaderEntryApplied(term: Term): void {
    if (this.isLeader && term === this.term) this.#listener.leaderReady();
  }

  membershipChanged(): void {
    this.#listener.statusChanged();
  }

  setBackpressure(isOn: boolean): void {
    this.#hasBackpressure = isOn;
    if (!isOn) this.runSoon();
  }

  /** Commits queued proposals and delivers new entries at the end of this event-loop iteration. */
  runSoon(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#log.clock.nextIteration(() => {
      this.#isScheduled = false;
      this.#run();
    });
  }

  #run(): void {
    if (this.#isStopped) return;
    const machine = this.#machine;
    if (this.#queue.length > 0 && this.#paceTimer === undefined) {
      this.#queue = this.#queue.filter((entry) => machine.proposals.isWanted(entry));
      this.#commit(this.#queue.splice(0, machine.admit(this.#queue)));
      if (this.#queue.length > 0) this.#runAfterPace();
    }
    if (this.#hasBackpressure) return;
    const entries = this.#log.entries
      .slice(this.#delivered)
      .map((entry) => this.#own.get(entry.index) ?? entry);
    this.#own.clear();
    this.#delivered += entries.length;
    machine.apply(entries);
  }

  #commit(entries: readonly Entry[]): void {
    this.#machine.proposals.sent(entries, this.term);
    for (const entry of entries) {
      const committed = this.#log.append(entry);
      this.#own.set(committed.index, { ...committed, decoded: entry.decoded });
    }
  }

  #runAfterPace(): void {
    this.#paceTimer = this.#log.clock.after(paceMs, () => {
      this.#paceTimer = undefined;
      this.#run();
    });
  }

  #scheduleTick(): void {
    const { clock, tickMs } = this.#log;
    this.#tickTimer = clock.after(tickMs, () => {
      this.#scheduleTick();
      this.#listener.tick(clock.monotonicMs());
    });
  }
}
