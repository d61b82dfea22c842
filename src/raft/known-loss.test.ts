import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { noMember, type RaftIndex, type Term } from "../lib/ids.ts";
import type { RaftStart } from "./log/start.ts";
import { Cluster } from "./testing/cluster.ts";
import { createEntry } from "./testing/member.ts";

const lostEnd = { index: 3 as RaftIndex, term: 1 as Term };
const all = [1, 2, 3];

/** Member 1 leads term 1, and all members have entries 1 to 3. */
function committed(): Cluster {
  const cluster = new Cluster({ size: 3 });
  cluster.elect(1);
  cluster.node(1).propose([createEntry("a"), createEntry("b")]);
  cluster.advance(2);
  return cluster;
}

interface Loss {
  /** Whether the member knows that it has had entry 3. */
  readonly isKnown?: boolean;
  readonly start?: Partial<RaftStart>;
}

/** Restarts a member with only its first entry. */
function loseTail(cluster: Cluster, id: number, { isKnown = true, start }: Loss = {}): void {
  const member = cluster.member(id);
  const { disk } = member;
  member.crash();
  disk.entries.length = 1;
  disk.checkpoint = { index: 0, confState: cluster.confState, texts: [] };

  const state = { term: 1 as Term, vote: noMember, commit: 1 as RaftIndex, isRecovering: true } as const;
  disk.hardState = isKnown ? { ...state, lostEnd } : state;

  const stored = disk.start.bind(disk);
  disk.start = () => ({ ...stored(), ...start });
  member.restart();
}

const bumping = (cluster: Cluster): number[] => all.filter((id) => cluster.node(id).mustBump);

describe("an election after a known loss", () => {
  it("has a winner that must bump, and that leads nothing until then", () => {
    const cluster = committed();
    for (const id of all) loseTail(cluster, id, { isKnown: id === 2 });
    cluster.advance(200);

    assert.equal(bumping(cluster).length, 1);
    assert.equal(cluster.leader(), undefined);
  });

  it("needs no bump before every voter has responded", () => {
    const cluster = committed();
    for (const id of all) loseTail(cluster, id);
    cluster.isolate(3);
    cluster.advance(200);
    assert.deepEqual(bumping(cluster), []);
  });

  it("needs no bump if one member has kept everything", () => {
    const cluster = committed();
    for (const id of [1, 2]) loseTail(cluster, id);
    cluster.advance(200);

    assert.equal(cluster.leader(), cluster.member(3));
    assert.deepEqual(
      all.map((id) => cluster.node(id).lostEnd),
      [undefined, undefined, undefined],
    );
  });

  it("needs no bump if nothing shows that there were later entries", () => {
    const cluster = committed();
    for (const id of all) loseTail(cluster, id, { isKnown: false });
    cluster.advance(200);
    assert.ok(cluster.leader());
  });

  it("bumps for the entries of a minority only if that has led solo", () => {
    const bumpsWith = (start: Partial<RaftStart>) => {
      const cluster = new Cluster({ size: 3 });
      cluster.elect(1);
      cluster.advance(2);
      for (const id of [2, 3]) cluster.member(id).crash();
      loseTail(cluster, 1, { start });
      for (const id of [2, 3]) cluster.member(id).restart();

      // With this member's vote, the election is decided before the third has responded.
      cluster.node(1).campaign();
      cluster.advance(200);
      return bumping(cluster).length;
    };
    assert.deepEqual([bumpsWith({}), bumpsWith({ soloTerm: 1 })], [0, 1]);
  });

  it("leads a log whose bump has failed, and reports the loss", () => {
    const cluster = committed();
    for (const id of all) loseTail(cluster, id, { start: { unbumpedIndex: 1 } });
    cluster.advance(200);
    cluster.leader()!.node.propose([createEntry("c"), createEntry("d")]);
    cluster.advance(50);

    for (const id of all) assert.deepEqual(cluster.node(id).lostEnd, lostEnd);
  });

  it("remembers the loss across a restart", () => {
    const cluster = committed();
    for (const id of all) loseTail(cluster, id);
    cluster.advance(200);
    assert.deepEqual(cluster.member(bumping(cluster)[0]!).disk.hardState!.lostEnd, lostEnd);
  });
});
