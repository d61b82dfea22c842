import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  driveServer,
  recordingWal,
  startTestServer,
  testMemory,
  testServerOptions,
  testSettings,
} from "../../../../test/framework/test-server.ts";
import { encode } from "../../../codec/messages.ts";
import { nestedTxn } from "../../../codec/testing/nested-txn.ts";
import { createLogger } from "../../../lib/logger.ts";
import { FakeClock } from "../../../lib/testing/fake-clock.ts";
import { recordingLogger } from "../../../lib/testing/recording-logger.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import { loadRaftServer } from "../../../server/raft-server.ts";
import { txn } from "../../../state/requests/kv/txn.ts";
import { isLocalRequest } from "../redirect/needs.ts";
import { startHeldServer, stateOf } from "../testing/held-server.ts";
import { estimatePrevious } from "./response-size.ts";

const path = "/etcdserverpb.KV/Txn";
const MiB = 1024 * 1024;

const put = (key: string) => ({ request_put: { key: encodeUtf8(key) } });
const get = (serializable = false) => ({ request_range: { key: encodeUtf8("key"), serializable } });
const puts = (count: number, prefix: string) =>
  encode(
    "TxnRequest",
    nestedTxn(count, (index) => put(`${prefix}${index}`)),
  );

/** A transaction of exactly `ops` operations, of which one puts "key". */
function ofSize(ops: number): Uint8Array {
  const groups = Math.floor(ops / 31) - 30;
  const group = { request_txn: { success: Array(30).fill({ request_txn: {} }) } };
  const { success } = nestedTxn(groups, () => group);
  const bulk = encode("TxnRequest", { success: [{ request_txn: { success } }, put("key")] });

  const rest = ops - txn.countOps!(bulk);
  const filler = (length: number) => ({
    request_txn: { compare: Array(length).fill({ key: Uint8Array.of(1) }) },
  });
  const failure = [...Array(Math.floor(rest / 50)).fill(filler(49)), ...Array(rest % 50).fill(filler(0))];
  return Buffer.concat([bulk, encode("TxnRequest", { failure })]);
}

describe("the limit on a transaction's tree", () => {
  async function send(ops: number, limits: { maxTxnOps?: number; heldResponseBytesMax?: number }) {
    const logger = recordingLogger();
    const test = await startHeldServer({ logger, settings: { ...testSettings, ...limits } });
    const call = test.start(path, ofSize(ops));
    await test.pass(200);
    const warning = logger.lines.find(({ message }) => message.startsWith("rejected a transaction"));
    return { state: stateOf(call), isWritten: test.get("key") !== undefined, fields: warning?.fields };
  }

  it("is 16,384 by default, whatever the member's memory", async () => {
    assert.deepEqual(await send(16_384, {}), { state: "ok", isWritten: true, fields: undefined });
    assert.equal((await send(16_384, { heldResponseBytesMax: 16 * MiB })).state, "ok");

    const remedy = "split the transaction, or raise --max-txn-ops to 129 on every member";
    const fields = { operations: 16_385, limit: 16_384, remedy };
    assert.deepEqual(await send(16_385, {}), { state: "tooManyOps", isWritten: false, fields });
  });

  it("rises with --max-txn-ops, up to what the member's memory holds", async () => {
    assert.equal((await send(20_000, { maxTxnOps: 157 })).state, "ok");

    const { state, fields } = await send(20_000, { maxTxnOps: 157, heldResponseBytesMax: 18 * MiB });
    assert.equal(state, "tooManyOps");
    assert.equal(fields?.["limit"], 18_432);
    assert.match(String(fields?.["remedy"]), /raise --memory-limit/);
  });

  it("lets a member without a leader reject such a transaction itself", () => {
    assert.equal(isLocalRequest(path, ofSize(16_384), testSettings), false);
    assert.equal(isLocalRequest(path, ofSize(16_385), testSettings), true);
  });

  it("does not apply to a committed entry, which is logged before it is decoded", async () => {
    const { openWal } = recordingWal();
    const first = await startTestServer({ openWal });
    const bytes = ofSize(17_000);
    await first.propose(txn, bytes, txn.decode(bytes));

    const lines: string[] = [];
    const written = Promise.withResolvers<void>();
    const sink = { write: (line: string) => void lines.push(line), flush: () => written.promise };
    const logger = createLogger({ sink, wallMs: () => 0, level: "warn" });
    const clock = new FakeClock();
    const options = { ...testServerOptions(clock, []), openWal, hasWal: true, logger };
    const server = await (await loadRaftServer(options)).create({});
    const restarted = driveServer(server, clock, []);
    void server.start();

    await restarted.pass(200);
    assert.match(lines.join(""), /"index":\d+,"operations":17000/);
    assert.equal(restarted.get("key"), undefined);

    written.resolve();
    await restarted.run();
    assert.equal(restarted.get("key"), "");
  });
});

