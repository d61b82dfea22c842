import assert from "node:assert/strict";
import { beforeEach, describe, it } from "node:test";
import { errors } from "../../codec/errors/table.ts";
import type { MemberId, Revision } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { finish, type Steps } from "../../lib/steps.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import type { RevisionHash } from "../../state/mvcc/types.ts";
import { type CompactionHash, CompactionHashes } from "../../state/persistence/compaction-hashes.ts";
import type { PeerHash } from "../peers.ts";
import { CompactHashCheck } from "./compact-hash-check.ts";
import { compareWithPeers } from "./compare-with-peer.ts";
import { isUnanimous, outvotedError } from "./heal.ts";
import { initialCheck } from "./initial-check.ts";
import type { CheckDependencies, PeerHashResult } from "./peer-hashes.ts";
import { periodicCheck } from "./periodic-check.ts";
import { SkippedPeers } from "./skipped-peers.ts";

const localId = 1n as MemberId;
const hashOf = (hash: number, revision = 10, compactRevision = 5): RevisionHash => ({
  hash,
  hashRevision: revision as Revision,
  compactRevision: compactRevision as Revision,
  revision: revision as Revision,
});

function memberOf(id: number) {
  const peerUrls = [`http://m${id}:2380`];
  return { id: BigInt(id) as MemberId, name: `m${id}`, peerUrls, clientUrls: [], isLearner: false };
}

const responded = (id: number, hash: PeerHash): PeerHashResult => ({
  member: memberOf(id),
  hash,
  error: undefined,
});
const failed = (id: number, error: Error): PeerHashResult => ({
  member: memberOf(id),
  hash: undefined,
  error,
});

/** The inputs and outputs of the checks: local hashes, peer responses and alarms. */
const state = {
  now: [] as RevisionHash[],
  compactions: [] as CompactionHash[],
  results: [] as PeerHashResult[],
  requested: [] as number[],
  alarms: [] as bigint[],
};

const deps: CheckDependencies = {
  localId,
  logger: silentLogger as Logger,
  timeoutMs: 7_000,
  revisions: () => state.now[0]!,
  hashAt: async () => (state.now.length > 1 ? state.now.shift()! : state.now[0]!),
  compactionHashes: () => state.compactions,
  fetchPeerHashes: async (revision) => {
    state.requested.push(revision);
    return state.results;
  },
  linearize: async () => {},
  raiseAlarm: (id) => state.alarms.push(id),
};

beforeEach(() => {
  state.now = [hashOf(1)];
  state.compactions = [];
  state.results = [];
  state.requested = [];
  state.alarms = [];
});

describe("initial corruption check", () => {
  it("passes if every peer has the same hash or cannot be compared", async () => {
    state.results = [
      responded(2, hashOf(1)),
      responded(3, hashOf(2, 10, 4)),
      failed(4, errors.futureRev()),
      failed(5, errors.compacted()),
      failed(6, new Error("dial tcp: connect: connection refused")),
    ];
    await initialCheck(deps);
    assert.deepEqual(state.requested, [10]);
    assert.deepEqual(state.alarms, []);
  });

  it("fails if a peer has a different hash at the same revisions", async () => {
    state.results = [responded(2, hashOf(1)), responded(3, hashOf(2))];
    await assert.rejects(initialCheck(deps), { message: "1 found data inconsistency with peers" });
  });

  it("fails if the local data cannot be read", async () => {
    const broken = { ...deps, hashAt: () => Promise.reject(new Error("store.db: checksum")) };
    await assert.rejects(initialCheck(broken), { message: "1 failed to fetch hash (store.db: checksum)" });
  });
});

