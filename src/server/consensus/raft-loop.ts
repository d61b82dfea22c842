/**
 * Drives the Raft core: gathers the proposals and messages of a turn into one batch, carries each Ready to the log, to the
 * other members and to apply, and reports back when the log has it on disk. Several Readys may be on their way to the
 * disk.
 */

import type { Clock, Timer } from "../../lib/clock.ts";
import type { MemberId, RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { ConfState, Entry } from "../../lib/raft-entry.ts";
import type { Message, Snapshot } from "../../lib/raft-message.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Ready, SoftState } from "../../raft/ready.ts";
import type { Wal } from "../../wal/wal.ts";
import type { ApplyLoop } from "../apply/apply-loop.ts";
import type { Proposals } from "../propose/proposal.ts";
import { LogReads } from "./log-reads.ts";
import { ProposalWindow } from "./proposal-window.ts";
import { Staleness } from "./staleness.ts";

export interface RaftLoopOptions {
  readonly node: RawNode;
  readonly wal: Wal;
  readonly clock: Clock;
  readonly logger: Logger;
  /** `--heartbeat-interval`: one tick. */
  readonly tickMs: number;
  /** How many of these may be proposed now, from the first on: the rest wait for the store or for watch delivery. */
  readonly admit: (entries: readonly Entry[]) => number;
  /** Applies the committed entries. */
  readonly applyLoop: ApplyLoop;
  /** The proposals that wait for their end. */
  readonly proposals: Proposals;
  readonly onReadState: (index: RaftIndex, context: Uint8Array) => void;
  readonly onSoftState: (state: SoftState) => void;
  /** Raft rejected these entries because this member was removed from the cluster. */
  readonly onRejected: (entries: readonly Entry[]) => void;
  readonly onTick: () => void;
  readonly send: (messages: readonly Message[]) => void;
  /** A leader's snapshot is about to be noted in the log. */
  readonly onSnapshot: (snapshot: Snapshot) => void;
  /** The log has the mark of a leader's snapshot: makes it the state of the store. Nothing is applied meanwhile. */
  readonly install: (snapshot: Snapshot) => Promise<void>;
  readonly onFatal: (error: Error) => void;
}

/** How soon proposals that wait for the store are looked at again. */
const paceMs = 5;

export class RaftLoop {
  readonly staleness: Staleness;
  readonly #options: RaftLoopOptions;
  readonly #logReads: LogReads;
  #batch: Entry[] = [];
  readonly #window: ProposalWindow;
  /** The queued entries wait for a leader or for earlier proposals to complete. */
  #isBlocked = false;
  #turnScheduled = false;
  /** Looks again at what waits for the store. */
  #paceTimer: Timer | undefined;
  #processing = false;
  #again = false;
  #timer: Timer | undefined;
  #stopped = false;
  /** A snapshot is being made the store's state; what the log has on disk meanwhile is reported afterwards. */
  #installing = false;
  #durableToken = 0;

  constructor(options: RaftLoopOptions) {
    this.#options = options;
    this.staleness = new Staleness(options);
    this.#window = new ProposalWindow(options.proposals);
    this.#logReads = new LogReads(options.wal, options.logger);
  }

  /** Starts the clock of elections and heartbeats. */
  start(): void {
    this.#tickLater();
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#paceTimer?.cancel();
  }

  /** Adds an entry to the batch of this turn. */
  propose(entry: Entry): void {
    this.#batch.push(entry);
    if (!this.#isBlocked) this.#runSoon();
  }

  /** Proposes at once, and only if this member leads: the entry is never passed on to another. False if it was not taken. */
  proposeHere(entry: Entry): boolean {
    const { node, proposals } = this.#options;
    if (this.#stopped || node.role !== "leader" || node.propose([entry]) !== undefined) return false;
    proposals.sent([entry], node.term);
    this.#runSoon();
    return true;
  }

  /** A message from another member. What it leads to is done together with the rest of this turn. */
  receive(message: Message): void {
    this.tell((node) => node.step(message));
  }

  /** Messages to the member `id` were lost. */
  reportUnreachable(id: MemberId): void {
    if (id === this.#options.node.leader) this.#window.reset();
    this.tell((node) => node.reportUnreachable(id));
  }

  /** Puts something into the core; what it leads to is done together with the rest of this turn. */
  tell(tell: (node: RawNode) => void): void {
    if (this.#stopped) return;
    try {
      tell(this.#options.node);
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.#runSoon();
  }

  #runSoon(): void {
    if (this.#turnScheduled) return;
    this.#turnScheduled = true;
    this.#options.clock.nextTurn(() => this.flush());
  }

  /** Entries that wait to be proposed. */
  get waiting(): number {
    return this.#batch.length;
  }

  /** Proposes what has gathered, as far as the store has room for it. */
  flush(): void {
    this.#turnScheduled = false;
    if (this.#stopped) return;
    try {
      if (this.#batch.length > 0) this.#proposeAdmitted();
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.process();
  }

  /** Proposes queued entries in batches until the window, the store or Raft accepts no more. The rest stay queued. */
  #proposeAdmitted(): void {
    if (this.#paceTimer !== undefined) return;
    const { node, proposals, admit, onRejected } = this.#options;
    const queued = this.#batch;
    this.#batch = [];
    this.#isBlocked = false;
    // Proposals expire in order. An expired one must not be proposed: its client may have retried.
    let start = 0;
    while (start < queued.length && !proposals.isWanted(queued[start]!)) start++;
    while (start < queued.length && this.#paceTimer === undefined) {
      const length = this.#window.nextBatchLength(queued, start);
      this.#isBlocked = length === 0;
      if (this.#isBlocked) break;
      const batch = queued.slice(start, start + length);
      batch.length = admit(batch);
      if (batch.length < length) this.#flushAfterPace();
      const refusal = node.propose(batch);
      this.#isBlocked = refusal !== undefined && refusal !== "removed";
      if (this.#isBlocked) break;
      start += batch.length;
      if (refusal === undefined) {
        proposals.sent(batch, node.term);
        this.#window.add(batch);
      } else onRejected(batch);
    }
    if (start === queued.length) return;
    // `onRejected` runs callbacks, which may have queued more.
    queued.splice(0, start);
    this.#batch = this.#batch.length === 0 ? queued : queued.concat(this.#batch);
  }

  #flushAfterPace(): void {
    this.#paceTimer = this.#options.clock.after(paceMs, () => {
      this.#paceTimer = undefined;
      this.flush();
    });
  }

  /** Carries out all work that the core has. To be called after anything was put into it. */
  process(): void {
    if (this.#processing) {
      this.#again = true;
      return;
    }
    this.#processing = true;
    try {
      do {
        this.#again = false;
        while (!this.#stopped && this.#options.node.hasReady()) this.#carryOut();
      } while (this.#again);
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#processing = false;
    }
  }

  #fail(error: unknown): void {
    this.#stopped = true;
    this.#options.onFatal(error instanceof Error ? error : new Error(String(error)));
  }

  #carryOut(): void {
    const { node, applyLoop, send, onSoftState, onReadState } = this.#options;
    const ready = node.ready();
    if (ready.softState) {
      onSoftState(ready.softState);
      this.#window.reset();
      if (this.#isBlocked) this.#runSoon();
    }
    if (ready.messages.length > 0) send(ready.messages);
    if (ready.snapshot) {
      // Raft has taken over its members already: a change of members that is older must not be applied to them.
      applyLoop.pause();
      this.#options.onSnapshot(ready.snapshot);
    }
    if (ready.hardState || ready.entries.length > 0 || ready.snapshot) this.#save(ready);
    applyLoop.push(ready.committedEntries);
    for (const read of ready.logReads) {
      void this.#logReads.read(read).then((result) => this.tell(() => node.logRead(read, result)));
    }
    for (const { index, context } of ready.readStates) {
      if (!this.staleness.answered(index, context)) onReadState(index, context);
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
   * Changes who votes, and writes at once that this is committed, which otherwise waits for the next entries. A removed member soon ends: if
   * the last one that is left were killed then, and did not know of the removal at its next start, it would wait for that member's vote forever.
   */
  applyConfChange(change: Parameters<RawNode["applyConfChange"]>[0]): ConfState {
    const { node, wal, onFatal } = this.#options;
    wal.save({ entries: [], mustSync: true }, (error) => {
      if (error && !this.#stopped) onFatal(error);
    });
    return node.applyConfChange(change);
  }

  /** The state machine has applied everything up to `index`. */
  applied(index: RaftIndex): void {
    if (this.#stopped) return;
    try {
      this.#options.node.applied(index);
    } catch (error) {
      this.#fail(error);
      return;
    }
    if (this.#isBlocked) this.#runSoon();
    this.process();
  }

  #tickLater(): void {
    const { clock, tickMs, node, onTick } = this.#options;
    this.#timer = clock.after(tickMs, () => {
      if (this.#stopped) return;
      try {
        node.tick();
        this.staleness.tick();
        this.#logReads.tick();
        onTick();
      } catch (error) {
        this.#fail(error);
        return;
      }
      // A leader may have been found, or what waits for one may have waited for too long.
      if (this.#isBlocked) this.flush();
      else this.process();
      this.#tickLater();
    });
  }
}
