/** What a call waits for in a cluster of embedded stores, if it would see a key after its time of expiry. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../../src/codec/errors/table.ts";
import { LeaseKind, leaseIdOf, timedPayloadOf } from "../../../src/codec/lease-id.ts";
import { noMember } from "../../../src/lib/ids.ts";
import { encodeUtf8 } from "../../../src/lib/utf8.ts";
import { linearize } from "../../../src/replication/log.ts";
import { Proposer } from "../../../src/server/propose/proposer.ts";
import { raftLog, sharedLog } from "./clusters.ts";

const hourMs = 3_600_000;
const key = encodeUtf8("k");
const logs = { Raft: raftLog, "a shared log": (conditions) => sharedLog(undefined, undefined, conditions) };

async function setUp(start = raftLog) {
  const conditions = { isolated: new Set(), aheadMs: new Map() };
  const { members, until } = await start(conditions);
  const [leader, follower] = members;
  const id = leaseIdOf(LeaseKind.timedKey, key, timedPayloadOf(leader.clock.wallMs() + 600_000));
  await until(leader.grant(id, 600));
  await until(leader.put("k", "v", id));
  await until(Promise.all(members.map(({ server }) => linearize(server.log))));

  return {
    members,
    leader,
    follower,
    until,
    isolate: ({ server }) => conditions.isolated.add(server.cluster.localId),
    advance(...ahead) {
      for (const { server } of ahead) conditions.aheadMs.set(server.cluster.localId, hourMs);
    },
  };
}

function beforeCall({ server }, isSerializable = false) {
  const { overdueKeys } = server.leases;
  const targets = [{ key, rangeEnd: new Uint8Array() }];
  return overdueKeys.check() ? overdueKeys.remove({ targets, isSerializable }) : undefined;
}

const isFound = async (member, isSerializable = false) => {
  await beforeCall(member, isSerializable);
  return member.get("k") !== undefined;
};

for (const [name, start] of Object.entries(logs)) {
  describe(`an overdue key on ${name}`, () => {
    for (const role of ["leader", "follower"]) {
      it(`is deleted on the ${role} before its call starts`, async () => {
        const test = await setUp(start);
        test.advance(...test.members);
        assert.equal(await test.until(isFound(test[role], true)), false);
      });
    }

    it("stays if only a follower's clock has passed its time, and goes once the leader's has", async () => {
      const { leader, follower, until, advance } = await setUp(start);
      advance(follower);
      assert.equal(await until(isFound(follower)), true);

      advance(leader);
      assert.equal(await until(isFound(follower)), false);
    });
  });
}

describe("an overdue key", () => {
  for (const role of ["leader", "follower"]) {
    it(`is served by a ${role} that is cut off only to a serializable read`, async () => {
      const test = await setUp();
      const member = test[role];
      test.isolate(member);
      test.leader.server.leaseCalls.revokeOverdueHere = () => new Promise(() => {});
      test.advance(member);

      const failure = assert.rejects(isFound(member));
      assert.equal(await test.until(isFound(member, true)), true);
      assert.equal(member.server.log.leader, noMember);
      assert.equal(beforeCall(member, true), undefined);
      await test.until(failure);
    });
  }

  it("fails even a serializable read if the leader cannot revoke its lease", async () => {
    const { members, leader, follower, until, advance } = await setUp();
    leader.server.leaseCalls.revokeOverdueHere = async () => errors.noSpace();
    leader.server.leases.tick = () => {};
    advance(...members);
    await assert.rejects(until(isFound(follower, true)), { reason: "timeout" });
  });

  it("is not taken for a live one by a leader that steps down after its confirmation", async () => {
    const { members, leader, until, advance } = await setUp();
    const { log, leases } = leader.server;
    log.verifyLeader = (ready) => {
      leases.demote();
      ready();
    };
    advance(...members);
    await assert.rejects(until(isFound(leader)), { reason: "timeout" });
  });

  it("is revoked by the next leader if the first can no longer propose that", async (context) => {
    const { members, leader, until, advance } = await setUp();
    const propose = context.mock.method(Proposer.prototype, "proposeHere");
    propose.mock.mockImplementationOnce((_request, done) => done(errors.notLeader()));
    advance(...members);
    const found = await until(isFound(leader)).finally(() => propose.mock.restore());
    assert.equal(found, false);
  });

  it("delays no call once a snapshot has removed its lease", async () => {
    const { follower, until, advance } = await setUp();
    advance(follower);
    await until(isFound(follower));
    follower.server.lessor.has = () => false;
    await until(follower.server.leases.revokeOverdue());
    assert.equal(beforeCall(follower), undefined);
  });

  it("that the leader has kept is not sent to it again without a call for that key", async (context) => {
    const { leader, follower, until, advance } = await setUp();
    const requests = context.mock.method(leader.server.leaseCalls, "revokeOverdueHere");
    advance(follower);
    for (let search = 0; search < 3; search++) await until(follower.server.leases.revokeOverdue());
    assert.equal(requests.mock.callCount(), 1);
  });

  it("is searched without reading the keys of an ordinary lease again", async (context) => {
    const { leader, follower, until } = await setUp();
    const ordinary = 1n << 32n;
    await until(leader.grant(ordinary, 600));
    await until(follower.put("other", "v", ordinary));

    const reads = context.mock.method(follower.server.store, "soleKeyOfLease");
    for (let search = 0; search < 3; search++) await until(follower.server.leases.revokeOverdue());
    assert.equal(reads.mock.callCount(), 1);
    assert.notEqual(follower.get("other"), undefined);
  });
});
