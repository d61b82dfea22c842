import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Entry, LogPosition } from "../../codec/raftpb/entry.ts";
import type { Message } from "../../codec/raftpb/message.ts";
import type { Clock } from "../../lib/clock.ts";
import { silentLogger } from "../../lib/logger.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { FaultDisk } from "../../lib/testing/fault-disk.ts";
import { AutoUnsupportedError, type BaseRefusal, tokenDigest } from "../../replication/raft/auto/protocol.ts";
import { ShutdownRequestedError } from "../../replication/raft/auto/validate-local-state.ts";
import { digestOf, encodeDigest } from "../../replication/raft/base/entry-digests.ts";
import { PeerCheckingError } from "../../replication/raft/peer-check.ts";
import { openBytes, snapshotOf } from "../../state/snapshot/testing/snapshot-file.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { HistoryBuilder } from "../../storage/backend/testing/history-builder.ts";
import { baseInCluster } from "../decide-copy.ts";
import type { RebaseFailure } from "../facts.ts";
import {
  clusterLogTo,
  committed,
  corruptAt,
  databaseOf,
  ownId,
  peerId,
  put,
  puts,
  SkippingClock,
  snapshotFrame,
  uncommitted,
} from "../testing/member-log.ts";
import { StoppedMember } from "../testing/stopped-member.ts";
import type { BaseSource, Staging, WantedBase } from "./base-source.ts";
import { type PeerBaseOptions, peerBases } from "./peer-base.ts";
import { buildFromBase, type RepairSite } from "./rebuild-member.ts";
import { noWal } from "./survey-wal.ts";

const refusal: BaseRefusal = { reason: "a row is corrupt", isUnfit: false };

/** By default, the member lists one peer, which runs without `auto`. */
function optionsWith(
  clock: Clock,
  client: object,
  listener: object = {},
  changes: object = {},
): PeerBaseOptions {
  return {
    flags: { name: "a", token: "token", urlsByName: new Map([["b", ["http://b"]]]) },
    client: { status: () => Promise.reject(new AutoUnsupportedError()), ...client },
    listener: { announceRepair() {}, callers: () => [], expectBase: () => () => {}, ...listener },
    clock,
    logger: silentLogger,
    isStopped: () => false,
    createNonce: () => "",
    ...changes,
  } as unknown as PeerBaseOptions;
}

/** Returns the source for one peer, whose side of the transfer `requestBase` and `expectBase` play. */
async function sourcesWith(
  clock: Clock,
  requestBase: () => Promise<BaseRefusal | undefined>,
  expectBase: PeerBaseOptions["listener"]["expectBase"] = () => () => {},
  client: object = {},
): Promise<readonly BaseSource[]> {
  return (await peerBases(optionsWith(clock, { requestBase, ...client }, { expectBase }), noWal.end)).sources;
}

/** Requests a base from a peer that gives `responses`, and after those only `refusal`. */
async function failureAfter(responses: (BaseRefusal | undefined)[]): Promise<RebaseFailure> {
  const clock = new FakeClock();
  const sources = await sourcesWith(clock, async () => (responses.length > 0 ? responses.shift() : refusal));

  const site = { stage: (build) => build({} as Staging) } as RepairSite;
  const wal = { ...noWal, baseIndexes: [0] };
  const terms = { indexMin: 0, old: undefined, isEndConfirmed: false, accept() {} };
  const result = buildFromBase(site, { ...terms, wal, sources });

  for (let step = 0; step < 50; step++) await clock.advance(200);
  return (await result) as RebaseFailure;
}

