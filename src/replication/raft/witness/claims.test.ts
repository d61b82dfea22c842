/**
 * Rules 7 and 11 of src/raft/DESIGN.md, one decision at a time. test/sim has the same rules in running
 * clusters.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { createMessage, type Message, MessageType } from "../../../codec/raftpb/message.ts";
import { type ClusterId, type MemberId, newWitnessId, type Term } from "../../../lib/ids.ts";
import { settle } from "../../../lib/testing/fake-clock.ts";
import { silentLogger } from "../../../lib/testing/silent-logger.ts";
import { Cluster, ConfChangeType } from "../../../state/membership/cluster.ts";
import { Claims, type ClaimsOptions } from "./claims.ts";
import type { Claim } from "./store.ts";

const { app, appResp, heartbeat, preVote, snap, vote, voteResp } = MessageType;
const witnessId = newWitnessId(7n);
const learnerId = 3n as MemberId;

/** The part of a Raft node that claims use. It starts with two committed entries of term 1. */
class FakeNode {
  term = 1;
  /** The term of each entry. */
  terms = [1, 1];
  commitIndex = 2;
  appliedIndex = 2;
  isSolo = false;
  isContradicted = false;

  get lastIndex(): number {
    return this.terms.length;
  }

  get lastTerm(): number {
    return this.terms.at(-1)!;
  }

  get commitTerm(): number {
    return this.terms[this.commitIndex - 1]!;
  }

  /** Replaces the log with one that is committed and applied. */
  setLog(terms: readonly number[]): void {
    this.terms = [...terms];
    this.commitIndex = this.appliedIndex = terms.length;
  }

  contradicts(): boolean {
    return this.isContradicted;
  }

  commitThrough(term: number): void {
    const index = this.terms.findLastIndex((each) => each <= term) + 1;
    this.commitIndex = Math.max(this.commitIndex, index);
  }

  stepDown(): void {
    this.isSolo = false;
  }
}

/** One member of a pair. Its revision is its applied index. */
class Member {
  readonly node = new FakeNode();
  readonly cluster: Cluster;
  claims!: Claims;
  saved: Claim | undefined;
  isDiskFull = false;

  constructor(id: bigint, hasWitness = true) {
    this.cluster = new Cluster(1n as ClusterId, id as MemberId, 1);
    this.add(1n as MemberId, { name: "a" });
    this.add(2n as MemberId, { name: "b" });
    this.add(learnerId, { name: "c", isLearner: true });
    if (hasWitness) this.add(witnessId);
    this.restart();
  }

  add(nodeId: MemberId, fields = {}): void {
    this.cluster.apply({ type: ConfChangeType.addNode, nodeId, context: JSON.stringify(fields) });
  }

  restart(): void {
    const { node, cluster } = this;
    const save = async (claim: Claim) => {
      if (this.isDiskFull) throw new Error("no space left on device");
      this.saved = claim;
    };
    node.isSolo = false;
    this.claims = new Claims({
      node,
      cluster,
      logger: silentLogger,
      loop: { withNode: (action: (node: FakeNode) => void) => action(node) },
      revision: () => node.appliedIndex,
      witnessStore: {},
      claimFile: { initial: this.saved, save },
    } as unknown as ClaimsOptions);
  }

  /** Wins `term` from the witness, and commits `count` entries in it. */
  async leadSolo(term: number, count: number): Promise<void> {
    this.node.term = term;
    await this.claims.extend(witnessId);
    this.node.isSolo = true;
    this.write(count);
  }

  write(count: number): void {
    const { node } = this;
    node.setLog([...node.terms, ...Array<number>(count).fill(node.term)]);
  }

  message(type: MessageType, to: MemberId): Message {
    const fields = { type, to, logTerm: this.node.lastTerm as Term };
    const message = createMessage(fields, this.cluster.localId, this.node.term as Term);
    return this.claims.attachTo([message])[0]!;
  }

