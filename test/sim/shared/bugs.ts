/**
 * The injected bugs of the shared log. Each removes one rule from the protocol, the store or the recovery.
 */
import type { MemberId, Term } from "../../../src/lib/ids.ts";
import { LogNode, type LogReady } from "../../../src/replication/shared-log/log-node.ts";
import type { DatabaseRule } from "./sim-database.ts";
import type { RecoveryRule } from "./sim-shared-host.ts";

export interface SharedBug {
  readonly name: string;
  readonly nodeClass?: typeof LogNode;
  readonly omits?: DatabaseRule | RecoveryRule;
}

class ConsecutiveTerms extends LogNode {
  protected override termAfter(term: Term): Term {
    return (term + 1) as Term;
  }
}

class KeepsLeading extends LogNode {
  protected override lostTrack(): void {
    if (!this.isLeader) super.lostTrack();
  }
}

class AcceptsOldProposals extends LogNode {
  protected override acceptsProposalOf(): boolean {
    return true;
  }
}

class BelievesAnyHeartbeat extends LogNode {
  protected override isCurrentHeartbeat(): boolean {
    return true;
  }
}

class AppendsNothingWhenIdle extends LogNode {
  protected override hasUnreachableFollower(): boolean {
    return false;
  }
}

class ClaimsUnlisted extends LogNode {
  protected override mayMissIdleLeader(): boolean {
    return false;
  }
}

class ReportsAnyLeader extends LogNode {
  protected override reportsLeader(): boolean {
    return true;
  }
}

class ReadsWithEarlierCall extends LogNode {
  protected override firstRoundAfter(round: number): number {
    return round;
  }
}

class NeverRepairs extends LogNode {
  protected override recordToRepair(): undefined {
    return undefined;
  }
}

class IgnoresDivergence extends LogNode {
  protected override diverged(): void {}
}

class SendsOverdueHeartbeats extends LogNode {
  protected override sendsHeartbeats(): boolean {
    return true;
  }
}

class CountsMembers extends LogNode {
  protected memberCount = 0;

  override setMembers(ids: readonly MemberId[]): void {
    this.memberCount = ids.length;
    super.setMembers(ids);
  }
}

class ClaimsOnlyAlone extends CountsMembers {
  protected override isClaimDue(): boolean {
    return this.memberCount <= 1 && super.isClaimDue();
  }
}

/** Raft's shortcut: the only voter is the leader, so it need not confirm a read. */
class ReadsAloneWithoutCall extends CountsMembers {
  #hasShortcut = false;

  override requestRead(): number {
    this.#hasShortcut = this.isLeader && this.memberCount === 1;
    return this.#hasShortcut ? 0 : super.requestRead();
  }

  override ready(): LogReady {
    const ready = super.ready();
    const shortcut = this.#hasShortcut ? { round: 0, index: this.last.index } : undefined;
    this.#hasShortcut = false;
    return { ...ready, confirmed: ready.confirmed ?? shortcut };
  }
}

export const bugs = {
  consecutiveTerms: { name: "a claim raises the term by one", nodeClass: ConsecutiveTerms },
  keepsLeading: { name: "a leader keeps its term after a failed call", nodeClass: KeepsLeading },
  oldProposals: { name: "a leader appends a proposal of an earlier term", nodeClass: AcceptsOldProposals },
  anyHeartbeat: { name: "a heartbeat of an earlier term counts", nodeClass: BelievesAnyHeartbeat },
  idleLeader: {
    name: "an idle leader appends nothing for a silent member",
    nodeClass: AppendsNothingWhenIdle,
  },
  noClaim: { name: "a follower never claims the log", nodeClass: ClaimsOnlyAlone },
  hastyNewcomer: { name: "a new member does not wait for an idle leader", nodeClass: ClaimsUnlisted },
  anyLeader: { name: "a member without the store reports a leader", nodeClass: ReportsAnyLeader },
  earlierCall: { name: "a read relies on a call that started before it", nodeClass: ReadsWithEarlierCall },
  shortcut: { name: "the only member reads without a call", nodeClass: ReadsAloneWithoutCall },
  overdueHeartbeats: {
    name: "a leader sends heartbeats while its call is overdue",
    nodeClass: SendsOverdueHeartbeats,
  },
  noRepair: { name: "no member repairs the log", nodeClass: NeverRepairs },
  noRebuild: { name: "a member keeps entries that the log has lost", nodeClass: IgnoresDivergence },
  noJump: { name: "the revision does not jump", omits: "revision jump" },
  noHigherTerm: { name: "the term stays below the lost one", omits: "higher term" },
  noMarker: { name: "the marker does not record the loss", omits: "marker" },
  noDetection: { name: "the store does not reveal a restore", omits: "restore detection" },
  noTailLock: { name: "an append does not lock the last record", omits: "tail lock" },
  noLockingRead: { name: "a read does not wait for the standby", omits: "locking read" },
  noWarning: { name: "a result counts despite a warning", omits: "warning" },
  noTerminate: { name: "stuck statements are not terminated", omits: "terminate" },
  noPublishGuard: { name: "a snapshot is published unchecked", omits: "publish guard" },
  noTrimGuard: { name: "a trim uses a bound from an earlier statement", omits: "trim guard" },
} as const satisfies Record<string, SharedBug>;
