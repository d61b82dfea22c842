/** A cluster with manually controlled message delivery, for scripted tests. */

import { type ConfState, type Entry, emptyConfState } from "../../codec/raftpb/entry.ts";
import type { Message, MessageType } from "../../codec/raftpb/message.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { Prng } from "../../lib/testing/prng.ts";
import type { RaftConfig } from "../config.ts";
import { createEntry, type MemberHooks, type NodeClass, TestMember } from "./member.ts";

export interface ClusterOptions {
  /** Number of members, with IDs starting at 1. The last `learners` of them are learners. */
  readonly size: number;
  readonly learners?: number;
  /** Number of additional members that are not yet in the configuration. They get the next IDs. */
  readonly outsiders?: number;
  /** Each member's initial log, as a list of entry terms. */
  readonly logs?: Readonly<Record<number, readonly number[]>>;
  readonly config?: Partial<RaftConfig>;
  /** Returns a member's random source. Defaults to a PRNG seeded with its ID. */
  readonly randomOf?: (id: number) => (bound: number) => number;
  readonly nodeClass?: NodeClass;
  readonly hooks?: MemberHooks;
}

export type MessageFilter = (message: Message) => boolean;

export class Cluster {
  readonly members = new Map<number, TestMember>();
  /** In-flight messages, oldest first. */
  wire: Message[] = [];
  /** Messages that match any of these filters are dropped on delivery. */
  readonly #dropFilters: MessageFilter[] = [];
  readonly #options: ClusterOptions;
  readonly confState: ConfState;

  constructor(options: ClusterOptions) {
    this.#options = options;
    const ids = Array.from({ length: options.size }, (_, i) => BigInt(i + 1) as MemberId);
    const voters = ids.slice(0, options.size - (options.learners ?? 0));
    const learners = ids.slice(voters.length);
    this.confState = { ...emptyConfState, voters, learners };
    for (const id of ids) this.#add(id);
    // Outsiders also start with the initial configuration, because it is not recorded in the log here.
    for (let i = 0; i < (options.outsiders ?? 0); i++) this.#add(BigInt(options.size + i + 1) as MemberId);
  }

  member(id: number): TestMember {
    const member = this.members.get(id);
    if (member === undefined) throw new Error(`no member ${id}`);
    return member;
  }

  node(id: number) {
    return this.member(id).node;
  }

  core(id: number) {
    return this.member(id).core;
  }

  /** Returns the terms of a member's in-memory entries, oldest first. */
  terms(id: number): number[] {
    const { log } = this.core(id);
    const terms: number[] = [];
    for (let index = log.first as number; index <= log.last; index++) terms.push(log.term(index)!);
    return terms;
  }

  /** Drops all future deliveries that match `filter`. */
  drop(filter: MessageFilter): void {
    this.#dropFilters.push(filter);
  }

  /** Drops all messages to and from these members. */
  isolate(...ids: number[]): void {
    this.drop(({ from, to }) => ids.includes(Number(from)) || ids.includes(Number(to)));
  }

  /** Drops all messages between different groups. */
  partition(...groups: number[][]): void {
    const group = (id: bigint) => groups.findIndex((ids) => ids.includes(Number(id)));
    this.drop(({ from, to }) => group(from) !== group(to));
  }

  /** Removes all drop filters. */
  heal(): void {
    this.#dropFilters.length = 0;
  }

  /** Removes and returns the in-flight messages that match `filter`. */
  take(filter: MessageFilter): Message[] {
    const taken = this.wire.filter(filter);
    this.wire = this.wire.filter((message) => !taken.includes(message));
    return taken;
  }

  takeType(type: MessageType): Message[] {
    return this.take((message) => message.type === type);
  }

  /** Processes all of a member's Readys and completes its writes. */
  work(id: number): void {
    const member = this.members.get(id);
    if (!member?.running) return;
    do member.process();
    while (member.persistNext());
  }

  /** Delivers the current in-flight messages, but not their responses. */
  deliver(): void {
    const messages = this.wire;
    this.wire = [];
    for (const message of messages) this.deliverOne(message);
  }

  deliverOne(message: Message): void {
    if (this.#dropFilters.some((filter) => filter(message))) return;
    const member = this.members.get(Number(message.to));
    if (member?.running) member.node.step(message);
  }

  /** Runs all members and delivers messages until the cluster is quiescent. */
  settle(): void {
    for (let round = 0; round < 1000; round++) {
      for (const id of this.members.keys()) this.work(id);
      if (this.wire.length === 0) return;
      this.deliver();
    }
    throw new Error("the cluster did not become quiescent");
  }

  tick(id: number, count = 1): void {
    for (let i = 0; i < count; i++) this.node(id).tick();
  }

  /** Ticks all members `ticks` times, settling after each tick. */
  advance(ticks: number): void {
    for (let i = 0; i < ticks; i++) {
      for (const [id, member] of this.members) if (member.running) this.tick(id);
      this.settle();
    }
  }

  /** Forces the election of `id`, or throws after 10 attempts. */
  elect(id: number): void {
    for (let attempt = 0; attempt < 10 && this.node(id).role !== "leader"; attempt++) {
      for (const member of this.members.values()) {
        if (!member.running) continue;
        // Recent leader contact would block the election.
        if (member.node.role === "follower") member.core.leader = 0n as MemberId;
      }
      this.node(id).campaign();
      this.settle();
    }
    if (this.node(id).role !== "leader") throw new Error(`failed to elect member ${id}`);
  }

  leader(): TestMember | undefined {
    let leader: TestMember | undefined;
    for (const member of this.members.values()) {
      if (!member.running || member.node.role !== "leader") continue;
      if (leader === undefined || member.node.term > leader.node.term) leader = member;
    }
    return leader;
  }

  #add(id: MemberId): void {
    const { config, nodeClass, hooks, logs, randomOf } = this.#options;
    const member = new TestMember({
      config: {
        electionTicks: 10,
        heartbeatTicks: 1,
        randomBelow: (randomOf ?? randomFrom)(Number(id)),
        ...config,
        id,
      },
      send: (message) => this.wire.push(message),
      ...(nodeClass === undefined ? {} : { nodeClass }),
      ...(hooks === undefined ? {} : { hooks }),
    });
    this.members.set(Number(id), member);
    const { disk } = member;
    const terms = logs?.[Number(id)] ?? [];
    disk.entries = terms.map((term, i): Entry => {
      return { ...createEntry(`${term}/${i + 1}`), term: term as Term, index: (i + 1) as RaftIndex };
    });
    // An entry's existence implies that a majority voted in its term, so any member may know that term.
    const latestTerm = Math.max(0, ...Object.values(logs ?? {}).flat());
    disk.hardState = {
      term: latestTerm as Term,
      vote: 0n as MemberId,
      commit: 0 as RaftIndex,
    };
    disk.checkpoint = { index: 0, confState: this.confState, texts: [] };
    member.restart();
  }
}

function randomFrom(seed: number): (bound: number) => number {
  const prng = new Prng(seed);
  return (bound) => prng.below(bound);
}