  /** Whether this member's Raft node may see a message from `peer`. */
  admits(peer: Member, type: MessageType = heartbeat): boolean {
    return this.claims.admits(peer.message(type, this.cluster.localId));
  }
}

const pair = () => [new Member(1n), new Member(2n)] as const;

/**
 * Asserts that the members admit nothing from each other, and that only `loser` stops, also after a restart.
 */
async function assertSplit(winner: Member, loser: Member, cause: RegExp): Promise<void> {
  for (let round = 0; round < 2; round++) {
    winner.admits(loser);
    loser.admits(winner);
  }

  for (const type of [heartbeat, preVote, vote, voteResp, app, appResp, snap]) {
    assert.equal(winner.admits(loser, type), false);
    assert.equal(loser.admits(winner, type), false);
  }
  assert.equal(winner.claims.hasYielded, false);
  assert.equal(loser.node.isSolo, false);

  const { name } = loser.cluster.member(loser.cluster.localId)!;
  for (const { claims } of [winner, loser]) {
    assert.match(claims.problem!, cause);
    assert.match(claims.problem!, new RegExp(`let ${name} join again`));
  }

  await settle();
  loser.restart();
  assert.equal(loser.claims.hasYielded, true);
  assert.equal(loser.admits(winner, appResp), false);
}

function assertFollows(follower: Member, leader: Member): void {
  assert.equal(follower.admits(leader, heartbeat), true);
  assert.equal(follower.admits(leader, app), true);
  assert.equal(leader.admits(follower, appResp), true);
  assert.equal(follower.claims.problem, undefined);
  assert.equal(leader.claims.problem, undefined);
}

const electedBoth = /the witness has elected both members/;
const rolledBack = /a rollback of its disk/;

describe("a claim", () => {
  it("survives a restart, and ends when an entry of a later term is committed", async () => {
    const [a] = pair();
    await a.leadSolo(2, 1);
    a.restart();
    a.node.terms.push(3);
    assert.equal(a.claims.own?.term, 2);

    a.node.commitIndex++;
    assert.equal(a.claims.own, undefined);
  });

  it("does not apply to another member or witness", async () => {
    const [a, b] = pair();
    await a.leadSolo(2, 1);
    b.saved = a.saved;
    b.restart();
    assert.equal(b.claims.own, undefined);

    a.add(newWitnessId(8n));
    assert.equal(a.claims.own, undefined);
  });

  it("is sent to the peer with every message that starts a contact, and with no other", async () => {
    const [a, b] = pair();
    await a.leadSolo(2, 1);
    const carries = (type: MessageType, to = b.cluster.localId) => a.message(type, to).entries.length > 0;
    assert.deepEqual(
      [heartbeat, preVote, vote, voteResp, app, snap].filter((type) => carries(type)),
      [heartbeat, preVote, vote],
    );
    assert.equal(carries(heartbeat, learnerId), false);
    assert.equal(carries(vote, witnessId), false);
  });

  it("lets a member lead with a full disk, but not release the record", async () => {
    const [a] = pair();
    a.isDiskFull = true;
    await a.leadSolo(2, 1);
    assert.equal(a.claims.own?.term, 2);
    assert.equal(await a.claims.end(), false);

    a.isDiskFull = false;
    assert.equal(await a.claims.end(), true);
    assert.equal(a.saved?.endIndex, 3);
  });
});

