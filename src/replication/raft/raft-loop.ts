/**
 * Drives the Raft core. Batches the proposals and messages of one event-loop iteration, dispatches each Ready
 * to the WAL, the peers and the state machine, and notifies the core once the WAL write is durable. Several
 * Readys may be in flight to disk at once.
 */

import type { ConfState, Entry } from "../../codec/raftpb/entry.ts";
import { type Message, MessageType, type Snapshot } from "../../codec/raftpb/message.ts";
import { type ByteLimit, currentBytes } from "../../lib/byte-limit.ts";
import { toError } from "../../lib/caught.ts";
import type { Clock } from "../../lib/clock.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Ready, SoftState } from "../../raft/ready.ts";
import type { StateMachine } from "../../state/state-machine.ts";
import type { Wal } from "../../storage/wal/wal.ts";
import { ProposalQueue } from "../proposal-queue.ts";
import { windowBytesMax } from "../proposal-window.ts";
import { healthyLagMsMax, LagProbe } from "./lag-probe.ts";
import { LogReads } from "./log-reads.ts";
import { Outbox } from "./outbox.ts";
import { Ticker } from "./ticker.ts";

export interface RaftLoopOptions {
  readonly node: RawNode;
  readonly wal: Wal;
  readonly clock: Clock;
  readonly logger: Logger;
  /** `--heartbeat-interval`: the duration of one tick. */
  readonly tickMs: number;
  readonly electionTicks: number;
  /** The size of the proposal window, and the limit of the committed entries that wait to be applied. */
  readonly proposalBytesMax?: ByteLimit | undefined;
  readonly machine: StateMachine;
  readonly onReadState: (index: RaftIndex, context: Uint8Array) => void;
  readonly onSoftState: (state: SoftState) => void;
  /** Raft rejected these entries because this member was removed from the cluster. */
  readonly onRejected: (entries: readonly Entry[]) => void;
  /** @see LogListener.tick */
  readonly onTick: (lateMs: number) => void;
  /** @see LogListener.needsEveryTick */
  readonly needsEveryTick: () => boolean;
  readonly send: (messages: readonly Message[]) => void;
  /** While `isPaused`, the state machine cannot keep up, and the leader's appends should not be read. */
  readonly pauseAppends: (isPaused: boolean) => void;
  /** Whether the WAL must be trimmed before it takes more entries. */
  readonly isLogFull: () => boolean;
  /** Called before the snapshot record of a leader's snapshot is written to the WAL. */
  readonly onSnapshot: (snapshot: Snapshot) => void;
  /**
   * Installs a leader's snapshot once its snapshot record is durable. No entries are applied in the meantime.
   */
  readonly install: (snapshot: Snapshot) => Promise<void>;
  readonly onFatal: (error: Error) => void;
}

/** Received entries of this size are processed at once. */
const receivedBytesMax = 512 * 1024;

/**
 * An idle follower waits for this many ticks. That spans a skipped heartbeat, so that each tick runs when a
 * heartbeat arrives.
 */
const followerTicksMax = 4;
/** An idle member without peers ticks at this interval. */
const soleIntervalMsMax = 5_000;

const bytesOf = ({ entries }: Message): number => entries.reduce((bytes, { data }) => bytes + data.length, 0);

export class RaftLoop {
  readonly lagProbe: LagProbe;
  readonly #options: RaftLoopOptions;
  readonly #logReads: LogReads;
  readonly #outbox: Outbox;
  /** Readys whose WAL write waits for the outbox, oldest first. */
  readonly #unsaved: Ready[] = [];
  readonly #queue: ProposalQueue;
  #isIterationScheduled = false;
  #processing = false;
  #needsRerun = false;
  readonly #ticker: Ticker;
  /**
   * The number of ticks in the latest plan. It doubles while the member is idle, so work that follows a
   * request is not delayed for long.
   */
  #intervalTicks = 1;
  /** Set when Raft has run ticks that `onTick` has not reported. */
  #hasTicked = false;
  #stopped = false;
  /**
   * Set while a snapshot is being installed. WAL writes that complete in the meantime are reported to Raft
   * afterwards.
   */
  #installing = false;
  #durableToken = 0;
  #receivedBytes = 0;
  /** Proposals from followers that wait for the WAL to be trimmed, oldest first. */
  readonly #forwarded: Message[] = [];
  #forwardedBytes = 0;
  /**
   * The term of the latest fenced proposals. Later terms get none until their fate is known, which keeps the
   * order.
   */
  #fencedTerm = Number.POSITIVE_INFINITY;
  #isStoreFull = false;
  #areAppendsPaused = false;

