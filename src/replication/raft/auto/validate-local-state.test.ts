import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type ClusterId, type MemberId, noMember, type RaftIndex, type Term } from "../../../lib/ids.ts";
import { silentLogger } from "../../../lib/logger.ts";
import { FakeClock } from "../../../lib/testing/fake-clock.ts";
import { recordingLogger } from "../../../lib/testing/recording-logger.ts";
import type { Cluster } from "../../../state/membership/cluster.ts";
import type { Member } from "../../../state/membership/member.ts";
import { memoryRecord } from "./bootstrap-record.ts";
import {
  type AutoFlags,
  type BootstrapStatus,
  type Claim,
  type Joined,
  statusHeader,
  tokenDigest,
  type Unjoined,
} from "./protocol.ts";
import { SplitBrainMonitor } from "./split-brain-monitor.ts";
import {
  type LocalState,
  ShutdownRequestedError,
  type ValidateOptions,
  validateLocalState,
} from "./validate-local-state.ts";

const member = (id: bigint, name: string): Member => ({
  id: id as MemberId,
  name,
  peerUrls: [`http://${name}:2380`],
  clientUrls: [`http://${name}:2379`],
  isLearner: false,
});
const flags: AutoFlags = {
  name: "b",
  urlsByName: new Map(["a", "b"].map((name) => [name, [`http://${name}:2380`]])),
  peerUrls: ["http://b:2380"],
  token: "token",
};
const both = [member(1n, "a"), member(2n, "b")];
const own: LocalState = {
  localId: 2n as MemberId,
  clusterId: 1n as ClusterId,
  last: { term: 2 as Term, index: 5 as RaftIndex },
  cluster: { members: () => both, isRemoved: () => false },
  isSingleMember: false,
  hasRemovedMembers: false,
  revisionMax: 1,
  isUnusedRestore: false,
  markRecovering: async () => {},
  requireNoOriginal: async () => {},
};
const header = { ...statusHeader({ ...flags, name: "a" }), decision: undefined };

/** The status of the only peer; by default it is the leader of the same cluster. */
function joined(changes: Partial<Joined>): Joined {
  const caller = { isRemoved: false, isConnected: false, matchIndex: 0 as RaftIndex };
  const { clusterId, last } = own;
  const ids = { clusterId, memberId: 1n as MemberId, leaderId: 1n as MemberId };
  return { kind: "joined", ...header, ...ids, last, members: both, hasLeader: true, caller, ...changes };
}

/** Validates beside one peer, whose status is undefined while it is down. */
const startBeside = (
  peer: BootstrapStatus | undefined | (() => BootstrapStatus | undefined),
  options: Partial<ValidateOptions>,
  local: LocalState = own,
): Promise<void> =>
  validateLocalState(local, {
    flags,
    client: {
      status: async () => {
        const status = typeof peer === "function" ? peer() : peer;
        if (status === undefined) throw new Error("connection refused");
        return status;
      },
    },
    record: memoryRecord("nonce"),
    publish: async () => {},
    clock: new FakeClock(),
    logger: silentLogger,
    isStopped: () => false,
    forceNewCluster: false,
    ...options,
  });

it("a start waits for the probe of its own URL only if the peers cannot rule out an original", async () => {
  const copy = { ...own, requireNoOriginal: () => Promise.reject(new Error("the original responds")) };
  const start = (peer: Joined | undefined) => startBeside(peer, {}, copy);
  await start(joined({}));

  const caller = { isRemoved: false, isConnected: true, matchIndex: 0 as RaftIndex };
  const otherCluster = joined({ clusterId: 99n as ClusterId });
  for (const peer of [undefined, otherCluster, joined({ memberId: own.localId }), joined({ caller })])
    await assert.rejects(start(peer), /the original responds/);
});

it("a new cluster is not forced on members that have a leader", async () => {
  const start = (hasLeader: boolean, forceNewCluster: boolean) =>
    startBeside(joined({ hasLeader }), { forceNewCluster });
  await assert.rejects(
    start(true, true),
    /have a leader: start this member \(.+\) without --force-new-cluster$/,
  );
  await start(true, false);
  await start(false, true);
});

it("a new cluster is not forced beside another one that has a leader and expects this member", async () => {
  const start = (hasLeader: boolean) =>
    startBeside(joined({ hasLeader, clusterId: 99n as ClusterId, initialCluster: "a=,b=" }), {
      forceNewCluster: true,
    });
  await assert.rejects(start(true), /in cluster 63, which has a leader: stop that cluster first/);
  await start(false);
});