describe("a base from a peer", () => {
  it("counts as unsent only if the peer has accepted the request before it fails", async () => {
    const failure = { kind: "blocked", hasCopied: false, reason: "the database of b: a row is corrupt" };

    assert.deepEqual(await failureAfter([]), failure);
    assert.deepEqual(await failureAfter([undefined]), { ...failure, wasUnsent: true });
  });

  it("is imported in batches that fit the smallest memory limit", async () => {
    const history = new HistoryBuilder();
    for (let key = 0; key < 200; key++) history.put(`key ${key}`, new Uint8Array(10_000));
    const original = new MemoryBackend();
    await original.write(history.memtable());

    const snapshot = { metadata: { index: 200, term: 1 }, data: new Uint8Array() };
    const message = { entries: [], snapshot } as unknown as Message;
    const clock = new FakeClock();
    const received = Promise.withResolvers<void>();
    const [source] = await sourcesWith(
      clock,
      async () => undefined,
      (_, receive) => {
        received.resolve(receive({ message, open: () => openBytes(snapshotOf(original)) }));
        return () => {};
      },
    );

    const versionCounts: number[] = [];
    const backend = new MemoryBackend();
    const write = backend.write.bind(backend);
    backend.write = (memtable) => {
      versionCounts.push(memtable.versions.length);
      return write(memtable);
    };

    const files = { disk: new FaultDisk(), dir: "/wal", clock };
    await files.disk.makeDir(files.dir);
    const staging = { createBackend: async () => backend } as unknown as Staging;
    const fetching = source!.fetch({ files, wal: noWal, indexMin: 0 }, staging);
    await received.promise;
    await clock.advance(200);
    await fetching;

    assert.equal(backend.position.revision, 201);
    assert.ok(Math.max(...versionCounts) <= 60, `batches of ${versionCounts} values of 10 kB`);
  });
});

describe("the database of a peer", () => {
  /** The member has entries 3 and 4 as committed, and entry 5 as uncommitted. */
  const wal = [snapshotFrame(2, 1, [ownId, peerId]), ...committed(puts(3, 4)), ...uncommitted([put(5)])];

  interface Peer {
    readonly log?: readonly Entry[];
    /** Its response to the first `refusals` requests. */
    readonly refusal?: BaseRefusal;
    readonly refusals?: number;
    readonly status?: () => Promise<unknown>;
    /** The requests fail once the transfer has begun. */
    readonly timesOut?: boolean;
  }

  async function outcomeWith(peer: Peer, frames = wal, step = {}): Promise<string> {
    const { log = clusterLogTo(4), refusal, status, timesOut } = peer;
    let { refusals = 0 } = peer;
    const member = await StoppedMember.with({ wal: frames });
    const file = snapshotOf(await databaseOf(log));
    const { index, term } = log.at(-1)!;
    const snapshot = {
      metadata: snapshotFrame(index, term, [ownId, peerId]).snapshot,
      data: new Uint8Array(),
    };
    const message = {
      entries: log.map((entry) => encodeDigest(digestOf(entry))),
      snapshot,
    } as unknown as Message;

    let receive: Parameters<PeerBaseOptions["listener"]["expectBase"]>[1];
    const requestBase = async () => {
      if (refusal !== undefined && refusals-- > 0) return refusal;

      receive({ message, open: () => openBytes(file) }).catch(() => {});
      if (timesOut) throw new Error("no response");
      return undefined;
    };
    const expectBase: PeerBaseOptions["listener"]["expectBase"] = (_, onBase) => {
      receive = onBase;
      return () => {};
    };

    const sources = await sourcesWith(member.files.clock, requestBase, expectBase, status && { status });
    return member.outcomeOf(member.rebase((_, use) => use(sources), { ...baseInCluster(), ...step }));
  }

  const other = (index: number, term: number) => ({ ...put(index, term), data: put(10 * index).data });

  it("may differ from the WAL only where another leader has replaced an uncommitted entry", async () => {
    assert.equal(await outcomeWith({}), "k3 k4 k5");
    assert.equal(await outcomeWith({ log: [...clusterLogTo(4), other(5, 2)] }), "k3 k4 k50");
    assert.equal(await outcomeWith({ log: [...clusterLogTo(4), other(5, 1)] }), "unfit");
    assert.equal(await outcomeWith({ log: [...clusterLogTo(3), other(4, 2)] }), "unfit");
  });

  it("is taken although the request for it times out behind the transfer", async () => {
    assert.equal(await outcomeWith({ timesOut: true }), "k3 k4 k5");
  });

  it("is requested again while the peer has yet to notice the member's stop", async () => {
    assert.equal(await outcomeWith({ refusal, refusals: 3 }), "k3 k4 k5");
  });

  it("may end before a gap although the member may lose nothing, because the peer has the rest", async () => {
    assert.equal(await outcomeWith({}, corruptAt(clusterLogTo(6), 5), { mustBeLossless: true }), "k3 k4");
  });

  it("is ruled out only if the peer says that it has none", async () => {
    const reporting = (status: object) => ({ status: async () => ({ name: "b", ...status }) });

    assert.equal(await outcomeWith({ refusal: { reason: "", isUnfit: true }, refusals: 1 }), "unfit");
    assert.equal(await outcomeWith(reporting({ kind: "unjoined" })), "unfit");
    assert.equal(await outcomeWith(reporting({ kind: "unjoined", claim: {} })), "k3 k4 k5");
    assert.equal(await outcomeWith(reporting({ kind: "joined", members: [], last: noWal.end })), "k3 k4 k5");
    assert.equal(await outcomeWith({ status: () => Promise.reject(new Error("no response")) }), "blocked");
  });
});

