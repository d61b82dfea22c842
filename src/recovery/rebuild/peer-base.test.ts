import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Message } from "../../codec/raftpb/message.ts";
import { silentLogger } from "../../lib/logger.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { FaultDisk } from "../../lib/testing/fault-disk.ts";
import { AutoUnsupportedError, type BaseRefusal } from "../../replication/raft/auto/protocol.ts";
import { openBytes, snapshotOf } from "../../state/snapshot/testing/snapshot-file.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { HistoryBuilder } from "../../storage/backend/testing/history-builder.ts";
import type { RebaseFailure } from "../facts.ts";
import type { BaseSource, Staging } from "./base-source.ts";
import { type PeerBaseOptions, peerBases } from "./peer-base.ts";
import { buildFromBase, type RepairSite } from "./rebuild-member.ts";
import { noWal } from "./survey-wal.ts";

const refusal: BaseRefusal = { reason: "a row is corrupt", isUnfit: false };

/** Returns the source for one peer, whose side of the transfer `requestBase` and `expectBase` play. */
async function sourcesWith(
  clock: FakeClock,
  requestBase: () => Promise<BaseRefusal | undefined>,
  expectBase: PeerBaseOptions["listener"]["expectBase"] = () => () => {},
): Promise<readonly BaseSource[]> {
  const options = {
    flags: { name: "a", urlsByName: new Map([["b", ["http://b"]]]) },
    client: { status: () => Promise.reject(new AutoUnsupportedError()), requestBase },
    listener: { announceRepair() {}, callers: () => [], expectBase },
    clock,
    logger: silentLogger,
    isStopped: () => false,
    createNonce: () => "",
  } as unknown as PeerBaseOptions;
  return (await peerBases(options, noWal.end)).sources;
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