it("a new cluster is not forced on a member that has newer data", async () => {
  const start = (term: number, index: number, forceNewCluster = true) => {
    const last = { term: term as Term, index: index as RaftIndex };
    return startBeside(joined({ hasLeader: false, last }), { forceNewCluster });
  };
  await assert.rejects(
    start(2, 6),
    /^Error: a has newer data: its last entry is 6 of term 2, and this member's is 5 of term 2\. To keep that data, start this member \(.+\) without --force-new-cluster, and force a only /,
  );
  await assert.rejects(start(3, 1), /^Error: a has newer data/);
  await start(2, 5);
  await start(1, 9);
  await start(3, 9, false);
});

it("a rejection of the data is remembered after the member that reported it is gone", async () => {
  const record = memoryRecord("nonce");
  const start = (isRemoved: boolean | undefined, forceNewCluster = false) => {
    const caller = { isRemoved: isRemoved === true, isConnected: false, matchIndex: 0 as RaftIndex };
    return startBeside(isRemoved === undefined ? undefined : joined({ caller }), { record, forceNewCluster });
  };
  await start(false);
  await assert.rejects(start(true), /has removed member 2$/);
  await assert.rejects(start(undefined), /has removed member 2$/);
  await start(undefined, true);
  await start(undefined);
});

/** Returns "starts", the error message, or the reason for waiting. */
async function outcome(
  local: LocalState,
  peer: Parameters<typeof startBeside>[0],
  forceNewCluster = false,
): Promise<string> {
  const clock = new FakeClock();
  const logger = recordingLogger();
  let isStopped = false;
  const started = startBeside(
    peer,
    { clock, logger, forceNewCluster, isStopped: () => isStopped },
    local,
  ).then(
    () => "starts",
    (error: Error) =>
      error instanceof ShutdownRequestedError ? String(logger.lines[0]!.fields["reason"]) : error.message,
  );
  for (let round = 0; round < 10; round++) {
    isStopped = round > 5;
    await new Promise((resolve) => setImmediate(resolve));
    await clock.advance(200);
  }
  return started;
}

it("a member that a forced start has removed keeps its later writes", async () => {
  const caller = { isRemoved: true, isConnected: false, matchIndex: 0 as RaftIndex };
  const forced = joined({ caller, lastBump: { index: 4, revision: 3 } });
  assert.match(
    await outcome({ ...own, revisionMax: 4 }, forced),
    /forced at revision 3, and this member has later writes/,
  );
  assert.match(await outcome({ ...own, revisionMax: 3 }, forced), /has removed member 2$/);
  const last = { ...own.last, index: 1_000_000_010 as RaftIndex };
  assert.match(await outcome({ ...own, last, revisionMax: 1_000_000_004 }, forced), /has removed member 2$/);
});

const elsewhere = joined({
  clusterId: 7n as ClusterId,
  memberId: 9n as MemberId,
  members: [member(9n, "a")],
});

it("a member whose peers were restored without it rejects its data, unless they are foreign", async () => {
  const restored = { ...elsewhere, members: [member(9n, "a"), { ...member(8n, "b"), clientUrls: [] }] };
  assert.equal(await outcome(own, restored), "the peers are now in cluster 7, which expects this member");
  assert.equal(await outcome(own, { ...restored, tokenDigest: tokenDigest("status", "other") }), "starts");
  assert.equal(await outcome(own, { ...restored, name: "c" }), "starts");
  assert.equal(await outcome(own, { ...restored, hasLeader: false }), "starts");
  assert.equal(await outcome(own, { ...restored, hasLeader: false }, true), "starts");
  assert.match(await outcome(own, restored, true), /stop that cluster first/);
});

it("a member of a larger cluster waits only for a separate cluster that expects it", async () => {
  assert.match(await outcome(own, elsewhere), /^a \(http:\/\/a:2380\) has other data, in cluster 7, /);
  const reassigned = { ...elsewhere, initialCluster: "a=http://a:2380" };
  assert.equal(await outcome(own, reassigned), "starts");
  const listing = { ...reassigned, members: [member(9n, "a"), member(8n, "b")] };
  assert.match(await outcome(own, listing), / has other data, /);
  assert.equal(await outcome(own, { ...listing, hasLeader: false }), "starts");
});

