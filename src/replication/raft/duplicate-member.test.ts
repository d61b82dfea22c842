import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import type { Member } from "../../state/membership/member.ts";
import {
  DuplicateCheck,
  type DuplicateCheckOptions,
  DuplicateMemberError,
  type Original,
  requireNoOriginal,
} from "./duplicate-member.ts";

const lastIndex = 10;
const serving: Original = { hasLeader: true, commitIndex: lastIndex - 1 };
const lagging: Original = { hasLeader: false, commitIndex: lastIndex - 1 };

function clusterOf(size: number) {
  const members = Array.from(
    { length: size },
    (_, at): Member => ({
      id: BigInt(at + 1) as MemberId,
      name: `m${at + 1}`,
      peerUrls: [`http://m${at + 1}:2380`],
      clientUrls: [],
      isLearner: false,
    }),
  );
  return {
    id: 7n as ClusterId,
    localId: members[0]!.id,
    member: () => members[0],
    members: () => members,
    voters: () => members,
  };
}

describe("the start of a member", () => {
  it("fails beside its original, unless it has no peers", async () => {
    const start = (size: number) =>
      requireNoOriginal(clusterOf(size), lastIndex, async () => serving, new FakeClock());
    await assert.rejects(start(2), /member 1 at http:\/\/m1:2380.*etclite join --name/);
    await start(1);
  });

  it("continues if an original without a leader lacks its entries", async () => {
    const start = (endIndex: number) =>
      requireNoOriginal(clusterOf(3), endIndex, async () => lagging, new FakeClock());
    await start(lastIndex);
    await assert.rejects(start(lagging.commitIndex), DuplicateMemberError);
  });

  it("waits only half a second for an address that never responds", async () => {
    const clock = new FakeClock();
    let signal: AbortSignal | undefined;
    const silent = (_: unknown, given: AbortSignal) => {
      signal = given;
      return new Promise<undefined>(() => {});
    };

    const starting = requireNoOriginal(clusterOf(3), lastIndex, silent, clock);
    await clock.advance(500);
    await starting;
    assert.equal(signal!.aborted, true);
  });
});

describe("DuplicateCheck", () => {
  /** Member 1 follows `leader`. `matches` has the match index of each connected peer, by ID. */
  function pendingCheck(leader = 0n, matches: Record<number, number> = {}) {
    const progress = new Map(Object.entries(matches).map(([id, match]) => [BigInt(id), { match }]));
    const role = leader === 1n ? "leader" : "follower";
    const node = { role, leader, lastIndex, commitIndex: lastIndex, status: () => ({ progress }) };

    const probes: PromiseWithResolvers<Original | undefined>[] = [];
    const errors: Error[] = [];
    const probe = () => {
      probes.push(Promise.withResolvers());
      return probes.at(-1)!.promise;
    };
    const check = new DuplicateCheck({
      cluster: clusterOf(3),
      node: node as unknown as DuplicateCheckOptions["node"],
      peers: { activeSinceMs: (id) => (progress.has(id) ? 0 : undefined) },
      probe,
      onFound: (error) => errors.push(error),
    });
    return { check, probes, errors };
  }

  it("sends one probe at a time, and reports only a response", async () => {
    const { check, probes, errors } = pendingCheck();
    const first = [check.suspect(), check.suspect()];
    assert.equal(probes.length, 1);
    probes[0]!.resolve(undefined);
    await Promise.all(first);
    assert.equal(errors.length, 0);

    const second = check.suspect();
    probes[1]!.resolve(serving);
    await second;
    assert.ok(errors[0] instanceof DuplicateMemberError);
  });

  it("halts for a lagging original only once the peers have the committed entries", async () => {
    async function halts(leader: bigint, matches?: Record<number, number>): Promise<boolean> {
      const { check, probes, errors } = pendingCheck(leader, matches);
      const checking = check.suspect();
      probes[0]!.resolve(lagging);
      await checking;
      return errors.length > 0;
    }

    assert.equal(await halts(0n), false);
    assert.equal(await halts(1n), false);
    assert.equal(await halts(1n, { 2: lastIndex, 3: lastIndex - 1 }), false);
    assert.equal(await halts(1n, { 2: lastIndex }), true);
    assert.equal(await halts(2n), true);
  });

  it("probes the URL to which the member has moved, unless a peer still lists the stored one", async () => {
    const cluster = clusterOf(3);
    const [stored, moved] = ["http://m1:2380", "http://new:2380"];

    /** `urls` is where each peer lists this member; undefined if the peer is down. */
    async function halt(...urls: (string | undefined)[]): Promise<string | undefined> {
      const membersOf = async ({ id }: Member) => {
        const url = urls[Number(id) - 2];
        if (url === undefined) throw new Error("i/o timeout");
        return [{ ...cluster.member()!, peerUrls: [url] }];
      };

      let error: DuplicateMemberError | undefined;
      await new DuplicateCheck({
        cluster,
        node: { lastIndex } as DuplicateCheckOptions["node"],
        peers: { activeSinceMs: () => 0, membersOf },
        probe: async ({ member }) => (member.peerUrls.includes(moved) ? serving : undefined),
        onFound: (found) => {
          error = found;
        },
      }).suspect();
      return error?.identity.member.peerUrls.join();
    }

    assert.equal(await halt(moved, moved), moved);
    assert.equal(await halt(undefined, moved), moved);
    assert.equal(await halt(moved, stored), undefined);
    assert.equal(await halt(undefined, undefined), undefined);
  });

  it("ignores a response after the member has stopped, because its successor may have sent it", async () => {
    const { check, probes, errors } = pendingCheck();
    const checking = check.suspect();
    check.stop();
    probes[0]!.resolve(serving);
    await checking;
    assert.deepEqual(errors, []);
  });
});
