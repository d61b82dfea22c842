import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Entry, EntryType, emptyConfState } from "../codec/raftpb/entry.ts";
import { createMessage, MessageType } from "../codec/raftpb/message.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../lib/ids.ts";
import type { RaftConfig } from "./config.ts";
import { freshStart, type RaftStart } from "./log/start.ts";
import { RawNode } from "./raw-node.ts";

const id = 1n as MemberId;

function config(extra: Partial<RaftConfig> = {}): RaftConfig {
  return { id, electionTicks: 10, heartbeatTicks: 1, randomBelow: () => 0, ...extra };
}

function entry(text: string): Entry {
  const data = Uint8Array.from([...text], (letter) => letter.charCodeAt(0));
  return { type: EntryType.normal, term: 0 as Term, index: 0 as RaftIndex, data };
}

/** The state of a bootstrapped single-member cluster: one committed, unapplied entry of term 1. */
const bootstrapped: RaftStart = {
  ...freshStart,
  entries: [{ ...entry("founded"), term: 1 as Term, index: 1 as RaftIndex }],
  hardState: { term: 1 as Term, vote: noMember, commit: 1 as RaftIndex },
  confState: { ...emptyConfState, voters: [id] },
};

/** Creates a single voter that is the leader and has applied its entire log. */
function createLeader(extra: Partial<RaftConfig> = {}, learners: readonly MemberId[] = []): RawNode {
  const node = new RawNode(config(extra), {
    ...bootstrapped,
    confState: { ...bootstrapped.confState, learners },
  });
  settle(node);
  node.campaign();
  settle(node);
  assert.equal(node.role, "leader");
  return node;
}

/** Processes all Readys and returns the committed entries. */
function settle(node: RawNode): Entry[] {
  const committed: Entry[] = [];
  while (node.hasReady()) {
    const ready = node.ready();
    if (ready.token !== 0) node.persisted(ready.token);
    committed.push(...ready.committedEntries);
    const last = ready.committedEntries.at(-1);
    if (last !== undefined) node.applied(last.index);
  }
  return committed;
}

describe("a single voter", () => {
  it("wins synchronously, and writes its term, vote and first entry together", () => {
    const node = new RawNode(config(), bootstrapped);
    settle(node);
    node.campaign();
    assert.equal(node.role, "leader");
    const ready = node.ready();
    assert.deepEqual(ready.softState, { leader: id, role: "leader" });
    assert.deepEqual(ready.hardState, { term: 2, vote: id, commit: 1 });
    assert.deepEqual(
      ready.entries.map(({ term, index, type }) => [term, index, type]),
      [[2, 2, EntryType.normal]],
    );
    assert.equal(ready.mustSync, true);
    assert.deepEqual(ready.committedEntries, []);
  });

  it("commits an entry only once it is durable", () => {
    const node = createLeader();
    const entries = [entry("a"), entry("b")];
    assert.equal(node.propose(entries), undefined);
    assert.deepEqual(
      entries.map(({ term, index }) => [term, index]),
      [
        [2, 3],
        [2, 4],
      ],
    );
    const first = node.ready();
    assert.deepEqual(first.entries, entries);
    assert.deepEqual(first.committedEntries, []);
    assert.equal(node.hasReady(), false);
    node.persisted(first.token);
    const second = node.ready();
    assert.equal(second.mustSync, false);
    assert.equal(second.token, 0);
    assert.equal(second.hardState?.commit, 4);
    // The committed entries are the same objects that were proposed.
    assert.equal(second.committedEntries[0], entries[0]);
    assert.equal(second.committedEntries[1], entries[1]);
  });

  it("allows several writes in flight, and treats a token as covering earlier ones", () => {
    const node = createLeader();
    node.propose([entry("a")]);
    const first = node.ready();
    node.propose([entry("b")]);
    const second = node.ready();
    node.propose([entry("c")]);
    const third = node.ready();
    assert.ok(first.token < second.token && second.token < third.token);
    node.persisted(second.token);
    assert.equal(node.commitIndex, 4);
    node.persisted(third.token);
    assert.equal(node.commitIndex, 5);
    assert.throws(() => node.persisted(third.token + 1), /never issued/);
  });

  it("limits the bytes of committed entries that are being applied", () => {
    const node = createLeader({ maxApplyingBytes: 250 });
    const entries = Array.from({ length: 10 }, () => entry("x".repeat(68)));
    node.propose(entries);
    node.persisted(node.ready().token);
    const slices: number[] = [];
    while (node.hasReady()) {
      const { committedEntries } = node.ready();
      slices.push(committedEntries.length);
      // Entries still being applied count against the limit, so only the remainder is returned.
      const more = node.ready().committedEntries;
      slices.push(more.length);
      assert.equal(node.hasReady(), false);
      assert.deepEqual(node.ready().committedEntries, []);
      node.applied((more.at(-1) ?? committedEntries.at(-1)!).index);
    }
    assert.deepEqual(slices, [2, 1, 2, 1, 2, 1, 1, 0]);
  });

  it("completes reads immediately, once it has committed an entry from its term", () => {
    const node = new RawNode(config(), bootstrapped);
    settle(node);
    node.campaign();
    const context = Uint8Array.of(7);
    assert.equal(node.readIndex(context), undefined);
    const first = node.ready();
    assert.deepEqual(first.readStates, []);
    node.persisted(first.token);
    assert.deepEqual(node.ready().readStates, [{ index: 2, context }]);
    node.applied(2 as RaftIndex);
    node.readIndex(context);
    assert.deepEqual(node.ready().readStates, [{ index: 2, context }]);
  });

  it("rejects proposals that exceed maxUncommittedBytes", () => {
    const node = createLeader({ maxUncommittedBytes: 10 });
    // The first proposal is accepted regardless of its size.
    assert.equal(node.propose([entry("x".repeat(20))]), undefined);
    assert.equal(node.propose([entry("y")]), "too many uncommitted bytes");
    assert.equal(node.propose([entry("")]), undefined);
    settle(node);
    assert.equal(node.propose([entry("y")]), undefined);
  });

  it("resumes from its persisted state", () => {
    const node = createLeader();
    node.propose([entry("a"), entry("b")]);
    const ready = node.ready();
    const before = [...ready.entries];
    const node2 = new RawNode(config(), {
      snapshot: { index: 2 as RaftIndex, term: 2 as Term, confState: node.confState },
      entries: before,
      applied: 3 as RaftIndex,
      hardState: { term: 2 as Term, vote: id, commit: 2 as RaftIndex },
      confState: node.confState,
    });
    // Applied entries are committed, even though the persisted commit index lags.
    assert.equal(node2.commitIndex, 3);
    assert.equal(node2.hasReady(), false);
    node2.campaign();
    assert.deepEqual(
      settle(node2).map(({ index, term }) => [index, term]),
      [
        [4, 2],
        [5, 3],
      ],
    );
  });

  it("rejects proposals and reads while it is not the leader", () => {
    const node = new RawNode(config(), bootstrapped);
    assert.equal(node.propose([entry("a")]), "no leader");
    assert.equal(node.readIndex(Uint8Array.of(1)), "no leader");
  });
});

