/**
 * Nodes with one injected bug each, used to verify that the checker detects them. They are subclasses of
 * TestNode, so production code needs no test switches. Section numbers refer to the Raft paper unless noted.
 */

import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import { noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import { majorityIndex } from "../quorum/majority.ts";
import type { Ready } from "../ready.ts";
import { TestNode } from "./member.ts";

/** Grants every vote request, even within one term (5.2). */
export class VotesTwice extends TestNode {
  override step(message: Message): void {
    if (message.type === MessageType.vote && message.term === this.raft.term && this.role === "follower") {
      this.raft.vote = noMember;
      this.raft.leader = noMember;
    }
    super.step(message);
  }
}

/** Votes for candidates with stale logs (5.4.1). */
export class IgnoresOldLogs extends TestNode {
  override step(message: Message): void {
    const isVoteRequest = message.type === MessageType.vote || message.type === MessageType.preVote;
    const term = (2 ** 40) as Term;
    super.step(isVoteRequest ? { ...message, logTerm: term, index: term as number as RaftIndex } : message);
  }
}

/** Commits entries from earlier terms by counting replicas (5.4.2, figure 8). */
export class CommitsOldTerms extends TestNode {
  override step(message: Message): void {
    super.step(message);
    if (this.role === "leader") this.raft.log.commitTo(this.raft.tracker.committed());
  }
}

/** Appends entries without checking the previous entry's term (5.3). */
export class SkipsLogMatching extends TestNode {
  override step(message: Message): void {
    const term = this.raft.log.term(message.index);
    const skip = message.type === MessageType.app && term !== undefined;
    super.step(skip ? { ...message, logTerm: term } : message);
  }
}

/** Sends its full commit index in heartbeats, regardless of the follower's match index. */
export class HeartbeatsWithoutMatch extends TestNode {
  override ready(): Ready {
    const ready = super.ready();
    const messages = ready.messages.map((message) =>
      message.type === MessageType.heartbeat ? { ...message, commit: this.commitIndex } : message,
    );
    return { ...ready, messages };
  }
}

/** Counts only the incoming voters of a joint configuration (section 6). */
export class IgnoresOutgoingVoters extends TestNode {
  override step(message: Message): void {
    super.step(message);
    const { raft } = this;
    if (raft.role !== "leader" || !raft.tracker.isJoint) return;
    const { progress } = raft.tracker;
    const index = majorityIndex(raft.tracker.config.voters, (id) => progress.get(id)?.match ?? 0);
    if (raft.log.matches(index, raft.term)) raft.log.commitTo(index);
  }
}

/** Accepts a second configuration change before the first is applied (dissertation 4.1). */
export class ChangesTwoAtOnce extends TestNode {
  override proposeConfChange(change: Parameters<TestNode["proposeConfChange"]>[0]) {
    this.raft.pendingConfIndex = 0 as RaftIndex;
    return super.proposeConfChange(change);
  }
}

/** Serves reads without confirming its leadership (dissertation 6.4). */
export class ReadsWithoutQuorum extends TestNode {
  override readIndex(context: Uint8Array) {
    if (this.role !== "leader") return super.readIndex(context);
    this.raft.readStates.push({ index: this.commitIndex, context });
    return undefined;
  }
}

/** Serves reads before committing an entry from its term (dissertation 6.4). */
export class ReadsTooEarly extends TestNode {
  override step(message: Message): void {
    const { raft } = this;
    if (message.type === MessageType.readIndex && raft.role === "leader") {
      raft.readOnly.add({
        from: message.from,
        context: message.entries[0]!.data,
        index: raft.log.committed,
      });
      raft.readRoundPending = true;
      raft.readOnly.acknowledge(raft.id, raft.readOnly.latest);
      return;
    }
    super.step(message);
  }
}

/** Omits one in 100 committed entries from its Readys. */
export class SkipsEntries extends TestNode {
  override ready(): Ready {
    const ready = super.ready();
    const committedEntries = ready.committedEntries.filter(({ index }) => index % 100 !== 99);
    return { ...ready, committedEntries };
  }
}

/** Treats any heartbeat response, however stale, as confirmation of leadership. */
export class CountsStaleResponses extends TestNode {
  override step(message: Message): void {
    if (message.type === MessageType.heartbeatResp && this.role === "leader") {
      const { readOnly } = this.raft;
      readOnly.acknowledge(message.from, readOnly.latest);
    }
    super.step(message);
  }
}

/** Randomizes its election timeout only once, at startup (5.2). */
export class KeepsElectionTimeout extends TestNode {
  constructor(...args: ConstructorParameters<typeof TestNode>) {
    super(...args);
    this.raft.resetElectionTimeout = () => {};
  }
}

/** Treats a pre-vote request from its former leader as leader contact (dissertation 9.6). */
export class TreatsPreVoteAsLeaderContact extends TestNode {
  override step(message: Message): void {
    if (message.type === MessageType.preVote && message.from === this.leader) this.raft.electionElapsed = 0;
    super.step(message);
  }
}