  constructor(options: RaftLoopOptions) {
    this.#options = options;
    this.lagProbe = new LagProbe(options);
    this.#ticker = new Ticker(options.clock, options.tickMs, () => this.#iterate(this.#ticker.lateMs));
    this.#queue = new ProposalQueue({
      ...options,
      submit: (batch) => this.#submit(batch),
      wasPaused: () => this.lagProbe.hasFallenBehind,
      onPace: () => this.flush(),
    });
    this.#logReads = new LogReads(
      options.wal,
      options.logger,
      () => options.machine.storage.backend.sizes().inUseBytes,
    );
    this.#outbox = new Outbox({
      ...options,
      hasWatchers: () => options.machine.watchHub.counts.streams > 0,
      onExpired: () => this.withNode(() => this.#saveReleased()),
    });
  }

  /** Starts the election and heartbeat ticks. */
  start(): void {
    this.#ticker.start();
  }

  stop(): void {
    if (!this.#stopped) for (const ready of this.#unsaved.splice(0)) this.#save(ready);
    this.#stopped = true;
    this.#ticker.stop();
    this.#queue.stop();
    this.#outbox.reset();
  }

  /** Adds an entry to the batch of this event-loop iteration. */
  propose(entry: Entry): void {
    this.#queue.add(entry);
    if (!this.#queue.isBlocked) this.#runSoon();
  }

  /**
   * Proposes immediately if this member is the leader; the entry is never forwarded. Returns false if it was
   * not accepted.
   */
  proposeHere(entry: Entry): boolean {
    const { node, machine } = this.#options;
    if (this.#stopped || node.role !== "leader" || node.propose([entry]) !== undefined) return false;
    machine.proposals.sent([entry], node.term);
    this.#runSoon();
    return true;
  }

  /**
   * Steps a message from a peer. The resulting work is batched with the rest of this event-loop iteration.
   */
  receive(message: Message): void {
    const { node, isLogFull, proposalBytesMax = windowBytesMax } = this.#options;
    const mustWait = message.type === MessageType.prop && (this.#forwarded.length > 0 || isLogFull());
    // The followers' windows make them wait before this limit, unless they have more memory.
    if (mustWait && this.#forwardedBytes < node.confState.voters.length * currentBytes(proposalBytesMax)) {
      this.#forwarded.push(message);
      this.#forwardedBytes += bytesOf(message);
    } else this.#step(message);
  }

  #stepForwarded(): void {
    while (this.#forwarded.length > 0 && !this.#options.isLogFull()) {
      const message = this.#forwarded.shift()!;
      this.#forwardedBytes -= bytesOf(message);
      this.#step(message);
    }
  }

  #step(message: Message): void {
    this.withNode((node) => {
      node.step(message);
      this.#outbox.received(message);
    });
    // One iteration can read many megabytes from a socket before `#throttleAppends` would see any of them.
    this.#receivedBytes += bytesOf(message);
    if (this.#receivedBytes >= receivedBytesMax) this.process();
  }

  /** Reports that messages to member `id` were lost. */
  reportUnreachable(id: MemberId): void {
    if (id === this.#options.node.leader) this.#queue.resetWindow(true);
    this.withNode((node) => node.reportUnreachable(id));
  }

  /**
   * Runs `action` on the Raft node. The resulting work is batched with the rest of this event-loop iteration.
   */
  withNode(action: (node: RawNode) => void): void {
    if (this.#stopped) return;
    try {
      this.#runDueTicks();
      action(this.#options.node);
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.#runSoon();
  }

  #runSoon(): void {
    if (this.#isIterationScheduled) return;
    this.#isIterationScheduled = true;
    this.#options.clock.nextIteration(() => {
      this.#isIterationScheduled = false;
      this.#iterate(0);
    });
  }

  /** Number of entries waiting to be proposed. */
  get waiting(): number {
    return this.#queue.length;
  }

  /** Proposes the queued entries, as far as flow control allows, and processes the resulting work. */
  flush(): void {
    if (this.#stopped) return;
    try {
      this.#stepForwarded();
      this.#queue.flush();
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.process();
  }

  #submit(batch: Entry[]): boolean {
    const { node, machine, onRejected } = this.#options;
    const { term, canFence } = node;
    if (this.#fencedTerm < term) return false;
    const dropReason = node.propose(batch, canFence);
    if (dropReason === undefined) {
      machine.proposals.sent(batch, term, canFence);
      if (canFence) this.#fencedTerm = term;
    } else if (dropReason === "removed") onRejected(batch);
    else return false;
    return true;
  }

  /** Call after applying an entry of `term`. Repeats the proposals that an earlier leader has lost. */
  repeatLost(term: Term): void {
    if (term <= this.#fencedTerm) return;
    this.#fencedTerm = Number.POSITIVE_INFINITY;
    // If the same leader was elected again, the lost batches still fill the window.
    this.#queue.resetWindow(this.#options.node.role !== "leader");
    this.#queue.requeue(this.#options.machine.proposals.lostBefore(term));
    this.#runSoon();
  }

  /** Handles every pending Ready. Call after any input to the Raft node. */
  process(): void {
    if (this.#processing) {
      this.#needsRerun = true;
      return;
    }
    this.#processing = true;
    this.#receivedBytes = 0;
    try {
      do {
        this.#needsRerun = false;
        while (!this.#stopped && this.#options.node.hasReady()) this.#handleReady();
      } while (this.#needsRerun);
      this.#throttleAppends();
      this.#options.machine.updatePacing();
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#processing = false;
    }
  }

  /** Reports whether the state machine waits for its backend. */
  setStoreFull(isFull: boolean): void {
    this.#isStoreFull = isFull;
    this.#throttleAppends();
  }

  /**
   * Makes the leader wait for this member's state machine. Only committed entries count, because committing
   * or replacing uncommitted ones may take further appends.
   */
  #throttleAppends(): void {
    const { node, pauseAppends, isLogFull, proposalBytesMax = windowBytesMax } = this.#options;
    const windowBytes = currentBytes(proposalBytesMax);
    const backlogBytesMax = this.#areAppendsPaused ? windowBytes / 2 : windowBytes;
    const shouldPause = this.#isStoreFull || node.backlogBytes > backlogBytesMax || isLogFull();
    if (shouldPause === this.#areAppendsPaused) return;
    this.#areAppendsPaused = shouldPause;
    pauseAppends(shouldPause);
  }

  #fail(error: unknown): void {
    this.#stopped = true;
    this.#options.onFatal(toError(error));
  }

  #handleReady(): void {
    const { node, machine, onSoftState, onReadState } = this.#options;
    const ready = node.ready();
    if (ready.softState) {
      onSoftState(ready.softState);
      this.#queue.resetWindow(ready.softState.role !== "leader");
      this.#outbox.reset();
      if (this.#queue.isBlocked) this.#runSoon();
    }
    this.#outbox.send(ready.messages);
    if (ready.snapshot) {
      // Raft has already adopted the snapshot's configuration, so older configuration changes must not be
      // applied on top of it.
      machine.pause();
      machine.proposals.skipped();
      this.#fencedTerm = Number.POSITIVE_INFINITY;
      this.#options.onSnapshot(ready.snapshot);
    }
    if (ready.hardState || ready.entries.length > 0 || ready.snapshot) this.#unsaved.push(ready);
    this.#saveReleased();
    machine.apply(ready.committedEntries);
    for (const read of ready.logReads) {
      void this.#logReads.read(read).then((result) => this.withNode(() => node.logRead(read, result)));
    }
    for (const { index, context } of ready.readStates) {
      if (!this.lagProbe.handleReadState(index, context)) onReadState(index, context);
    }
  }

  /**
   * Starts the WAL writes, in order. A leader writes its entries when it sends them to the first peer: they
   * cannot commit earlier, and one write then covers all of them.
   */
  #saveReleased(): void {
    const unsaved = this.#unsaved;
    while (unsaved.length > 0) {
      const { entries } = unsaved[0]!;
      if (entries.length > 0 && this.#outbox.holdsEntry(entries[0]!.index)) return;
      this.#save(unsaved.shift()!);
    }
  }

  #save({ entries, hardState, snapshot, mustSync, token }: Ready): void {
    const { wal, onFatal } = this.#options;
    wal.save({ entries, hardState, snapshot: snapshot?.metadata, mustSync }, (error) => {
      if (this.#stopped) return;
      if (error) onFatal(error);
      else if (token !== 0) this.#persisted(token, snapshot);
    });
  }

  #persisted(token: number, snapshot: Snapshot | undefined): void {
    this.#durableToken = token;
    if (snapshot !== undefined) this.#install(snapshot);
    else if (!this.#installing) this.#report();
  }

  #report(): void {
    try {
      this.#options.node.persisted(this.#durableToken);
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.process();
  }

  #install(snapshot: Snapshot): void {
    this.#installing = true;
    this.#options.install(snapshot).then(
      () => {
        this.#installing = false;
        if (!this.#stopped) this.#report();
      },
      (error: unknown) => this.#fail(error),
    );
  }

  /**
   * Applies a configuration change and syncs the commit index immediately, instead of with the next entries.
   * A removed member exits soon. If the last remaining member then crashed and restarted without knowing that
   * the removal was committed, it would wait forever for the removed member's vote.
   */
  applyConfChange(change: Parameters<RawNode["applyConfChange"]>[0]): ConfState {
    const { node, wal, onFatal } = this.#options;
    for (const ready of this.#unsaved.splice(0)) this.#save(ready);
    wal.save({ entries: [], mustSync: true }, (error) => {
      if (error && !this.#stopped) onFatal(error);
    });
    return node.applyConfChange(change);
  }

  /** Reports that the state machine has applied all entries up to `index`. */
  applied(index: RaftIndex): void {
    if (this.#stopped) return;
    try {
      this.#options.node.applied(index);
    } catch (error) {
      this.#fail(error);
      return;
    }
    if (this.#queue.isBlocked || this.#forwarded.length > 0) this.#runSoon();
    this.process();
  }

  /** Runs the ticks that are due, processes all pending work, and plans the next wake-up. */
  #iterate(lateMs: number): void {
    if (this.#stopped) return;

    let hasTicked: boolean;
    try {
      this.#runDueTicks();
      hasTicked = this.#hasTicked;
      this.#hasTicked = false;
      if (hasTicked) {
        this.lagProbe.tick();
        this.#options.onTick(lateMs);
      }
    } catch (error) {
      this.#fail(error);
      return;
    }

    this.flush();
    if (this.#stopped) return;

    if (hasTicked) this.#plan(Math.min(2 * this.#intervalTicks, this.#deferrableTicks()));
    else if (this.#intervalTicks > 1 && this.#deferrableTicks() === 1) this.#plan(1);
  }

  #runDueTicks(): void {
    for (let ticks = this.#ticker.takeDue(); ticks > 0; ticks--) {
      this.#outbox.tick();
      this.#options.node.tick();
      this.#logReads.tick();
      this.#hasTicked = true;

      // The outbox must see the heartbeats of each tick before the next one starts.
      if (ticks > 1 && this.#options.node.role === "leader") this.process();
    }
  }

  #plan(ticks: number): void {
    this.#intervalTicks = ticks;
    this.#ticker.plan(ticks);
    this.lagProbe.assumeCurrent(this.#isSole ? (ticks - 1) * this.#options.tickMs : 0);
  }

  /**
   * The number of ticks of which only the last can have an effect, unless there is input. DESIGN.md has the
   * reasons.
   */
  #deferrableTicks(): number {
    const { node, machine, needsEveryTick, tickMs, electionTicks } = this.#options;
    const isLogSettled = node.appliedIndex === node.lastIndex && node.stableIndex === node.lastIndex;
    const isIdle = isLogSettled && machine.proposals.count === 0 && !node.isRecovering;
    if (!isIdle || !node.hasLeaderContact || needsEveryTick()) return 1;

    if (this.#isSole) return Math.ceil(soleIntervalMsMax / tickMs);

    // `LagProbe` needs two ticks within its limit.
    if (followerTicksMax * tickMs > healthyLagMsMax / 2) return 1;
    if (node.role === "leader") return this.#outbox.skipsNextTick ? 2 : 1;

    // After a pause, these ticks run at once. They must leave time for the leader's messages to arrive.
    return Math.max(1, Math.min(followerTicksMax, Math.floor(electionTicks / 2) - 1));
  }

  /** Whether this member is a leader without peers. */
  get #isSole(): boolean {
    const { role, confState } = this.#options.node;
    const { voters, votersOutgoing, learners } = confState;
    return role === "leader" && voters.length + votersOutgoing.length + learners.length === 1;
  }
}