describe("periodic corruption check", () => {
  it("raises no alarm if all members agree", async () => {
    state.results = [
      responded(2, hashOf(1)),
      responded(3, { ...hashOf(7), compactRevision: 4 }),
      failed(4, errors.compacted()),
    ];
    await periodicCheck(deps);
    assert.deepEqual(state.alarms, []);
  });

  it("raises a single alarm, for a follower whose hash differs", async () => {
    state.results = [
      responded(2, hashOf(1)),
      responded(3, hashOf(2)),
      responded(4, hashOf(3)),
      responded(5, hashOf(1)),
    ];
    await periodicCheck(deps);
    assert.deepEqual(state.alarms, [3n]);
  });

  it("blames the leader if a majority agrees on a different hash", async () => {
    state.results = [responded(2, hashOf(2)), responded(3, hashOf(2))];
    await periodicCheck(deps);
    assert.deepEqual(state.alarms, [localId]);
  });

  it("raises an alarm for member 0 if there is no majority", async () => {
    state.results = [responded(2, hashOf(2)), failed(3, errors.timeout())];
    await periodicCheck(deps);
    assert.deepEqual(state.alarms, [0n]);
  });

  it("blames a follower that is ahead of the committed log", async () => {
    state.results = [responded(2, { ...hashOf(1), revision: 11 })];
    await periodicCheck(deps);
    assert.deepEqual(state.alarms, [2n]);
  });

  it("blames a follower that has compacted further than the leader", async () => {
    state.results = [responded(2, { ...hashOf(9), compactRevision: 6 })];
    await periodicCheck(deps);
    assert.deepEqual(state.alarms, [2n]);
  });

  it("allows a follower to advance while the leader is hashing", async () => {
    state.now = [hashOf(1), hashOf(5, 12, 8)];
    state.results = [
      responded(2, { ...hashOf(1), revision: 12 }),
      responded(3, { ...hashOf(4), compactRevision: 8 }),
    ];
    await periodicCheck(deps);
    assert.deepEqual(state.alarms, []);
  });

  it("blames the leader if its data changes without a new revision", async () => {
    state.now = [hashOf(1), hashOf(2)];
    await periodicCheck(deps);
    assert.deepEqual(state.alarms, [1n]);
  });
});

describe("a cluster that was compacted at its current revision", () => {
  /**
   * For that revision, the peers respond with the hash of the compaction, and with `hashes` for their current
   * data.
   */
  function idleWith(...hashes: number[]): CheckDependencies {
    state.now = [hashOf(1, 10, 10)];
    const fetchPeerHashes = async (revision: number) =>
      hashes.map((hash, at) => responded(2 + at, revision === 10 ? hashOf(9, 10, 5) : hashOf(hash, 10, 10)));
    return { ...deps, fetchPeerHashes };
  }

  it("finds a member that differs, periodically and at its start", async () => {
    await periodicCheck(idleWith(1, 2));
    assert.deepEqual(state.alarms, [3n]);
    await assert.rejects(initialCheck(idleWith(2, 2)), /found data inconsistency/);
  });

  it("can disarm an alarm, and replace the data of a member that differs", async () => {
    assert.equal(isUnanimous(await compareWithPeers(idleWith(1, 1), "thorough")), true);

    const differing = await compareWithPeers(idleWith(2, 2), "thorough");
    assert.equal(isUnanimous(differing), false);
    assert.match(outvotedError(localId, differing)!.message, /their hash is 2/);
  });

  it("does not blame a peer that has received a write in the meantime", async () => {
    state.now = [hashOf(1, 10, 10), hashOf(2, 11, 10)];
    state.results = [responded(2, hashOf(2, 11, 10)), responded(3, hashOf(2, 11, 10))];
    await periodicCheck(deps);
    assert.deepEqual(state.alarms, []);
  });
});

it("a peer that cannot be compared is counted, and is a problem from the third check until it can", async () => {
  let skippedCount = 0;
  const skipped = new SkippedPeers(() => skippedCount++);
  const check = async () => {
    skipped.record(await periodicCheck(deps));
    return skipped.faults().map(({ text }) => text);
  };

  state.results = [responded(2, hashOf(7, 10, 4)), failed(3, new Error("connection refused"))];
  assert.deepEqual(await check(), []);
  assert.deepEqual(await check(), []);
  assert.deepEqual(await check(), [
    "could not compare its data with member 2 in the last 3 checks: the compact revisions are 5 and 4",
  ]);
  assert.equal(skippedCount, 6);

  state.results = [responded(2, hashOf(1))];
  assert.deepEqual(await check(), []);
});

