/**
 * The work of a request must not grow with data that it does not touch. Each request runs on two stores that
 * differ only in such data. The test counts the rows that SQLite returns to the reader and the writer. On
 * Linux it also counts the bytes read from files, which reveal a scan inside a statement. See
 * src/api/grpc/DESIGN.md.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { type DescMethod, fromBinary, type MessageShape } from "@bufbuild/protobuf";
import { HealthStatus } from "../../../src/api/grpc/health/health-status.ts";
import { createRoutes } from "../../../src/api/grpc/services.ts";
import { Auth, Cluster, KV, Lease, Maintenance, Watch } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Explore } from "../../../src/codec/gen/etclitepb/explore_pb.ts";
import { Election } from "../../../src/codec/gen/v3electionpb/v3election_pb.ts";
import { Lock } from "../../../src/codec/gen/v3lockpb/v3lock_pb.ts";
import { prefixEnd } from "../../../src/lib/bytes.ts";
import type { SqliteDriver, SqliteStatement } from "../../../src/runtime/sqlite/sqlite.ts";
import { decodeRecords } from "../../../src/storage/backend/sqlite/format/record.ts";
import { openLocally } from "../../../src/storage/backend/testing/local-client.ts";
import { joinParts, LocalCall } from "../../../src/transport/local/local-call.ts";
import { bytesOf, encodeRequest, pathOf, type RequestOf } from "../../framework/test-client.ts";
import { startTestServer, testSettings } from "../../framework/test-server.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-request-cost-"));

/** Counts the rows that statements return or change. */
class RowCounter {
  rows = 0;

  readonly wrap = (driver: SqliteDriver): SqliteDriver => ({
    ...driver,
    open: (file, options) => {
      const db = driver.open(file, options);
      return {
        exec: (sql) => db.exec(sql),
        close: () => db.close(),
        prepare: <Row>(sql: string) => this.#counted(db.prepare<Row>(sql)),
      };
    },
  });

  #counted<Row>(statement: SqliteStatement<Row>): SqliteStatement<Row> {
    return {
      get: (...parameters) => {
        const row = statement.get(...parameters);
        // A batch is one row that holds many records.
        const { records = null } = (row ?? {}) as { records?: Uint8Array | null };
        this.rows += 1 + decodeRecords(records)!.length;
        return row;
      },
      all: (...parameters) => [...this.#each(statement.all(...parameters))],
      iterate: (...parameters) => this.#each(statement.iterate(...parameters)),
      run: (...parameters) => {
        const result = statement.run(...parameters);
        this.rows += Number(result.changes);
        return result;
      },
    };
  }

  *#each<Row>(rows: Iterable<Row>): Iterable<Row> {
    for (const row of rows) {
      this.rows++;
      yield row;
    }
  }
}

/** Returns 0 where the kernel does not report it. */
function bytesReadByThread(): number {
  try {
    return Number(/rchar: (\d+)/.exec(readFileSync("/proc/thread-self/io", "utf8"))![1]);
  } catch {
    return 0;
  }
}

const key = (text: string) => ({ key: bytesOf(text) });
const prefix = (text: string) => ({ key: bytesOf(text), rangeEnd: prefixEnd(bytesOf(text)) });
const otherLease = 1n;
const ownLease = 2n;

async function openMember() {
  const counter = new RowCounter();
  const backend = await openLocally(mkdtempSync(join(root, "store-")), { walBytesMax: 1e9 }, counter.wrap);
  const storeLimits = { memtableBytes: 1e7, memtableDelayMs: 50, overlayBytesMax: 1e8 };
  const test = await startTestServer({
    backend,
    settings: { ...testSettings, storeLimits, maxTxnOps: 1000 },
  });
  const routes = createRoutes(test.server, new HealthStatus());

  const until = async <T>(promise: Promise<T>): Promise<T> => {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => {
      isSettled = true;
    });
    do await test.pass(50);
    while (!isSettled);
    return promise;
  };

  /** Resolves to the response at `index` of the call. */
  const call = async <Method extends DescMethod>(method: Method, request: RequestOf<Method>, index = 0) => {
    const peer = { address: "", secure: false };
    const local = new LocalCall(routes, { path: pathOf(method), metadata: new Map(), peer });
    await local.send(encodeRequest(method, request));
    for (let skipped = 0; skipped < index; skipped++) await until(local.next());
    const response = joinParts((await until(local.next()))!);
    local.cancel();
    return fromBinary(method.output, response) as MessageShape<Method["output"]>;
  };

  const fill = async (text: string, count: number, lease = 0n) => {
    for (let first = 0; first < count; first += 1000) {
      const success = Array.from({ length: Math.min(1000, count - first) }, (_, at) => {
        const value = { ...key(`${text}${first + at}/`.padEnd(60, "k")), value: bytesOf("v"), lease };
        return { request: { case: "requestPut" as const, value } };
      });
      await call(KV.method.txn, { success });
    }
  };

  /** Runs `action` with empty caches, and includes the write of its changes to the database. */
  const measure = async (action: () => Promise<unknown>) => {
    const { writer, store } = test.server.machine.storage;
    await until(writer.flush());
    store.dropCaches();
    await backend.dropCaches();

    const start = { rows: counter.rows, bytes: bytesReadByThread() };
    await action();
    await until(writer.flush());
    return { rows: counter.rows - start.rows, bytes: bytesReadByThread() - start.bytes };
  };

  const revision = () => BigInt(test.server.store.revision);
  return { call, fill, measure, revision, pass: test.pass, stop: () => until(test.server.stop()) };
}