describe("messages from the network", () => {
  it("are ignored if they have a local type or are responses from non-members", () => {
    const node = createLeader();
    const { term } = node;
    const from = 9n as MemberId;
    for (const type of [MessageType.hup, MessageType.checkQuorum, MessageType.storageAppendResp]) {
      node.step(createMessage({ type, from, term: (term + 5) as Term }));
    }
    for (const type of [MessageType.appResp, MessageType.heartbeatResp, MessageType.voteResp]) {
      node.step(createMessage({ type, from, term: (term + 5) as Term }));
    }
    assert.equal(node.role, "leader");
    assert.equal(node.term, term);
  });

  it("cannot append a malformed or invalid configuration change", () => {
    const learner = 2n as MemberId;
    const node = createLeader({}, [learner]);
    const truncated = Uint8Array.of(0x08);
    const unknownType = Uint8Array.of(0x10, 9);
    for (const data of [truncated, unknownType]) {
      const entries = [{ ...entry(""), type: EntryType.confChange, data }];
      node.step(createMessage({ type: MessageType.prop, from: learner, to: id, entries }));
      assert.deepEqual(
        settle(node).map(({ type, data: kept }) => [type, kept.length]),
        [[EntryType.normal, 0]],
      );
    }
  });

  it("are ignored if they claim to come from this member", () => {
    const node = createLeader();
    const { term } = node;
    for (const type of [MessageType.preVote, MessageType.vote, MessageType.heartbeat, MessageType.app]) {
      for (const other of [term - 1, term, term + 1]) {
        node.step(createMessage({ type, from: id, to: id, term: other as Term, index: 9 as RaftIndex }));
      }
    }
    assert.deepEqual([node.role, node.term, node.hasReady()], ["leader", term, false]);
  });
});

describe("the in-memory log", () => {
  it("is trimmed up to the snapshot, subject to keepEntries and maxLogBytes", () => {
    const node = createLeader({ keepEntries: 10, maxLogBytes: 10_000 }, [2n as MemberId]);
    // The learner never responds, so no entries are retained for its progress.
    for (let i = 0; i < 10; i++) node.tick();
    for (let i = 0; i < 100; i++) node.propose([entry("x".repeat(8))]);
    settle(node);
    node.createSnapshot(50 as RaftIndex, node.confState);
    assert.equal(node.status().firstIndex, 51);
    node.createSnapshot(node.appliedIndex, node.confState);
    assert.equal(node.status().firstIndex, node.lastIndex - 9);
    assert.throws(() => node.compactLog((node.lastIndex + 1) as RaftIndex), /beyond/);
    node.propose(Array.from({ length: 9 }, () => entry("x".repeat(2000))));
    settle(node);
    node.createSnapshot(node.appliedIndex, node.confState);
    assert.ok(node.status().logBytes <= 10_000);
    assert.ok(node.status().logBytes >= 8_000);
  });

  it("ignores keepEntries without other members, and never replaces a snapshot with an older one", () => {
    const node = createLeader({ keepEntries: 10 });
    for (let i = 0; i < 20; i++) node.propose([entry("x")]);
    settle(node);
    const snapshot = node.createSnapshot(node.appliedIndex, node.confState);
    assert.equal(node.status().firstIndex, node.lastIndex + 1);
    assert.equal(node.createSnapshot(3 as RaftIndex, node.confState), snapshot);
    assert.equal(node.propose([entry("y")]), undefined);
    assert.equal(settle(node).length, 1);
  });

  it("fails to start with a commit index past its end", () => {
    assert.throws(
      () =>
        new RawNode(config(), {
          ...freshStart,
          hardState: { term: 1 as Term, vote: id, commit: 3 as RaftIndex },
        }),
      /commit 3 is out of range/,
    );
  });
});