it("a large entry without a local proposal frees garbage before it is applied", async () => {
  const { openWal } = recordingWal();
  const bytes = ofSize(16_000);
  await (await startTestServer({ openWal })).propose(txn, bytes, txn.decode(bytes));

  const events: string[] = [];
  const usedBytes = () => (events.length === 0 ? 50 * MiB : 30 * MiB);
  const collect = () => void events.push(`collected, with the key ${restarted.get("key")}`);
  const memory = { ...testMemory(64), gauge: { usedBytes, liveBytes: usedBytes, collect } };
  const clock = new FakeClock();
  const options = {
    ...testServerOptions(clock, []),
    settings: { ...testSettings, memory },
    openWal,
    hasWal: true,
  };
  const restarted = driveServer(await (await loadRaftServer(options)).create({}), clock, []);
  void restarted.server.start();

  await restarted.pass(200);
  assert.deepEqual([events, restarted.get("key")], [["collected, with the key undefined"], ""]);
});

describe("transactions that are not small", () => {
  const memory = {
    ...testMemory(64),
    gauge: { usedBytes: () => 40 * MiB, liveBytes: () => 40 * MiB, collect() {} },
  };
  const start = () =>
    startHeldServer({ settings: { ...testSettings, heldResponseBytesMax: 16 * MiB, memory } });

  it("take turns, all succeed, and do not delay smaller ones", async () => {
    const test = await start();
    test.stallLog();
    const large = ["a", "b", "c"].map((prefix) => test.start(path, puts(1100, prefix)));
    const reads = [1, 128].map((count) =>
      test.start(path, encode("TxnRequest", { success: Array(count).fill(get(true)) })),
    );
    await test.pass(200);
    assert.equal(test.server.pendingProposals, 1);
    assert.deepEqual(reads.map(stateOf), ["ok", "ok"]);

    await test.resumeLog();
    assert.deepEqual(large.map(stateOf), ["ok", "ok", "ok"]);
  });

  it("expire together when the log makes no progress", async () => {
    const test = await start();
    test.stallLog();
    const calls = ["a", "b", "c"].map((prefix) => test.start(path, puts(1100, prefix)));
    await test.pass(7500);
    assert.ok(!calls.map(stateOf).includes("open"), calls.map(stateOf).join());

    await test.resumeLog();
    assert.equal(test.get("b0"), undefined);
  });

  it("give up their turn when they are cancelled, and are not applied if that was before it", async () => {
    const test = await start();
    test.stallLog();
    const [proposed, waiting, last] = ["a", "b", "c"].map((prefix) => test.start(path, puts(1100, prefix)));
    await test.pass(200);
    waiting!.call.cancel();
    proposed!.call.cancel();
    await test.pass(200);
    assert.equal(test.server.pendingProposals, 2);

    await test.resumeLog();
    assert.equal(stateOf(last!), "ok");
    assert.equal(test.get("b0"), undefined);
  });

  it("free their turn however they end", async () => {
    const test = await start();
    const ops = [
      () => put("duplicate"),
      () => get(),
      () => get(true),
      () => ({ request_range: { key: encodeUtf8("key"), revision: 99n } }),
      (index: number) => ({ request_put: { key: encodeUtf8(`p${index}`), prev_kv: true } }),
      (index: number) => ({ request_put: { key: encodeUtf8(`l${index}`), lease: 7n } }),
    ];
    const messages = ops.map((op) => encode("TxnRequest", nestedTxn(1100, op)));
    const malformed = Buffer.concat([puts(1100, "m"), Uint8Array.of(0x12, 3, 0x12, 1, 0xff)]);
    const calls = [...messages, malformed, puts(1100, "z")].map((message) => test.start(path, message));
    await test.pass(500);

    const states = calls.map(stateOf);
    assert.deepEqual(states.slice(0, 6), ["duplicateKey", "ok", "ok", "futureRev", "ok", "leaseNotFound"]);
    assert.match(states[6]!, /error unmarshalling request/);
    assert.equal(states[7], "ok");
  });

  it("keep their reservations when they are cancelled, because the log may still commit them", async () => {
    const test = await start();
    test.stallLog();
    for (const prefix of "abcdefgh") {
      const { call } = test.start(path, puts(8000, prefix));
      await test.pass(200);
      call.cancel();
    }
    assert.equal(test.server.pendingProposals, 2);
  });
});

