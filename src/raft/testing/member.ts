/** A member under test: a Raft core with a disk and a state machine, driven as a server would drive it. */

import { confChangeOf } from "../../codec/conf-change-wire.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import { AssertionError } from "../../lib/assert.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { ConfChangeError } from "../confchange/changer.ts";
import type { RaftConfig } from "../config.ts";
import type { RaftStart } from "../log/start.ts";
import type { Raft, ReadState } from "../raft.ts";
import { RawNode } from "../raw-node.ts";
import type { Ready } from "../ready.ts";
import { TestDisk } from "./disk.ts";
import { copyState, type MachineState, machineToBytes, toBytes, toText } from "./machine.ts";

/** A RawNode that exposes its internal state. */
export class TestNode extends RawNode {
  get core(): Raft {
    return this.raft;
  }
}

export type NodeClass = new (config: RaftConfig, start: RaftStart) => TestNode;

/** Optional observers of a member's events. */
export interface MemberHooks {
  onReady?(member: TestMember, ready: Ready): void;
  onPersisted?(member: TestMember, ready: Ready): void;
  onApply?(member: TestMember, entry: Entry): void;
  onRead?(member: TestMember, read: ReadState): void;
}

export interface MemberOptions {
  readonly config: RaftConfig;
  readonly nodeClass?: NodeClass;
  readonly send: (message: Message) => void;
  readonly hooks?: MemberHooks;
}

export class TestMember {
  readonly id: MemberId;
  readonly disk = new TestDisk();
  machine: MachineState;
  readonly reads: ReadState[] = [];
  readonly #options: MemberOptions;
  #node: TestNode | undefined;

  constructor(options: MemberOptions) {
    this.id = options.config.id;
    this.#options = options;
    this.machine = copyState(this.disk.checkpoint);
    this.restart();
  }

  get running(): boolean {
    return this.#node !== undefined;
  }

  /** Throws if the member is down. */
  get node(): TestNode {
    if (this.#node === undefined) throw new Error(`member ${this.id} is down`);
    return this.#node;
  }

  get core(): Raft {
    return this.node.core;
  }

  /** Crashes the member. See `TestDisk.crash` for the parameters. */
  crash(survivors = 0, tornEntries = 0): void {
    this.#node = undefined;
    this.disk.crash(survivors, tornEntries);
  }

  restart(): void {
    const { nodeClass, config } = this.#options;
    this.#node = new (nodeClass ?? TestNode)(config, this.disk.start());
    this.machine = copyState(this.disk.checkpoint);
  }

  propose(text: string) {
    return this.node.propose([createEntry(text)]);
  }

  /** Processes one Ready: starts its write, sends its messages and applies its entries. */
  takeReady(): Ready {
    const { node } = this;
    const ready = node.ready();
    this.#options.hooks?.onReady?.(this, ready);
    if (ready.token !== 0 || ready.hardState !== undefined) this.disk.startWrite(ready);
    for (const message of ready.messages) this.#options.send(this.#withState(message));
    for (const read of ready.readStates) {
      this.reads.push(read);
      this.#options.hooks?.onRead?.(this, read);
    }
    for (const entry of ready.committedEntries) this.#apply(entry);
    const last = ready.committedEntries.at(-1);
    if (last !== undefined) node.applied(last.index);
    return ready;
  }

  /** Processes Readys until none is pending. */
  process(): void {
    while (this.node.hasReady()) this.takeReady();
  }

  /** Completes the oldest in-flight write. Returns false if there is none. */
  persistNext(): boolean {
    const write = this.disk.completeNext();
    if (write === undefined) return false;
    this.#options.hooks?.onPersisted?.(this, write.ready);
    if (write.ready.snapshot !== undefined) this.machine = copyState(this.disk.checkpoint);
    if (write.token !== 0) this.node.persisted(write.token);
    return true;
  }

  /** Checkpoints the state machine, and compacts the log on disk and in memory up to `index`. */
  compact(index = this.machine.index): void {
    const { node, machine } = this;
    const snapshot = node.createSnapshot(machine.index as RaftIndex, machine.confState);
    const term = node.core.log.term(index);
    const compactTo = term === undefined ? snapshot : { ...snapshot, index: index as RaftIndex, term };
    node.compactLog(compactTo.index);
    this.disk.saveCheckpoint(copyState(machine), compactTo);
  }

  #apply(entry: Entry): void {
    const { machine, node } = this;
    if (entry.index !== machine.index + 1) {
      throw new AssertionError(`member ${this.id} applies ${entry.index} after ${machine.index}`);
    }
    this.#options.hooks?.onApply?.(this, entry);
    const { texts } = machine;
    let { confState } = machine;
    if (entry.type === EntryType.normal) {
      if (entry.data.length > 0) texts.push(toText(entry.data));
    } else {
      confState = this.#applyConfChange(entry, node);
    }
    this.machine = { index: entry.index, confState, texts };
  }

  /** As in etcd, an invalid change is applied as a no-op. */
  #applyConfChange(entry: Entry, node: TestNode) {
    const change = confChangeOf(entry)!;
    try {
      return node.applyConfChange(change);
    } catch (error) {
      if (!(error instanceof ConfChangeError)) throw error;
      return node.confState;
    }
  }

  /** Attaches the current state machine state to a MsgSnap, as a server would. */
  #withState(message: Message): Message {
    if (message.type !== MessageType.snap) return message;
    const { index, confState } = this.machine;
    const term = this.core.log.term(index);
    if (term === undefined) return message;
    const metadata = { index: index as RaftIndex, term, confState };
    return { ...message, snapshot: { metadata, data: machineToBytes(this.machine) } };
  }
}

export function createEntry(text: string): Entry {
  return { type: EntryType.normal, term: 0 as Term, index: 0 as RaftIndex, data: toBytes(text) };
}
