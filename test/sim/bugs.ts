/** Bugs that are injected one at a time, to check that the simulation detects each. */

import { type Entry, EntryType } from "../../src/codec/raftpb/entry.ts";
import { type Message, MessageType } from "../../src/codec/raftpb/message.ts";
import { decodeTxnRequest } from "../../src/codec/txn-request.ts";
import { type LeaseId, noMember, type RaftIndex, type Revision } from "../../src/lib/ids.ts";
import type { Steps } from "../../src/lib/steps.ts";
import { RawNode } from "../../src/raft/raw-node.ts";
import type { Ready } from "../../src/raft/ready.ts";
import type { RaftServer } from "../../src/server/raft-server.ts";
import type { ChangeSlice } from "../../src/state/mvcc/types.ts";
import { everyOp } from "../../src/state/requests/kv/txn.ts";
import { leaseRevoke } from "../../src/state/requests/lease/lease-revoke.ts";
import type { SingleRequestHandler } from "../../src/transport/grpc.ts";
import type { InjectedBug } from "./injected-bug.ts";

/** Grants its vote to every candidate, even several times in one term. */
class VotesTwice extends RawNode {
  override step(message: Message): void {
    // Otherwise a term rarely has two candidates.
    this.raft.yieldedTerm = message.term;
    if (message.type === MessageType.vote && message.term === this.raft.term && this.role === "follower") {
      this.raft.vote = noMember;
      this.raft.leader = noMember;
    }
    super.step(message);
  }
}

/**
 * Forwards proposals without their fence, so that one may be appended in a later term after it was repeated.
 */
class OmitsFence extends RawNode {
  override propose(entries: readonly Entry[]) {
    return super.propose(entries);
  }
}

/** Serves reads without confirming its leadership with a quorum. */
class SkipsReadIndex extends RawNode {
  override readIndex(context: Uint8Array) {
    if (this.role !== "leader") return super.readIndex(context);
    this.raft.readStates.push({ index: this.commitIndex, context });
    return undefined;
  }
}

/** Serves reads from its local state, even on a follower. */
class ReadsOwnState extends RawNode {
  override readIndex(context: Uint8Array) {
    this.raft.readStates.push({ index: this.appliedIndex, context });
    return undefined;
  }
}

/** Applies every 50th entry twice. */
class AppliesTwice extends RawNode {
  override ready(): Ready {
    const ready = super.ready();
    const committedEntries = ready.committedEntries.flatMap((entry) =>
      entry.type === EntryType.normal && entry.index % 50 === 49 ? [entry, { ...entry }] : [entry],
    );
    return { ...ready, committedEntries };
  }
}

/** Drops the data of every 50th entry. */
class LosesAnEntry extends RawNode {
  override ready(): Ready {
    const ready = super.ready();
    const emptied = (entry: Entry): Entry => ({ ...entry, data: new Uint8Array(0), decoded: undefined });
    const committedEntries = ready.committedEntries.map((entry) =>
      entry.type === EntryType.normal && entry.index % 50 === 49 ? emptied(entry) : entry,
    );
    return { ...ready, committedEntries };
  }
}

/** Treats its entire log as committed on any heartbeat. */
class BelievesItsLog extends RawNode {
  override step(message: Message): void {
    if (message.type === MessageType.heartbeat)
      super.step({ ...message, commit: this.lastIndex, logTerm: this.lastTerm });
    else super.step(message);
  }
}

/** Votes and acknowledges as usual after its disk has lost writes. */
class IgnoresItsLoss extends RawNode {
  constructor(...args: ConstructorParameters<typeof RawNode>) {
    super(...args);
    this.raft.lostTail = undefined;
  }
}

/** Acknowledges WAL writes before they are durable. */
const acksBeforeSync: InjectedBug = {
  name: "respond before sync",
  found: /safety|durable|linearizable|corrupted or lost|liveness/,
  firstSeed: 63,
  faults: ["power loss"],
  wrapWal: (wal) => ({
    get sizeBytes() {
      return wal.sizeBytes;
    },
    save(batch, done) {
      wal.save(batch, (error) => {
        if (error) done(error);
      });
      queueMicrotask(() => done());
    },
    release: (index, keep) => wal.release(index, keep),
    close: () => wal.close(),
  }),
};

/** Expires leases five seconds early. */
const endsLeasesEarly: InjectedBug = {
  name: "lease early",
  found: /leases never expire early/,
  faults: [],
  onServer: ({ lessor }) => {
    const { expired, isExpired } = lessor;
    lessor.expired = (nowMs, limit) => expired.call(lessor, nowMs + 5_000, limit);
    lessor.isExpired = (id, nowMs) => isExpired.call(lessor, id, nowMs + 5_000);
  },
};

/** A new leader neither extends leases nor accounts for earlier renewals. */
const forgetsRenewals: InjectedBug = {
  name: "new leader forgets renewals",
  found: /leases never expire early/,
  faults: ["transfer", "kill"],
  onServer: ({ lessor }) => {
    const { promote } = lessor;
    lessor.promote = (nowMs) => promote.call(lessor, nowMs - 6_000, 0);
  },
};

