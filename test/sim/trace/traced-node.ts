/** Wraps any Raft core class so that it writes a trace. */

import { confChangeOf } from "../../../src/codec/conf-change-wire.ts";
import { type Message, MessageType } from "../../../src/codec/raftpb/message.ts";
import type { MemberId, RaftIndex, Term } from "../../../src/lib/ids.ts";
import type { RaftConfig } from "../../../src/raft/config.ts";
import type { RaftStart } from "../../../src/raft/log/start.ts";
import type { RawNode } from "../../../src/raft/raw-node.ts";
import type { Ready } from "../../../src/raft/ready.ts";
import type { NodeClass } from "../world/sim-node.ts";
import { NodeTracer } from "./node-tracer.ts";
import type { Trace } from "./trace.ts";

export function makeTracedNode(Base: NodeClass, config: RaftConfig, start: RaftStart, trace: Trace): RawNode {
  class TracedNode extends Base {
    readonly #tracer: NodeTracer;

    constructor(...args: ConstructorParameters<NodeClass>) {
      super(...args);
      this.#tracer = new NodeTracer(trace, this.raft, initialMembersOf(start));
    }

    override tick(): void {
      this.#tracer.run(() => super.tick());
    }

    override campaign(): void {
      this.#tracer.run(() => super.campaign());
    }

    override propose(...args: Parameters<RawNode["propose"]>) {
      return this.#tracer.run(() => super.propose(...args));
    }

    override reportDown(id: RawNode["id"]) {
      this.#tracer.run(() => super.reportDown(id));
    }

    override applyConfChange(change: Parameters<RawNode["applyConfChange"]>[0]) {
      return this.#tracer.run(() => super.applyConfChange(change));
    }

    override step(message: Message): void {
      // Neither etcd nor the specification includes the commit index in a vote rejection.
      const zero = { commit: 0 as RaftIndex, logTerm: 0 as Term };
      const delivered = message.type === MessageType.voteResp ? { ...message, ...zero } : message;
      this.#tracer.received.step(delivered, () => super.step(delivered));
    }

    override ready(): Ready {
      return this.#tracer.ready(() => super.ready());
    }

    override persisted(token: number): void {
      this.#tracer.persisted(token, () => super.persisted(token));
    }

    override applied(index: RaftIndex): void {
      this.#tracer.run(() => super.applied(index));
    }

    override transferLeader(target: MemberId): void {
      this.#tracer.run(() => super.transferLeader(target));
    }
  }
  return new TracedNode({ ...config, preVote: false }, start);
}

/** The members added by the bootstrap entries, if the log contains nothing else yet. */
function initialMembersOf({ snapshot, entries }: RaftStart): MemberId[] {
  if (snapshot !== undefined) return [];
  return entries.flatMap((entry) => confChangeOf(entry)?.changes.map(({ nodeId }) => nodeId) ?? []);
}
