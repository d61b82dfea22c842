/**
 * Nodes that use a configuration change as soon as it is appended, as in the dissertation (4.1), instead of
 * when it is applied. Each omits a rule that this approach needs to be safe. They do not support joint
 * configurations.
 */

import { confChangeOf } from "../../codec/conf-change-wire.ts";
import { type ConfState, type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import { applyChange } from "../confchange/changer.ts";
import type { RaftConfig } from "../config.ts";
import type { RaftStart } from "../log/start.ts";
import { TestNode } from "./member.ts";

/**
 * Proposes a change before committing an entry from its own term. Two leaders can then commit different
 * changes at the same index with disjoint majorities.
 */
export class ChangesTooEarly extends TestNode {
  /** The configuration without any unapplied change. */
  protected appliedConfig: ConfState;
  #latestChange: Entry | undefined;

  constructor(config: RaftConfig, start: RaftStart) {
    super(config, start);
    this.appliedConfig = start.confState;
  }

  override propose(entries: readonly Entry[]) {
    const rejection = super.propose(entries);
    this.#followLog();
    return rejection;
  }

  override step(message: Message): void {
    super.step(message);
    if (message.type === MessageType.snap && this.raft.log.installingSnapshot) this.installed();
    else this.#followLog();
  }

  override applyConfChange(change: Parameters<TestNode["applyConfChange"]>[0]): ConfState {
    this.raft.tracker.reconfigure(this.appliedConfig, this.lastIndex);
    this.appliedConfig = super.applyConfChange(change);
    this.#latestChange = undefined;
    return this.appliedConfig;
  }

  /** Returns the configuration to use after the active change is truncated from the log. */
  protected truncated(): ConfState {
    return this.appliedConfig;
  }

  /** Called when a snapshot has replaced the log. */
  protected installed(): void {
    this.appliedConfig = this.confState;
    this.#latestChange = undefined;
  }

  #followLog(): void {
    const latest = this.#changeInLog();
    if (latest === this.#latestChange) return;
    this.#latestChange = latest;
    const config =
      latest === undefined ? this.truncated() : applyChange(this.appliedConfig, confChangeOf(latest)!);
    this.raft.tracker.reconfigure(config, this.lastIndex);
  }

  #changeInLog(): Entry | undefined {
    const { log } = this.raft;
    const unapplied = log.entriesFrom(log.applied + 1, Number.POSITIVE_INFINITY)?.entries ?? [];
    return unapplied.findLast(({ type }) => type !== EntryType.normal);
  }
}

/** When a change is truncated, reverts to the initial configuration instead of the previous one. */
export class RevertsToInitialConfig extends ChangesTooEarly {
  readonly #first: ConfState;

  constructor(config: RaftConfig, start: RaftStart) {
    super(config, start);
    this.#first = start.confState;
  }

  protected override truncated(): ConfState {
    return this.#first;
  }
}

/** Keeps an uncommitted change in effect after a snapshot replaces the log that contained it. */
export class KeepsConfigUnderSnapshot extends ChangesTooEarly {
  #activeConfig: ConfState | undefined;

  override step(message: Message): void {
    this.#activeConfig = this.confState;
    super.step(message);
  }

  protected override installed(): void {
    super.installed();
    this.raft.tracker.reconfigure(this.#activeConfig!, this.lastIndex);
  }
}