describe("a single member whose flags list a peer", () => {
  const single = (name: string, removed?: bigint): LocalState => ({
    ...own,
    cluster: { members: () => [member(2n, name)], isRemoved: (id) => id === removed },
    isSingleMember: true,
    hasRemovedMembers: removed !== undefined,
  });
  const empty: Unjoined = { kind: "unjoined", ...header, nonce: "n", hasData: false, claim: undefined };
  const claiming = (changes: Partial<Claim>): Unjoined => {
    const claim = {
      clusterId: 7n as ClusterId,
      memberId: 9n as MemberId,
      priority: 2,
      lastIndex: own.last.index,
    };
    return { ...empty, hasData: true, claim: { ...claim, ...changes } };
  };
  const twin = joined({ memberId: own.localId, leaderId: own.localId, members: [member(2n, "a")] });

  it("starts if the peer is empty", async () => {
    assert.equal(await outcome(single("b"), empty), "starts");
  });

  it("replaces data from before the peer joined, even if no leader knows how far its log reached", async () => {
    assert.match(
      await outcome(single("b"), joined({})),
      /^the data directory dates from before a joined the cluster/,
    );
  });

  it("waits for a peer that does not respond, unless it has removed members or is forced", async () => {
    assert.match(await outcome(single("b"), undefined), /a peer that does not respond/);
    const foreign = { ...empty, tokenDigest: tokenDigest("status", "other") };
    assert.match(await outcome(single("b"), foreign), /a peer that does not respond/);
    assert.equal(await outcome(single("b", 1n), undefined), "starts");
    assert.equal(await outcome(single("b"), undefined, true), "starts");
  });

  it("defers to a claim with a higher priority, a longer log or an earlier name", async () => {
    const defers = /^a also has data, and starts first$/;
    assert.match(await outcome(single("b"), claiming({})), defers);
    assert.equal(await outcome(single("b"), claiming({ lastIndex: 4 as RaftIndex })), "starts");
    assert.equal(await outcome(single("b"), claiming({ priority: 1, lastIndex: 9 as RaftIndex })), "starts");
    // The winner stops responding while it starts its server.
    const responses = [claiming({})];
    assert.match(await outcome(single("b", 1n), () => responses.pop()), defers);
  });

  it("replaces a copy of the peer's data once that peer runs", async () => {
    const isCopy = /^the data directory is a copy from member a, which is running$/;
    assert.match(await outcome(single("a"), twin), isCopy);
    assert.match(await outcome({ ...single("default"), isUnusedRestore: true }, twin), isCopy);
    assert.match(await outcome({ ...own, cluster: single("a").cluster }, joined({})), isCopy);
    assert.match(
      await outcome(single("a"), undefined),
      /^the data directory belongs to member a, which does not respond; remove a /,
    );
    // The data was moved to this host, and the old host starts empty.
    assert.equal(await outcome(single("a"), empty), "starts");
    assert.equal(await outcome(single("a"), undefined, true), "starts");
  });

  it("waits while the peer runs a cluster of its own", async () => {
    assert.match(await outcome(single("b"), elsewhere), / has other data, in cluster 7, /);
    assert.match(
      await outcome(single("b"), { ...elsewhere, hasLeader: false, leaderId: noMember }),
      / has other data, /,
    );
    // Each was bootstrapped with the same flags, so their IDs are equal.
    assert.match(await outcome(single("b"), twin), / has other data, in cluster 1, /);
    // It was forced into a new cluster, and the peer continued without it.
    assert.match(await outcome(single("b", 1n), joined({})), / has other data, in cluster 1, /);
  });
});

it("reports split brain with an unlisted member only if there is a cluster secret", async () => {
  const splitBrainWith = async (hasClusterSecret: boolean) => {
    const clock = new FakeClock();
    const cluster = { ...own.cluster, localId: own.localId, id: own.clusterId } as Cluster;
    const monitor = new SplitBrainMonitor({
      server: { cluster, hasLeader: false },
      flags: { ...flags, urlsByName: new Map([["b", flags.peerUrls]]), hasClusterSecret },
      client: { status: async () => joined({ clusterId: 9n as ClusterId }) },
      clock,
      logger: silentLogger,
      onFatal: assert.ifError,
    });

    await clock.advance(10_000);
    return monitor.splitBrain;
  };

  assert.match((await splitBrainWith(true)) ?? "", /^a .* has other data/);
  assert.equal(await splitBrainWith(false), undefined);
});

it("a member whose peer's address leads to itself reports no split brain", async () => {
  const clock = new FakeClock();
  const cluster = { ...own.cluster, id: own.clusterId, localId: own.localId } as Cluster;
  const monitor = new SplitBrainMonitor({
    server: { cluster, hasLeader: true },
    flags,
    client: { status: async () => joined({ name: flags.name, memberId: own.localId }) },
    clock,
    logger: silentLogger,
    onFatal: assert.ifError,
  });

  await clock.advance(30_000);
  assert.equal(monitor.splitBrain, undefined);
});
