import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import {
  Election,
  type LeaderKey,
  LeaderResponseSchema,
  ProclaimRequestSchema,
  ProclaimResponseSchema,
  ResignRequestSchema,
  ResignResponseSchema,
} from "../../../codec/gen/v3electionpb/v3election_pb.ts";
import { bytes, ConcurrencyFixture, type StreamCall, text } from "../waiters/testing/concurrency-fixture.ts";

const notLeader = "election: not leader";

const proclaim = (fixture: ConcurrencyFixture, leader: LeaderKey | undefined, value: string) =>
  fixture.call(`/${Election.typeName}/Proclaim`, [ProclaimRequestSchema, ProclaimResponseSchema], {
    leader,
    value: bytes(value),
  });
const resign = (fixture: ConcurrencyFixture, leader: LeaderKey | undefined) =>
  fixture.call(`/${Election.typeName}/Resign`, [ResignRequestSchema, ResignResponseSchema], { leader });

async function elect(
  fixture: ConcurrencyFixture,
  name: string,
  lease: bigint,
  value: string,
): Promise<LeaderKey> {
  const { leader } = await (await fixture.campaign(name, lease, value)).response;
  return leader!;
}

async function leaderValue(fixture: ConcurrencyFixture, name: string): Promise<string | undefined> {
  const outcome = (await fixture.leader(name)).outcome();
  return typeof outcome === "object" ? text(outcome.kv!.value) : outcome;
}

const seen = (call: StreamCall) =>
  call.messages.map((message) => text(fromBinary(LeaderResponseSchema, message).kv!.value));

describe("Election", () => {
  it("accepts a value that almost fills a request", async () => {
    const fixture = await ConcurrencyFixture.start();
    const value = "v".repeat(1_400_000);
    await fixture.grant(1n);
    await elect(fixture, "e", 1n, value);
    assert.equal((await leaderValue(fixture, "e"))?.length, value.length);
  });

  it("elects candidates in order", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n, 2n);
    assert.equal(await leaderValue(fixture, "e"), "election: no leader");
    const first = await elect(fixture, "e", 1n, "one");
    assert.deepEqual([text(first.name), text(first.key), first.lease], ["e", "e/1", 1n]);
    const second = await fixture.campaign("e", 2n, "two");
    assert.equal(second.outcome(), undefined);
    assert.equal(await leaderValue(fixture, "e"), "one");
    assert.ok(typeof (await resign(fixture, first)).outcome() === "object");
    const response = await second.response;
    assert.equal(response.header!.revision, response.leader!.rev);
    assert.equal(await leaderValue(fixture, "e"), "two");
    await fixture.server.revoke(2n);
    assert.equal(await leaderValue(fixture, "e"), "election: no leader");
  });

  it("never elects a candidate whose lease was revoked", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n, 2n);
    await elect(fixture, "e", 1n, "one");
    const second = await fixture.campaign("e", 2n, "two");
    await Promise.all([fixture.server.revoke(2n), fixture.server.revoke(1n)]);
    await fixture.run();
    assert.equal(second.outcome(), notLeader);
  });

  it("updates the value when the leader campaigns again", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n);
    const { rev } = await elect(fixture, "e", 1n, "one");
    assert.equal((await elect(fixture, "e", 1n, "two")).rev, rev);
    assert.equal(await leaderValue(fixture, "e"), "two");
  });

  it("allows only the leader to proclaim", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n);
    const leader = await elect(fixture, "e", 1n, "one");
    await proclaim(fixture, leader, "one again");
    assert.equal(await leaderValue(fixture, "e"), "one again");
    assert.equal((await proclaim(fixture, { ...leader, rev: 1n }, "x")).outcome(), notLeader);
    await proclaim(fixture, { ...leader, lease: 0n }, "still with a lease");
    await fixture.server.revoke(1n);
    assert.equal(await leaderValue(fixture, "e"), "election: no leader");
    assert.equal((await proclaim(fixture, leader, "x")).outcome(), notLeader);
    assert.equal((await proclaim(fixture, undefined, "x")).outcome(), '"leader" field must be provided');
  });

  it("ignores Resign from a non-leader without an error", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n);
    const leader = await elect(fixture, "e", 1n, "one");
    assert.ok(typeof (await resign(fixture, { ...leader, rev: 1n })).outcome() === "object");
    assert.equal(await leaderValue(fixture, "e"), "one");
    assert.equal((await resign(fixture, undefined)).outcome(), '"leader" field must be provided');
  });

  it("streams the leader, its new values and its successors to observers", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n, 2n, 3n);
    const early = await fixture.observe("e");
    assert.deepEqual(seen(early), []);
    const first = await elect(fixture, "e", 1n, "one");
    const late = await fixture.observe("e");
    await proclaim(fixture, first, "one again");
    await fixture.campaign("e", 2n, "two");
    await resign(fixture, first);
    await fixture.server.revoke(2n);
    await fixture.run();
    await elect(fixture, "e", 3n, "three");
    await fixture.run();
    assert.deepEqual(seen(early), ["one", "one again", "two", "three"]);
    assert.deepEqual(seen(late), seen(early));
    const revisions = early.messages.map((message) => {
      const { header, kv } = fromBinary(LeaderResponseSchema, message);
      return header!.revision >= kv!.modRevision;
    });
    assert.ok(revisions.every((ok) => ok));
    early.cancel();
    await proclaim(fixture, { ...first, key: bytes("e/3") }, "unheard");
    assert.equal(seen(early).length, 4);
  });

  it("applies backpressure from a slow observer", async () => {
    const fixture = await ConcurrencyFixture.start();
    await fixture.grant(1n);
    const leader = await elect(fixture, "e", 1n, "0");
    const observer = await fixture.observe("e");
    observer.capacity = 1;
    for (let n = 1; n <= 5; n++) await proclaim(fixture, leader, `${n}`);
    assert.deepEqual(seen(observer), ["0", "1"]);
    observer.drain(1);
    await fixture.run();
    assert.deepEqual(seen(observer), ["0", "1", "2"]);
    observer.drain(10);
    await fixture.run();
    assert.deepEqual(seen(observer), ["0", "1", "2", "3", "4", "5"]);
    observer.cancel();
  });
});