describe("members that have both led solo", () => {
  it("keep the higher revision, whichever has the later term", async () => {
    for (const [winnerTerm, loserTerm] of [
      [2, 3],
      [3, 2],
    ] as const) {
      const [a, b] = pair();
      await a.leadSolo(loserTerm, 1);
      await b.leadSolo(winnerTerm, 2);
      await assertSplit(b, a, electedBoth);
      assert.equal(b.node.isSolo, true);
    }
  });

  it("keep the later term if the revisions are equal, and then the lower ID", async () => {
    const [a, b] = pair();
    await a.leadSolo(2, 1);
    await b.leadSolo(3, 1);
    await assertSplit(b, a, electedBoth);

    const [c, d] = pair();
    await c.leadSolo(2, 1);
    await d.leadSolo(2, 1);
    await assertSplit(c, d, electedBoth);
  });

  it("compare and report the revision at which they noticed each other", async () => {
    const [a, b] = pair();
    await a.leadSolo(2, 3);
    await b.leadSolo(3, 1);
    a.admits(b);
    await a.leadSolo(4, 9);
    b.write(5);
    await assertSplit(b, a, electedBoth);
  });

  it("keep that revision if a conflicting append follows", async () => {
    const [a, b] = pair();
    a.admits(b);
    await a.leadSolo(2, 3);
    await b.leadSolo(3, 1);
    a.admits(b);
    a.write(9);
    b.write(5);

    const delayed = new Member(2n);
    a.node.isContradicted = true;
    a.admits(delayed, app);
    await assertSplit(b, a, /split brain/);
  });

  for (const isSolo of [true, false]) {
    it(`forget that revision when the claim ends, before ${isSolo ? "a solo term" : "another conflict"}`, async () => {
      const [a, b] = pair();
      await a.leadSolo(2, 2);
      await b.leadSolo(3, 1);
      a.admits(b);
      a.node.term = 4;
      a.write(20);
      if (isSolo) await a.leadSolo(6, 1);

      const stale = new Member(2n);
      await stale.leadSolo(isSolo ? 7 : 5, 9);
      await assertSplit(a, stale, /split brain/);
    });
  }

  it("do not both yield if a restart has changed the comparison", async () => {
    const [a, b] = pair();
    await a.leadSolo(2, 1);
    await b.leadSolo(3, 2);
    a.admits(b);
    await settle();
    a.write(5);
    a.restart();
    await assertSplit(b, a, electedBoth);
  });

  it("replay the writes whose commit index a restart has lost before they compare", async () => {
    const [a, b] = pair();
    await a.leadSolo(2, 5);
    await b.leadSolo(3, 2);
    a.restart();
    a.node.commitIndex = a.node.appliedIndex = 2;
    assert.equal(a.admits(b), false);
    assert.equal(a.claims.hasYielded, false);

    a.node.appliedIndex = a.node.commitIndex;
    await assertSplit(a, b, electedBoth);
  });

  it("yield while they lead, although entries are waiting to be committed and applied", async () => {
    const [a, b] = pair();
    await a.leadSolo(2, 2);
    await b.leadSolo(3, 5);
    a.node.appliedIndex--;
    a.node.terms.push(2);
    a.admits(b);
    assert.equal(a.claims.hasYielded, true);
    assert.equal(a.node.commitIndex, 4);
  });

  it("have diverged even if one has led several terms since", async () => {
    const [a, b] = pair();
    await b.leadSolo(3, 1);
    for (const term of [2, 4, 6]) await a.leadSolo(term, 1);
    await assertSplit(a, b, electedBoth);
  });

  it("have not diverged if they had paired in between", async () => {
    const [a, b] = pair();
    await a.leadSolo(2, 1);
    a.node.terms.push(3);
    b.node.setLog(a.node.terms);
    await b.leadSolo(5, 1);
    assertFollows(a, b);
    assert.equal(b.admits(a, preVote), true);
  });

  it("have not diverged if the second has the whole log that the first has released", async () => {
    const [a, b] = pair();
    await a.leadSolo(2, 2);
    await a.claims.end();
    b.node.setLog(a.node.terms);
    await b.leadSolo(3, 1);
    assertFollows(a, b);
  });

  it("have not diverged if the first leads again with the log that the second has released", async () => {
    const [a, b] = pair();
    await a.leadSolo(2, 1);
    await a.claims.end();
    b.node.setLog(a.node.terms);
    await b.leadSolo(3, 1);
    await b.claims.end();
    b.node.commitIndex--;
    a.node.terms.push(3);
    await a.leadSolo(4, 1);
    assertFollows(b, a);
  });

  for (const [name, terms, isReleased] of [
    ["a part of the released log", [1, 1, 2], true],
    ["as many entries as the released log, of an earlier term", [1, 1, 1, 1], true],
    ["the whole log of the first, which has not released it", [1, 1, 2, 2], false],
  ] as const) {
    it(`have diverged if the second had ${name}`, async () => {
      const [a, b] = pair();
      await a.leadSolo(2, 2);
      if (isReleased) await a.claims.end();
      b.node.setLog(terms);
      await b.leadSolo(3, 5);
      await assertSplit(b, a, electedBoth);
    });
  }
});

