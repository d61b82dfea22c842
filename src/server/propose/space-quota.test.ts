import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import { startTestServer, type TestServer, testSettings } from "../../../test/framework/test-server.ts";
import { errors } from "../../codec/errors/table.ts";
import {
  AlarmRequest_AlarmAction as Action,
  AlarmRequestSchema,
  AlarmType,
  DeleteRangeRequestSchema,
} from "../../codec/gen/etcdserverpb/rpc_pb.ts";
import type { PutRequest, TxnRequest } from "../../codec/kv.ts";
import type { LeaseId, MemberId } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { requestKinds } from "../../state/requests/all-kinds.ts";
import { quotaBytes } from "../server-options.ts";
import { SpaceQuota } from "./space-quota.ts";

const withQuota = (quotaBackendBytes: number) =>
  startTestServer({ settings: { ...testSettings, quotaBackendBytes } });

const noSpace = { message: errors.noSpace.text };
const raised = ({ server }: TestServer) =>
  server.status.alarms().map(({ alarm, memberID }) => [alarm, memberID]);

async function fill(test: TestServer): Promise<number> {
  for (let count = 0; count < 1000; count++) {
    try {
      await test.put(`key${count}`, "x".repeat(500));
    } catch (error) {
      assert.equal((error as Error).message, errors.noSpace.text);
      return count;
    }
  }
  throw new Error("the quota was never reached");
}

function deleteAll(test: TestServer): Promise<unknown> {
  const request = { key: new Uint8Array([0]), rangeEnd: new Uint8Array([0]), prevKv: false };
  const bytes = toBinary(DeleteRangeRequestSchema, create(DeleteRangeRequestSchema, request));
  return test.propose(requestKinds.deleteRange, bytes, request);
}

function disarm(test: TestServer): Promise<unknown> {
  const memberID = test.server.cluster.localId;
  const request = create(AlarmRequestSchema, {
    memberID,
    action: Action.DEACTIVATE,
    alarm: AlarmType.NOSPACE,
  });
  return test.propose(requestKinds.alarm, toBinary(AlarmRequestSchema, request), request);
}

describe("a member with a quota", () => {
  it("rejects a request over the quota before it reaches the log, and raises NOSPACE", async () => {
    const test = await withQuota(20_000);
    const count = await fill(test);
    assert.ok(count > 5 && count < 40, `${count} keys`);
    assert.equal(test.get(`key${count}`), undefined);
    assert.deepEqual(raised(test), [[AlarmType.NOSPACE, test.server.cluster.localId]]);
    await assert.rejects(test.put("small", "x"), noSpace);
    await assert.rejects(test.grant(1n, 100), noSpace);
  });

  it("allows deletion and compaction, which free space without a defragmentation", async () => {
    const test = await withQuota(20_000);
    await test.grant(7n, 100);
    await fill(test);
    await deleteAll(test);
    await test.revoke(7n);
    const compacted = test.server.maintenance.compact(test.server.store.revision);
    await test.run();
    await compacted;
    const physical = test.server.machine.storage.compaction.done(test.server.store.revision);
    await test.pass(200);
    await physical;
    await assert.rejects(test.put("a", "1"), noSpace, "the alarm stays active until it is disarmed");
    await disarm(test);
    await test.put("a", "1");
    assert.equal(test.get("a"), "1");
    assert.deepEqual(raised(test), []);
  });

  it("raises the alarm again if it is disarmed without freeing space", async () => {
    const test = await withQuota(20_000);
    await fill(test);
    await disarm(test);
    assert.deepEqual(raised(test), []);
    await assert.rejects(test.put("large", "x".repeat(600)), noSpace);
    assert.equal(raised(test).length, 1);
  });

  it("applies entries already in the log, and returns ErrNoSpace once the alarm is raised", async () => {
    const test = await withQuota(5_000);
    // All are proposed in one event-loop iteration, so each passes the admission check.
    const puts = Array.from({ length: 10 }, (_, i) => test.put(`key${i}`, "x".repeat(500)));
    const results = Promise.allSettled(puts);
    await test.pass(100); // the store admits them gradually
    const rejected = (await results).filter(({ status }) => status === "rejected");
    assert.ok(rejected.length > 0 && rejected.length < 10, `${rejected.length} rejected`);
    assert.equal(raised(test).length, 1);
  });

  it("has no limit if the quota is negative", async () => {
    const test = await withQuota(-1);
    for (let i = 0; i < 100; i++) await test.put(`key${i}`, "x".repeat(500));
    assert.equal(quotaBytes(test.server.settings), -1);
  });
});

describe("the cost of a request", () => {
  const put = (size: number): PutRequest => ({
    key: new Uint8Array(10),
    value: new Uint8Array(size),
    lease: 0n as LeaseId,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  });
  const txn = (success: TxnRequest["success"], failure: TxnRequest["failure"] = []): TxnRequest =>
    ({ compare: [], success, failure }) as TxnRequest;

  it("is the larger branch of a transaction, nested ones included", () => {
    const op = (size: number) => ({ kind: "put", put: put(size) }) as const;
    assert.equal(requestKinds.put.addedBytes(put(100)), 366);
    assert.equal(requestKinds.txn.addedBytes(txn([op(1), op(2)], [op(100)])), 267 + 268);
    assert.equal(requestKinds.txn.addedBytes(txn([op(1)], [op(1000)])), 1266);
    assert.equal(
      requestKinds.txn.addedBytes(txn([{ kind: "txn", txn: txn([], [op(5)]) }, op(1)])),
      271 + 267,
    );
    assert.equal(requestKinds.txn.addedBytes(txn([])), 0);
    assert.equal(requestKinds.leaseGrant.addedBytes({}), 64);
    assert.equal(requestKinds.deleteRange.addedBytes({}), 0);
  });
});

describe("an alarm that is being raised", () => {
  it("is proposed once for all waiters", () => {
    const proposed: (() => void)[] = [];
    const quota = new SpaceQuota({
      quotaBytes: 100,
      sizes: () => ({ totalBytes: 1000, inUseBytes: 1000 }),
      bufferedBytes: () => 0,
      localId: 1n as MemberId,
      logger: silentLogger,
      propose: (_request, done) => void proposed.push(() => done(undefined)),
    });
    const notified: number[] = [];
    quota.raiseAlarm(() => notified.push(1));
    quota.raiseAlarm(() => notified.push(2));
    assert.deepEqual([proposed.length, notified.length], [1, 0]);
    proposed[0]!();
    assert.deepEqual(notified, [1, 2]);
    quota.raiseAlarm(() => notified.push(3));
    assert.deepEqual([proposed.length, notified.length], [2, 2]);
  });
});

it("raises NOSPACE once if accepted data, but not a deletion, takes the store over the quota", () => {
  const sizes = { totalBytes: 50, inUseBytes: 50 };
  let alarms = 0;
  const quota = new SpaceQuota({
    quotaBytes: 100,
    sizes: () => sizes,
    bufferedBytes: () => 0,
    localId: 1n as MemberId,
    logger: silentLogger,
    propose: (_request, done) => done(void alarms++),
  });
  const alarmsAfter = (addedBytes: number, totalBytes: number) => {
    assert.ok(quota.hasSpaceFor(addedBytes));
    sizes.totalBytes = totalBytes;
    quota.checkOverrun();
    quota.checkOverrun();
    return alarms;
  };
  assert.deepEqual([alarmsAfter(10, 90), alarmsAfter(0, 110), alarmsAfter(10, 110)], [0, 0, 1]);
});
