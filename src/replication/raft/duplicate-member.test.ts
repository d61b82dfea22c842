import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ClusterId, MemberId } from "../../lib/ids.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import type { Member } from "../../state/membership/member.ts";
import { DuplicateCheck, DuplicateMemberError, requireNoOriginal } from "./duplicate-member.ts";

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
  return { id: 7n as ClusterId, localId: members[0]!.id, member: () => members[0], members: () => members };
}

describe("the start of a member", () => {
  it("fails beside its original, unless it has no peers", async () => {
    const start = (size: number) => requireNoOriginal(clusterOf(size), async () => true, new FakeClock());
    await assert.rejects(start(2), /member 1 at http:\/\/m1:2380.*etclite join --name/);
    await start(1);
  });

  it("waits only half a second for an address that never responds", async () => {
    const clock = new FakeClock();
    let signal: AbortSignal | undefined;
    const silent = (_: unknown, given: AbortSignal) => {
      signal = given;
      return new Promise<boolean>(() => {});
    };

    const starting = requireNoOriginal(clusterOf(3), silent, clock);
    await clock.advance(500);
    await starting;
    assert.equal(signal!.aborted, true);
  });
});

describe("DuplicateCheck", () => {
  function pendingCheck() {
    const probes: PromiseWithResolvers<boolean>[] = [];
    const errors: Error[] = [];
    const probe = () => {
      probes.push(Promise.withResolvers());
      return probes.at(-1)!.promise;
    };
    const check = new DuplicateCheck({
      cluster: clusterOf(3),
      probe,
      onFound: (error) => errors.push(error),
    });
    return { check, probes, errors };
  }

  it("sends one probe at a time, and reports only a response", async () => {
    const { check, probes, errors } = pendingCheck();
    const first = [check.suspect(), check.suspect()];
    assert.equal(probes.length, 1);
    probes[0]!.resolve(false);
    await Promise.all(first);
    assert.equal(errors.length, 0);

    const second = check.suspect();
    probes[1]!.resolve(true);
    await second;
    assert.ok(errors[0] instanceof DuplicateMemberError);
  });

  it("ignores a response after the member has stopped, because its successor may have sent it", async () => {
    const { check, probes, errors } = pendingCheck();
    const checking = check.suspect();
    check.stop();
    probes[0]!.resolve(true);
    await checking;
    assert.deepEqual(errors, []);
  });
});