describe("the peer of a solo leader", () => {
  /**
   * The peer has committed `peerTerms`. The leader had `leaderTerms` before it committed 5 entries in each of
   * `soloTerms`.
   */
  async function setUp(peerTerms: number[], leaderTerms: number[], soloTerms: number[]) {
    const [leader, peer] = pair();
    peer.node.setLog(peerTerms);
    leader.node.setLog(leaderTerms);
    for (const term of soloTerms) await leader.leadSolo(term, 5);
    return { leader, peer };
  }

  const manyTerms = Array.from({ length: 20 }, (_, at) => 2 * at + 2);

  for (const [name, peerTerms, leaderTerms, soloTerms] of [
    ["the same log", [1, 1], [1, 1], [2]],
    ["a shorter log", [1, 1], [1, 1, 1], [2]],
    ["a log that ends in an earlier term", [1, 1], [1, 1, 3], [4]],
    ["a part of the latest solo term", [1, 1, 2], [1, 1], [2]],
    ["a part of an earlier solo term", [1, 1, 2, 2], [1, 1], [2, 4, 6]],
    ["none of more solo terms than a claim lists", [1, 1], [1, 1], manyTerms],
  ] as [string, number[], number[], number[]][]) {
    it(`follows it with ${name}`, async () => {
      const { leader, peer } = await setUp(peerTerms, leaderTerms, soloTerms);
      assertFollows(peer, leader);
    });
  }

  for (const [name, peerTerms, leaderTerms, soloTerms] of [
    ["the end of a term", [1, 1, 1], [1, 1], [2]],
    ["the end of a term, several solo terms ago", [1, 1, 1], [1, 1], [2, 4, 6]],
    ["a whole term", [1, 1, 3], [1, 1], [4]],
    ["a term between two solo terms", [1, 1, 3], [1, 1], [2, 4, 6]],
    ["the end of an earlier solo term", [1, 1, 2, 2, 2, 2, 2, 2], [1, 1], [2, 4, 6]],
  ] as [string, number[], number[], number[]][]) {
    it(`keeps its committed entries if the leader has lost ${name}`, async () => {
      const { leader, peer } = await setUp(peerTerms, leaderTerms, soloTerms);
      assert.equal(peer.admits(leader), false);
      await assertSplit(leader, peer, rolledBack);
    });
  }

  it("keeps its committed entries if the leader has since won a term in which it stored nothing", async () => {
    const { leader, peer } = await setUp([1, 1, 1], [1, 1], [2]);
    await leader.leadSolo(4, 0);
    await leader.leadSolo(6, 1);
    await assertSplit(leader, peer, rolledBack);
  });

  it("keeps its committed entries if the leader has lost solo terms that its claim lists", async () => {
    const { leader, peer } = await setUp([1, 1, 2], [1, 1], [2, 4]);
    leader.node.setLog([1, 1]);
    await leader.leadSolo(6, 5);
    await assertSplit(leader, peer, rolledBack);
  });

  it("follows it if its claim lists no solo terms", async () => {
    const { leader, peer } = await setUp([1, 1], [1, 1], [2]);
    const { starts: _, ...claim } = leader.saved!;
    leader.saved = claim;
    leader.restart();
    assertFollows(peer, leader);
  });

  it("continues in its place if it has the higher revision, also after a restart", async () => {
    const { leader, peer } = await setUp(Array<number>(20).fill(1), [1, 1], [2]);
    peer.admits(leader);
    await settle();
    peer.restart();
    assert.equal(peer.admits(leader, appResp), false);
    await assertSplit(peer, leader, rolledBack);
  });

  it("ignores a delayed claim once it has an entry of a later term", async () => {
    const { leader, peer } = await setUp([1, 1, 1], [1, 1], [2]);
    peer.node.terms.push(3);
    assert.equal(peer.admits(leader), true);
  });

  it("compares its log with a claim although it has only uncommitted entries of that term", async () => {
    const { leader, peer } = await setUp([1, 1, 1], [1, 1], [2]);
    peer.node.terms.push(2);
    assert.equal(peer.admits(leader), false);
  });

  for (const type of [app, snap]) {
    const name = type === app ? "an append" : "a snapshot";

    it(`admits ${name} only after a heartbeat or a vote request of its term`, async () => {
      const { leader, peer } = await setUp([1, 1], [1, 1], [2]);
      peer.admits(leader, preVote);
      assert.equal(peer.admits(leader, type), false);
      peer.admits(leader, heartbeat);
      assert.equal(peer.admits(leader, type), true);

      leader.node.term++;
      assert.equal(peer.admits(leader, type), false);
      peer.admits(leader, vote);
      assert.equal(peer.admits(leader, type), true);
    });

    it(`keeps its committed entries if ${name} contradicts one`, async () => {
      const { leader, peer } = await setUp([1, 1], [1, 1], [2]);
      peer.admits(leader);
      peer.node.isContradicted = true;
      assert.equal(peer.admits(leader, type), false);
      await assertSplit(leader, peer, rolledBack);
    });
  }
});

