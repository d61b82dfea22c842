import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { silentLogger } from "../../lib/logger.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { AutoUnsupportedError, type BaseRefusal } from "../../replication/raft/auto/protocol.ts";
import type { RebaseFailure } from "../facts.ts";
import type { Staging } from "./base-source.ts";
import { type PeerBaseOptions, peerBases } from "./peer-base.ts";
import { buildFromBase, type RepairSite } from "./rebuild-member.ts";
import { noWal } from "./survey-wal.ts";

const refusal: BaseRefusal = { reason: "a row is corrupt", isUnfit: false };

/** Requests a base from a peer that gives `responses`, and after those only `refusal`. */
async function failureAfter(responses: (BaseRefusal | undefined)[]): Promise<RebaseFailure> {
  const clock = new FakeClock();
  const options = {
    flags: { name: "a", urlsByName: new Map([["b", ["http://b"]]]) },
    client: {
      status: () => Promise.reject(new AutoUnsupportedError()),
      requestBase: async () => (responses.length > 0 ? responses.shift() : refusal),
    },
    listener: { announceRepair() {}, callers: () => [], expectBase: () => () => {} },
    clock,
    logger: silentLogger,
    isStopped: () => false,
    createNonce: () => "",
  } as unknown as PeerBaseOptions;
  const { sources } = await peerBases(options, noWal.end);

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
});