type Member = Awaited<ReturnType<typeof openMember>>;

/** The requests touch "own/". Live keys are on both sides of it, and deleted ones inside. */
async function filledMember(otherKeys: number): Promise<Member> {
  const member = await openMember();
  for (const ID of [otherLease, ownLease]) await member.call(Lease.method.leaseGrant, { ID, TTL: 100_000n });
  await member.fill("own/", 20);
  await member.fill("before/", otherKeys);
  await member.fill("past/", otherKeys, otherLease);
  await member.fill("own/0/deleted/", otherKeys);
  await member.call(KV.method.deleteRange, prefix("own/0/deleted/"));
  for (let round = 0; round < 3; round++) await member.fill("own/", 20, ownLease);
  return member;
}

const compact = async ({ call, fill, revision }: Member) => {
  await fill("own/", 20);
  await call(KV.method.compact, { revision: revision(), physical: true });
};

const requests: Record<string, (member: Member) => Promise<unknown>> = {
  "a list": ({ call }) => call(KV.method.range, prefix("own/")),
  "a descending list": ({ call }) => call(KV.method.range, { ...prefix("own/"), sortOrder: 2, limit: 5n }),
  "a list sorted by revision": ({ call }) =>
    call(KV.method.range, { ...prefix("own/"), sortOrder: 1, sortTarget: 3 }),
  "a list at a recent revision": ({ call, revision }) =>
    call(KV.method.range, { ...prefix("own/"), revision: revision() - 2n }),
  "a list at the first revision": ({ call }) => call(KV.method.range, { ...prefix("own/1"), revision: 2n }),
  "a count": ({ call }) => call(KV.method.range, { ...prefix("own/"), countOnly: true }),
  "a streamed list": ({ call }) => call(KV.method.rangeStream, prefix("own/")),
  "a watch from a recent revision": ({ call, revision }) => {
    const value = { ...prefix("own/"), startRevision: revision() - 1n, prevKv: true };
    return call(Watch.method.watch, { requestUnion: { case: "createRequest", value } }, 1);
  },
  "a get of a missing key": ({ call }) => call(KV.method.range, key("own/0/a")),
  "a put": ({ call }) => call(KV.method.put, key("own/new")),
  "a get": ({ call }) => call(KV.method.range, key("own/new")),
  "a compare of a range": ({ call }) => call(KV.method.txn, { compare: [{ ...prefix("own/"), result: 1 }] }),
  "a lock": ({ call }) => call(Lock.method.lock, { name: bytesOf("own/lock"), lease: ownLease }),
  "a campaign": ({ call }) => call(Election.method.campaign, { name: bytesOf("own/vote"), lease: ownLease }),
  "a list of the top level": ({ call }) =>
    call(Explore.method.listLevel, { key: bytesOf("a"), rangeEnd: bytesOf("z"), separator: bytesOf("/") }),
  "a lease grant": ({ call }) => call(Lease.method.leaseGrant, { TTL: 100_000n }),
  "the renewal of a large lease": ({ call }) => call(Lease.method.leaseKeepAlive, { ID: otherLease }),
  "the TTL of a large lease": ({ call }) => call(Lease.method.leaseTimeToLive, { ID: otherLease }),
  "the keys of a lease": ({ call }) => call(Lease.method.leaseTimeToLive, { ID: ownLease, keys: true }),
  "the list of leases": ({ call }) => call(Lease.method.leaseLeases, {}),
  "a lease revocation": ({ call }) => call(Lease.method.leaseRevoke, { ID: ownLease }),
  "a deletion of a prefix": ({ call }) => call(KV.method.deleteRange, { ...prefix("own/"), prevKv: true }),
  "the status": ({ call }) => call(Maintenance.method.status, {}),
  "the list of alarms": ({ call }) => call(Maintenance.method.alarm, {}),
  "the list of members": ({ call }) => call(Cluster.method.memberList, {}),
  "a new role": ({ call }) => call(Auth.method.roleAdd, { name: "role" }),
  "an idle half minute": ({ pass }) => pass(30_000),
};

describe("with eight times as much other data, the work does not grow for", { timeout: 120_000 }, () => {
  const members: Member[] = [];
  before(async () => {
    for (const otherKeys of [1_000, 8_000]) members.push(await filledMember(otherKeys));
  });
  after(async () => {
    for (const member of members) await member.stop();
    rmSync(root, { recursive: true, force: true });
  });

  /** The allowances cover deeper B-trees and longer binary searches. */
  async function assertBounded(request: (member: Member) => Promise<unknown>, extraBytes = 64 * 1024) {
    const [small, large] = members as [Member, Member];
    const base = await small.measure(() => request(small));
    const grown = await large.measure(() => request(large));
    assert.ok(grown.rows <= 1.5 * base.rows + 20, `the rows grow from ${base.rows} to ${grown.rows}`);
    assert.ok(
      grown.bytes <= 2 * base.bytes + extraBytes,
      `the bytes grow from ${base.bytes} to ${grown.bytes}`,
    );
  }

  for (const [name, request] of Object.entries(requests)) it(name, () => assertBounded(request));

  it("a small compaction", async () => {
    // The first two compactions remove and rehash the other data's history.
    for (const member of [...members, ...members]) await compact(member);
    // Each compaction samples up to 256 pages.
    await assertBounded(compact, 256 * 4096);
  });

  it("anything but a request that reads all keys", async () => {
    const listAll = ({ call }: Member) => call(KV.method.range, prefix("before/"));
    await assert.rejects(assertBounded(listAll), /grow from/);
  });
});