describe("compact hash check", () => {
  const of = (hash: number, revision = 10) => responded(2, hashOf(hash, revision));

  it("checks the latest compaction, and never rechecks one that matched", async () => {
    const check = new CompactHashCheck(deps);
    state.compactions = [hashOf(1, 20), hashOf(1, 10)];
    state.results = [of(1)];
    await check.run();
    await check.run();
    assert.deepEqual(state.requested, [20]);
    state.compactions = [hashOf(1, 30), ...state.compactions];
    await check.run();
    assert.deepEqual(state.requested, [20, 30]);
    assert.deepEqual(state.alarms, []);
  });

  it("falls back to older compactions if a peer has no hash", async () => {
    const check = new CompactHashCheck(deps);
    state.compactions = [hashOf(1, 20), hashOf(1, 10)];
    state.results = [of(1), failed(3, errors.timeout())];
    await check.run();
    assert.deepEqual(state.requested, [20, 10]);
    assert.deepEqual(state.alarms, []);
  });

  it("blames members that differ from the majority, including the leader", async () => {
    const check = new CompactHashCheck(deps);
    state.compactions = [hashOf(1)];
    state.results = [
      responded(2, hashOf(1)),
      responded(3, hashOf(1)),
      responded(4, hashOf(2)),
      responded(5, hashOf(3)),
    ];
    await check.run();
    assert.deepEqual(state.alarms, [4n, 5n]);
    state.alarms = [];
    state.results = [responded(2, hashOf(2)), responded(3, hashOf(2))];
    await check.run();
    assert.deepEqual(state.alarms, [1n]);
  });

  it("raises an alarm for member 0 if there is no majority", async () => {
    const check = new CompactHashCheck(deps);
    state.compactions = [hashOf(1)];
    state.results = [responded(2, hashOf(2))];
    await check.run();
    assert.deepEqual(state.alarms, [0n]);
    state.alarms = [];
    // Two of four members are unreachable, and the other two disagree.
    state.results = [responded(2, hashOf(2)), failed(3, errors.timeout()), failed(4, errors.timeout())];
    await check.run();
    assert.deepEqual(state.alarms, [0n]);
  });

  it("does not compare hashes with different compact revisions", async () => {
    const check = new CompactHashCheck(deps);
    state.compactions = [hashOf(1)];
    state.results = [responded(2, hashOf(2, 10, 4))];
    await check.run();
    assert.deepEqual(state.alarms, []);
  });
});

describe("compaction hashes", () => {
  const setUp = () => {
    const computed: [number, number][] = [];
    const hashes = new CompactionHashes({
      logger: silentLogger as Logger,
      *hash(revision, previous): Steps<RevisionHash> {
        yield undefined;
        computed.push([revision, previous]);
        return hashOf(revision * 7, revision, previous);
      },
      run: async (steps) => finish(steps),
    });
    return { hashes, made: computed };
  };
  const rev = (revision: number) => revision as Revision;

  it("are computed relative to the previous compaction, also for several at once", async () => {
    const { hashes, made: computed } = setUp();
    hashes.scheduled(rev(5), rev(-1));
    hashes.scheduled(rev(9), rev(5));
    hashes.scheduled(rev(20), rev(9));
    await hashes.compute(rev(9), { aborted: false });
    assert.deepEqual(computed, [
      [5, -1],
      [9, 5],
    ]);
    assert.deepEqual(hashes.at(9), { hash: 63, hashRevision: 9, compactRevision: 5 });
    assert.equal(hashes.at(20), undefined);
    await hashes.compute(rev(20), { aborted: false });
    assert.deepEqual(
      hashes.latestFirst().map(({ hashRevision }) => hashRevision),
      [20, 9, 5],
    );
  });

  it("are limited to the latest ten", async () => {
    const { hashes } = setUp();
    for (let revision = 1; revision <= 25; revision++) {
      hashes.scheduled(rev(revision), rev(revision - 1));
      if (revision % 3 === 0) await hashes.compute(rev(revision), { aborted: false });
    }
    assert.deepEqual(
      hashes.latestFirst().map(({ hashRevision }) => hashRevision),
      [24, 23, 22, 21, 20, 19, 18, 17, 16, 15],
    );
  });

  it("are abandoned when the server stops", async () => {
    const { hashes, made: computed } = setUp();
    hashes.scheduled(rev(5), rev(-1));
    await hashes.compute(rev(5), { aborted: true });
    assert.deepEqual(computed, []);
    assert.equal(hashes.at(5), undefined);
  });
});