describe("a solo leader whose peer campaigns with an entry of a later term", () => {
  async function setUp() {
    const [leader, peer] = pair();
    await leader.leadSolo(2, 5);
    peer.node.setLog([1, 1, 3]);
    peer.node.term = 4;
    return { leader, peer };
  }

  it("keeps its writes, because it took no part in that term", async () => {
    const { leader, peer } = await setUp();
    leader.admits(peer, appResp);
    assert.equal(leader.admits(peer, vote), false);
    await assertSplit(leader, peer, rolledBack);
  });

  for (const [name, forget] of [
    ["been asked for its vote", (leader: Member) => leader.admits(new Member(2n), vote)],
    ["received a vote", (leader: Member) => leader.admits(new Member(2n), voteResp)],
    ["restarted", (leader: Member) => leader.restart()],
  ] as const) {
    it(`admits the request if it has ${name} since`, async () => {
      const { leader, peer } = await setUp();
      forget(leader);
      assert.equal(leader.admits(peer, vote), true);
    });
  }

  it("admits the request if the entry is from its own term", async () => {
    const { leader, peer } = await setUp();
    peer.node.setLog([1, 1, 2]);
    assert.equal(leader.admits(peer, vote), true);
  });
});

describe("a member that is not in a pair", () => {
  it("admits an append without a heartbeat before it", () => {
    const [a, b] = pair();
    assert.equal(new Member(learnerId).admits(a, app), true);

    b.cluster.apply({ type: ConfChangeType.removeNode, nodeId: witnessId, context: "" });
    assert.equal(b.admits(a, app), true);
  });
});

describe("a member that replays the entry that adds the witness", () => {
  function replaying(): Member {
    const member = new Member(1n, false);
    member.node.setLog([1, 1, 1, 1]);
    member.node.appliedIndex = 1;
    member.restart();
    return member;
  }

  it("waits for that entry, and then detects its peer's rollback", async () => {
    const [intact, old] = [replaying(), new Member(2n)];
    await old.leadSolo(2, 1);
    for (const type of [heartbeat, app, snap, vote]) assert.equal(intact.admits(old, type), false);

    intact.add(witnessId);
    intact.node.appliedIndex = 4;
    await assertSplit(intact, old, rolledBack);
  });

  it("follows a leader without a claim meanwhile", () => {
    assertFollows(replaying(), new Member(2n));
  });
});