describe("the search for peers", () => {
  const walEnd = { index: 5, term: 1 } as LogPosition;
  const joinedAt = (index: number) => ({
    name: "b",
    tokenDigest: tokenDigest("status", "token"),
    kind: "joined",
    members: [],
    last: { index, term: 1 },
  });

  it("tells them to wait for the repair, unless a running one has the end of the WAL", async () => {
    const announcementsBeside = async (index: number) => {
      const announced: boolean[] = [];
      const listener = { announceRepair: (mustWait: boolean) => announced.push(mustWait) };
      await peerBases(
        optionsWith(new SkippingClock(), { status: async () => joinedAt(index) }, listener),
        walEnd,
      );
      return announced;
    };
    assert.deepEqual(await announcementsBeside(4), [true, true]);
    assert.deepEqual(await announcementsBeside(5), [true, false]);
  });

  it("waits 5 s for a silent one, and longer for one that checks its database", async () => {
    const isFoundAfter = async (ms: number, error: Error) => {
      const clock = new SkippingClock();
      let isFound = false;
      const status = async () => {
        if (clock.nowMs < ms) throw error;
        isFound = true;
        return joinedAt(5);
      };
      await peerBases(optionsWith(clock, { status }), walEnd);
      return isFound;
    };
    assert.equal(await isFoundAfter(4_000, new Error("no response")), true);
    assert.equal(await isFoundAfter(6_000, new Error("no response")), false);
    assert.equal(await isFoundAfter(60_000, new PeerCheckingError("it checks its database")), true);
  });

  it("adds those that have dialed the member, and waits for one if it lists none", async () => {
    const namesWith = async (changes: object) => {
      const clock = new SkippingClock();
      const callers = () => (clock.nowMs < 1_000 && "flags" in changes ? [] : ["http://b", "http://c"]);
      const { sources } = await peerBases(optionsWith(clock, {}, { callers }, changes), walEnd);
      return [sources.map(({ name }) => name.replace("the database of ", "")), clock.nowMs];
    };
    assert.deepEqual(await namesWith({}), [["b", "http://c"], 0]);
    assert.deepEqual(await namesWith({ flags: { name: "a", urlsByName: new Map() } }), [
      ["http://b", "http://c"],
      1_000,
    ]);
  });

  it("ends at a shutdown, and so does a request", async () => {
    let isStopped = false;
    const options = optionsWith(
      new SkippingClock(),
      { requestBase: async () => refusal },
      {},
      { isStopped: () => isStopped },
    );
    const { sources } = await peerBases(options, walEnd);

    isStopped = true;
    await assert.rejects(
      sources[0]!.fetch({ wal: noWal } as WantedBase, {} as Staging),
      ShutdownRequestedError,
    );
    await assert.rejects(peerBases(options, walEnd), ShutdownRequestedError);
  });
});
