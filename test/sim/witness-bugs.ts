/**
 * Plausible designs of a witness that lose writes or redundancy. test/robustness/tla/witness/Pair.tla has
 * them too.
 */
import { createMessage, type Message, MessageType } from "../../src/codec/raftpb/message.ts";
import { isWitnessId, type Term } from "../../src/lib/ids.ts";
import { RawNode } from "../../src/raft/raw-node.ts";
import type { Ready } from "../../src/raft/ready.ts";
import type { RaftServer } from "../../src/server/raft-server.ts";
import { formatId } from "../../src/state/membership/member.ts";
import type { InjectedBug } from "./injected-bug.ts";
import type { SimMember } from "./world/sim-member.ts";

type Patch = (request: Message, server: RaftServer, member: SimMember) => Promise<Message | undefined>;

/** Passes each request for the witness's vote through `patch`, which may also respond itself. */
const patchVotes =
  (patch: Patch): NonNullable<InjectedBug["onServer"]> =>
  (server, member) => {
    const { witness } = server.log;
    const vote = witness.vote.bind(witness);
    witness.vote = async (request) => {
      const patched = await patch(request, server, member);
      if (patched !== undefined) await vote(patched);
    };
  };

class AsksBoth extends RawNode {
  override ready(): Ready {
    const ready = super.ready();
    const to = this.raft.tracker.witness;
    const messages = ready.messages.flatMap((message) =>
      message.type === MessageType.vote && to && message.to !== to
        ? [message, { ...message, to }]
        : [message],
    );
    return { ...ready, messages };
  }
}

/** Counts the witness only while there are two members, so that one entry removes two voters. */
class WitnessIsAFlag extends RawNode {
  constructor(...args: ConstructorParameters<typeof RawNode>) {
    super(...args);
    const { log, tracker } = this.raft;
    const quorumOf = tracker.quorumOf.bind(tracker);
    tracker.quorumOf = (acked) => (this.#isSingle ? acked(tracker.voterIds()[0]!) : quorumOf(acked));
    // A flag knows nothing of the removals in the log. Only that search passes no limit.
    const entriesFrom = log.entriesFrom.bind(log);
    log.entriesFrom = (from, maxBytes) =>
      Number.isFinite(maxBytes) ? entriesFrom(from, maxBytes) : undefined;
  }

  get #isSingle(): boolean {
    return this.raft.tracker.voterIds().length === 1;
  }

  override step(message: Message): void {
    if (!(this.#isSingle && this.role === "leader" && isWitnessId(message.from))) super.step(message);
  }
}

const lostWrite = /state machine safety|election safety/;
const common = { faults: [], found: lostWrite, witnessFaults: ["link failure"] } as const;

export const witnessBugs: readonly InjectedBug[] = [
  {
    ...common,
    name: "a witness that only votes",
    onServer: patchVotes(async (request) => ({ ...request, logTerm: Number.MAX_SAFE_INTEGER as Term })),
  },
  {
    ...common,
    name: "a witness that accepts an entry of the solo term",
    onServer: patchVotes(async (request) => ({ ...request, logTerm: (request.logTerm + 1) as Term })),
  },
  {
    ...common,
    name: "a missing record that counts as free",
    firstSeed: 2,
    witnessFaults: ["link failure", "link failure", "record deleted"],
    onServer: patchVotes(async (request, { log }, { witness }) => {
      const value = JSON.stringify({
        id: formatId(request.to),
        term: 0,
        holder: "0",
        store: witness!.storeId,
      });
      if (witness!.stored === undefined) witness!.stored = { value, version: "free" };
      await log.witness.inspectHere();
      return request;
    }),
  },
  {
    ...common,
    name: "a restarted holder that does not ask again",
    onServer: patchVotes(async (request, { log }) => {
      const { type, from, to, term } = request;
      const { record } = log.witness.status;
      if (type !== MessageType.vote || !record?.term || record.holder !== formatId(from)) return request;
      await undefined;
      log.receive(createMessage({ type: MessageType.voteResp, to: from }, to, term));
      return undefined;
    }),
  },
  { ...common, name: "a candidate that asks both", found: /redundancy/, nodeClass: AsksBoth },
  {
    ...common,
    name: "a witness that is only a flag",
    witnessFaults: ["member removed"],
    firstSeed: 2,
    nodeClass: WitnessIsAFlag,
  },
];