/** Omits every 40th revision from watch events. */
const skipsEvents: InjectedBug = {
  name: "watch gap",
  found: /watches are/,
  faults: [],
  onServer: (server) => {
    const { store } = server;
    const { changes } = store;
    store.changes = function* (after: Revision, rows: number, bytes: number): Steps<ChangeSlice> {
      const slice = yield* changes.call(store, after, rows, bytes);
      return { ...slice, versions: slice.versions.filter(({ modRevision }) => modRevision % 40 !== 39) };
    };
  },
};

/** Watchers are not notified when a snapshot replaces the store. */
const keepsWatchingOldStore: InjectedBug = {
  name: "watchers of a replaced store",
  found: /watcher \d+ to get everything|watches are/,
  firstSeed: 201,
  faults: ["partition", "kill"],
  onServer: ({ watchHub }) => {
    watchHub.restore = () => {};
  },
};

/** Followers propose lease revocations themselves, based on their own clocks. */
const followersEndLeases: InjectedBug = {
  name: "stale leader ends leases",
  found: /leases never expire early/,
  faults: ["transfer", "freeze"],
  onServer: (server: RaftServer) => {
    const { lessor, leases } = server;
    leases.demote = () => {};
    const { expired } = lessor;
    lessor.expired = (nowMs, limit) => {
      const found = expired.call(lessor, nowMs, limit);
      for (const id of found.leases) {
        server.propose({ kind: leaseRevoke, request: id, bytes: leaseBytes(id) }, () => {});
      }
      return { ...found, leases: [] };
    };
  },
};

/** Evaluates a transaction without reads or writes on local data, without a read index. */
const comparesLocally: InjectedBug = {
  name: "stale compares",
  firstSeed: 5,
  found: /linearizable.*compare at depth/,
  faults: ["partition", "isolate leader"],
  onServer: (server, member) => {
    const path = "/etcdserverpb.KV/Txn";
    const handler = member.routes!.get(path) as SingleRequestHandler;
    const onRequest: SingleRequestHandler["onRequest"] = (call, message) => {
      const { linearizable } = server;
      if (everyOp(decodeTxnRequest(message), () => false)) server.linearizable = (ready) => ready();
      handler.onRequest(call, message);
      server.linearizable = linearizable;
    };
    member.routes = new Map(member.routes).set(path, { kind: "single", onRequest });
  },
};

function leaseBytes(id: LeaseId): Uint8Array {
  const bytes = [0x08];
  for (let rest = BigInt.asUintN(64, id); ; rest >>= 7n) {
    const low = Number(rest & 0x7fn);
    if (rest < 0x80n) return Uint8Array.from([...bytes, low]);
    bytes.push(low | 0x80);
  }
}

/** Commits entries once they are on the leader's disk, without a quorum. */
class AppliesBeforeCommit extends RawNode {
  override ready(): Ready {
    const { log } = this.raft;
    if (this.role === "leader" && log.stable > log.committed && log.matches(log.stable, this.raft.term)) {
      log.commitTo(log.stable as RaftIndex);
    }
    return super.ready();
  }
}

export const bugs: readonly InjectedBug[] = [
  {
    name: "vote with a lost WAL tail",
    firstSeed: 151,
    size: 3,
    losesTails: true,
    faults: ["isolate leader"],
    found: /safety|durable|linearizable|majority has lost/,
    nodeClass: IgnoresItsLoss,
  },
  {
    name: "vote twice",
    found: /election safety|state machine safety/,
    firstSeed: 94,
    faults: ["partition", "kill", "one way"],
    nodeClass: VotesTwice,
  },
  acksBeforeSync,
  {
    name: "skip read index",
    found: /linearizable|leases:/,
    firstSeed: 17,
    faults: ["isolate leader", "partition"],
    nodeClass: SkipsReadIndex,
  },
  {
    name: "read own state",
    found: /linearizable/,
    faults: ["partition", "slow disk"],
    nodeClass: ReadsOwnState,
  },
  { name: "apply twice", found: /revision/, faults: [], nodeClass: AppliesTwice },
  {
    name: "repeat an unfenced proposal",
    found: /applied twice/,
    faults: ["transfer"],
    nodeClass: OmitsFence,
  },
  { name: "lose an entry", found: /revision/, faults: [], nodeClass: LosesAnEntry },
  {
    name: "commit without a quorum",
    found: /state machine safety|durable|linearizable/,
    firstSeed: 8,
    faults: ["isolate leader", "partition"],
    nodeClass: AppliesBeforeCommit,
  },
  {
    name: "trust own log",
    found: /state machine safety|corrupted or lost|conflicts/,
    firstSeed: 4,
    faults: ["isolate leader", "partition", "kill"],
    nodeClass: BelievesItsLog,
  },
  comparesLocally,
  endsLeasesEarly,
  forgetsRenewals,
  followersEndLeases,
  skipsEvents,
  keepsWatchingOldStore,
];
