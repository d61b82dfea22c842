import assert from "node:assert/strict";
import { it } from "node:test";
import type { MemberId } from "../../lib/ids.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import type { Member } from "../../state/membership/member.ts";
import { PeerSpace } from "./peer-space.ts";

it("queries the peers only while the disk is full, and interprets their silence only as the leader", async () => {
  const clock = new FakeClock();
  const diskSpace = { isFull: false };
  const cluster = { localId: 1n as MemberId, voters: () => [1n, 2n, 3n].map((id) => ({ id }) as Member) };
  let states: string[] = [];
  const log = { isLeader: false };
  let queries = 0;
  const report = async ({ id }: Member) => {
    queries++;
    const state = states[Number(id) - 2];
    if (state === "down") throw new Error("connection refused");
    return { problem: "", status: { errors: state === "full" ? [`memberID:${id} alarm:NOSPACE`] : [] } };
  };
  const space = new PeerSpace({ clock, diskSpace, cluster, log, peers: { report } });
  const verdictFor = async (...peers: string[]) => {
    states = peers;
    space.tick(clock.monotonicMs());
    await clock.advance(0);
    await clock.advance(5_000);
    return space.mayHaveSpace;
  };

  assert.deepEqual([await verdictFor("full", "full"), queries], [true, 0]);
  diskSpace.isFull = true;
  assert.equal(await verdictFor("full", "full"), false);
  assert.equal(await verdictFor("full", "free"), true);
  assert.equal(await verdictFor("down", "full"), false);
  assert.equal(await verdictFor("down", "down"), true);
  log.isLeader = true;
  assert.equal(await verdictFor("down", "down"), false);
});