describe("small writes that return large values", () => {
  const key = encodeUtf8("large");
  const messages = {
    put: ["/etcdserverpb.KV/Put", encode("PutRequest", { key, prev_kv: true, ignore_value: true })],
    transaction: [path, encode("TxnRequest", { success: [put("key"), { request_range: { key } }] })],
    "transaction with a range": [
      path,
      encode("TxnRequest", {
        success: [put("key"), { request_range: { key, range_end: Uint8Array.of(0), limit: 1n } }],
      }),
    ],
  } as const;

  it("make the member read nothing for a connection without an identity", async (context) => {
    const test = await startHeldServer({ settings: { ...testSettings, memory: testMemory(64) } });
    const get = context.mock.method(test.server.store, "get");
    const readsFor = (isAnonymous: boolean) => {
      const server = Object.create(test.server, {
        auth: { value: { enabled: true } },
        pendingProposals: { value: 100 },
        store: { value: test.server.store },
      });
      estimatePrevious(server, { peer: { account: { isAnonymous } } }, key);
      return get.mock.callCount();
    };
    assert.deepEqual([readsFor(true), readsFor(false)], [0, 1]);
  });

  it("do not include the transactions of a lock, whose ranges have small values", async () => {
    const test = await startHeldServer({ settings: { ...testSettings, memory: testMemory(64) } });
    await test.put("large", "small");
    test.stallLog();
    for (let count = 0; count < 60; count++) test.start(...messages["transaction with a range"]);
    await test.pass(200);
    assert.equal(test.server.pendingProposals, 60);
  });

  for (const [name, [method, message]] of Object.entries(messages)) {
    it(`are proposed only as far as their responses fit: ${name}`, async () => {
      const test = await startHeldServer({ settings: { ...testSettings, memory: testMemory(64) } });
      await test.put("large", "v".repeat(1_500_000));
      test.stallLog();
      const calls = Array.from({ length: 60 }, () => test.start(method, message));
      const small = test.start("/etcdserverpb.KV/Put", encode("PutRequest", { key: encodeUtf8("small") }));
      await test.pass(200);
      const proposedBytes = (test.server.pendingProposals - 1) * 1_500_000;
      assert.ok(proposedBytes > 0 && proposedBytes < 48 * MiB, `${proposedBytes} bytes`);

      await test.resumeLog();
      await test.pass(500);
      assert.deepEqual(new Set([small, ...calls].map(stateOf)), new Set(["ok"]));
    });
  }
});
