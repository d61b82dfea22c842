/** Tests the console's API calls against a real server, with minimal browser stubs. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { extensionServices, services } from "../api/grpc/services.ts";
import { startTestApp, type TestApp } from "../api/http/testing/test-app.ts";
import * as kv from "../client/methods/kv.ts";
import { leaseGrant, leaseRevoke } from "../client/methods/lease.ts";
import { fromBinaryKey } from "../lib/binary-key.ts";
import type { KeyAndValue } from "../provision/file/key-list.ts";
import type { GrpcHandler } from "../transport/grpc.ts";
import { call, connection } from "./api.ts";
import { cluster } from "./cluster.ts";
import { KeyDeleter } from "./delete-keys.ts";
import { deletedKeysIn, deletionsOf } from "./deletions.ts";
import { resolvePast } from "./past.ts";
import { countKeys, findExisting, rangeOf, readKeys } from "./selection.ts";
import { getKey, historyOf, putIfUnchanged, watch } from "./store.ts";
import { KeyWriter, planWrites } from "./write-keys.ts";

let app: TestApp;
/** When set, the server accepts calls but never responds. */
let hangs = false;
/** Stubs for the browser globals. */
const stored = new Map();
const page = {
  document: { hidden: false, addEventListener() {} },
  sessionStorage: {
    getItem: (name) => stored.get(name) ?? null,
    setItem: (name, text) => stored.set(name, text),
  },
};
const { fetch: originalFetch, WebSocket: originalSocket } = globalThis;

before(async () => {
  app = await startTestApp({
    services: [...services, ...extensionServices],
    wrapRoutes: (routes) => new Map([...routes].map(([path, handler]) => [path, hanging(handler)])),
  });
  const location = { href: "http://proxy/etcd/console#/keys" };
  for (const [name, value] of Object.entries({ ...page, location })) {
    Object.defineProperty(globalThis, name, { value, configurable: true });
  }
  // Simulates a proxy that serves the console under a path prefix, and forwards no WebSockets.
  const fromPage = (path: string, request?: RequestInit) => {
    const { pathname } = new URL(path);
    assert.match(pathname, /^\/etcd\//);
    return originalFetch(`${app.url}${pathname.slice("/etcd".length)}`, request);
  };
  Object.assign(globalThis, { fetch: fromPage, WebSocket: undefined });
});
after(async () => {
  // Hiding the page stops cluster polling.
  page.document.hidden = true;
  await connection().space.connection.close();
  Object.assign(globalThis, { fetch: originalFetch, WebSocket: originalSocket });
  await app?.stop();
});

function hanging(handler: GrpcHandler): GrpcHandler {
  if (handler.kind !== "single") return handler;
  return { ...handler, onRequest: (call, message) => !hangs && handler.onRequest(call, message) };
}

const compact = (revision: number) => call(kv.compact, { revision: BigInt(revision) });
const historyValues = async (key: string) =>
  (await historyOf(key)).map(({ value, isDeleted }) => (isDeleted ? "deleted" : value));

describe("a time that the member has no record of", () => {
  it("is rejected in local time, with a way out", async () => {
    await putIfUnchanged("/first", "", 0);
    await assert.rejects(resolvePast("10m", ""), /no record of [\d :-]+\. Enter a time closer to now/);
  });

  it("may have an hour of one digit", async () => {
    await assert.rejects(resolvePast("2001-02-03 9:05", ""), /no record of 2001-02-03 09:05:00/);
    const outcome = await resolvePast("9:05", "").then(({ revision }) => String(revision), String);
    assert.match(outcome, /^\d+$|no record of .*09:05:00/);
  });
});

describe("the history of a key", () => {
  it("is complete even with large versions", async () => {
    const values = ["a", "b", "c", "d", "e"].map((letter) => letter.repeat(1_000_000));
    for (const value of values) {
      await putIfUnchanged("/large", value, (await getKey("/large"))?.modRevision ?? 0);
    }
    assert.deepEqual(await historyValues("/large"), values.toReversed());
  });

  it("includes a deletion and the versions that survive compaction", async () => {
    const revisions: number[] = [];
    for (const value of ["one", "two", "three"]) {
      await putIfUnchanged("/short", value, revisions.at(-1) ?? 0);
      revisions.push((await getKey("/short"))!.modRevision);
      // Leaves gaps between the key's revisions.
      await putIfUnchanged(`/between/${value}`, "", 0);
    }
    await call(kv.deleteRange, { key: fromBinaryKey("/short") });
    assert.deepEqual(await historyValues("/short"), ["deleted", "three", "two", "one"]);
    await compact(revisions[1]!);
    assert.deepEqual(await historyValues("/short"), ["deleted", "three", "two"]);
    await compact(revisions[1]! + 1);
    assert.deepEqual(await historyValues("/short"), ["deleted", "three", "two"]);
    await compact(revisions[2]! + 2);
    assert.deepEqual(await historyValues("/short"), ["deleted"]);
    await putIfUnchanged("/last", "", 0);
    await compact((await getKey("/last"))!.modRevision);
    assert.deepEqual(await historyValues("/short"), []);
    assert.deepEqual(await historyValues("/between/one"), [""]);
  });
});

describe("a directory of large values", () => {
  it("is exported and compared completely", async () => {
    const keys = Array.from({ length: 40 }, (_, i) => {
      return {
        key: `/folder/${String(i).padStart(2, "0")}`,
        value: String(i % 10).repeat(i < 10 ? 1_000_000 : 10),
      };
    });
    await new KeyWriter().write((await planWrites(keys)).absent);
    const read: KeyAndValue[] = [];
    for await (const some of readKeys([{ key: "/folder/", isDirectory: true }])) read.push(...some);
    assert.deepEqual(read, keys);
    const existing = await findExisting([{ key: "/folder/new", value: "" }, ...keys]);
    assert.equal(existing.size, keys.length);
    assert.ok([...existing.values()].every(({ isSame }) => isSame));
  });
});

describe("writing many keys", () => {
  it("skips a key that changes, or whose lease ends, after the plan was made", async () => {
    await call(leaseGrant, { ID: 1n, TTL: 600n });
    await putIfUnchanged("/plan/changed", "before", 0);
    const { absent, different } = await planWrites([
      { key: "/plan/created", value: "planned" },
      { key: "/plan/leased", value: "planned", lease: 1n },
      { key: "/plan/plain", value: "planned" },
      { key: "/plan/changed", value: "planned" },
    ]);
    await putIfUnchanged("/plan/created", "later", 0);
    await putIfUnchanged("/plan/changed", "later", different[0]!.modRevision);
    await call(leaseRevoke, { ID: 1n });

    const writer = new KeyWriter();
    await writer.write([...absent, ...different]);
    assert.deepEqual([...writer.written], ["/plan/plain"]);
    assert.deepEqual(Object.fromEntries(writer.skipped), {
      "/plan/created": "changed",
      "/plan/leased": "leaseEnded",
      "/plan/changed": "changed",
    });
    assert.equal(await getKey("/plan/leased"), undefined);
    for (const key of ["/plan/created", "/plan/changed"]) assert.equal((await getKey(key))?.value, "later");
  });

  it("skips a key that was recreated after the caller saw that none exists", async () => {
    await putIfUnchanged("/absent/recreated", "later", 0);
    const keys = ["/absent/recreated", "/absent/plain"].map((key) => ({ key, value: "planned" }));
    const { absent } = await planWrites(keys, undefined, true);

    const writer = new KeyWriter();
    await writer.write(absent);
    assert.deepEqual([...writer.written], ["/absent/plain"]);
    assert.deepEqual([...writer.skipped], [["/absent/recreated", "changed"]]);
    assert.equal((await getKey("/absent/recreated"))?.value, "later");
  });

  it("skips a key that is too large for a transaction, and writes the later ones", async () => {
    const { absent } = await planWrites([
      { key: "/limit/large", value: "x".repeat(1.5 * 1024 * 1024) },
      { key: "/limit/small", value: "" },
    ]);
    const writer = new KeyWriter();
    await writer.write(absent);
    assert.deepEqual([...writer.written], ["/limit/small"]);
    assert.deepEqual([...writer.skipped], [["/limit/large", "tooLarge"]]);
  });

  it("counts the keys of a request whose response was lost as written", async () => {
    const { absent } = await planWrites([{ key: "/lost", value: "planned" }]);
    // To a second writer, this is a request without a response.
    await new KeyWriter().write(absent);

    const writer = new KeyWriter();
    await writer.write(absent);
    assert.deepEqual([[...writer.written], [...writer.skipped]], [["/lost"], []]);
    assert.equal((await getKey("/lost"))?.version, 1);
  });

  it("leaves an overwritten key with its present lease", async () => {
    for (const ID of [2n, 3n]) await call(leaseGrant, { ID, TTL: 600n });
    for (const source of [{ value: "without a lease" }, { value: "of an earlier holder", lease: 3n }]) {
      await putIfUnchanged("/plan/lock", "held", (await getKey("/plan/lock"))?.modRevision ?? 0, 2n);
      await new KeyWriter().write((await planWrites([{ key: "/plan/lock", ...source }])).different);
      const { value, lease } = (await getKey("/plan/lock"))!;
      assert.deepEqual([value, lease], [source.value, 2n]);
    }
  });
});

describe("the deletions of past keys", () => {
  const directory = (key: string) => ({ key, isDirectory: true });
  const put = async (...keys: string[]) => {
    const success = keys.map((key) => ({ request_put: { key: fromBinaryKey(key) } }));
    return Number((await call(kv.txn, { success })).header!.revision);
  };
  const remove = async (key: string) =>
    Number((await call(kv.deleteRange, rangeOf(directory(key)))).header!.revision);

  it("count each key with its latest one, in all selected ranges", async () => {
    const revision = await put("/undo/a/1", "/undo/a/2", "/undo/a/again", "/undo/b", "/undo/other");
    const mistake = await remove("/undo/a/");
    await remove("/undo/other");
    const later = await remove("/undo/b");
    await put("/undo/a/again");
    const latest = await remove("/undo/a/again");

    const selected = [directory("/undo/a/"), { key: "/undo/b", isDirectory: false }];
    const keys = ["/undo/a/1", "/undo/a/2", "/undo/a/again", "/undo/b"];
    const deletions = await deletionsOf(keys, keys, { selected, revision });
    assert.deepEqual(
      deletions.map(({ revision, keys }) => [revision, keys]),
      [
        [mistake, ["/undo/a/1", "/undo/a/2"]],
        [later, ["/undo/b"]],
        [latest, ["/undo/a/again"]],
      ],
    );
    assert.ok(deletions.every(({ time }) => time!.time_ms > 0n));

    const unknown = ["/undo/unknown"];
    await assert.rejects(deletionsOf(unknown, unknown, { selected, revision }), /Try again/);
    await compact(latest);
    await assert.rejects(deletionsOf(keys, keys, { selected, revision }), { reason: "compacted" });
  });

  it("start with the mistake, even if none of its keys is left to restore", async () => {
    const keys = ["/again/lost", "/again/revoked"];
    const revision = await put(...keys);
    const mistake = await remove("/again/lost");
    const later = await remove("/again/revoked");
    await put("/again/lost");

    const found = await deletionsOf(keys, ["/again/revoked"], { selected: [directory("/again/")], revision });
    assert.deepEqual(
      found.map(({ revision }) => revision),
      [mistake, later],
    );
  });

  it("of a prefix give each key the value that it had before its own latest one", async () => {
    const queue = [{ key: "/queue/", rangeEnd: "/queue0" }];
    assert.deepEqual((await deletedKeysIn(queue)).deletions, []);

    for (const key of ["/queue/a", "/queue/b", "/queue/c"]) await putIfUnchanged(key, "old", 0);
    const first = await remove("/queue/");
    await putIfUnchanged("/queue/b", "new", 0);
    const second = await remove("/queue/");

    const { keys, deletions } = await deletedKeysIn(queue);
    assert.deepEqual(
      keys.map(({ value }) => value),
      ["old", "new", "old"],
    );
    assert.deepEqual(
      deletions.map(({ revision, keys }) => [revision, keys]),
      [
        [first, ["/queue/a", "/queue/c"]],
        [second, ["/queue/b"]],
      ],
    );

    await compact(second);
    assert.deepEqual((await deletedKeysIn(queue)).keys, [{ key: "/queue/b", value: "new" }]);
  });

  it("are not made if a key was written after the question, unless the user wants that", async () => {
    const selected = [directory("/asked/")];
    const revision = await put("/asked/seen");
    const later = await put("/asked/unseen");

    const deleter = new KeyDeleter(selected);
    assert.equal(await deleter.delete(revision, later), false);
    assert.equal((await countKeys(selected)).count, 2);
    assert.equal(await deleter.delete(undefined, later), true);
    assert.equal(deleter.deletedCount, 2);
  });

  it("are found if the browser has sent their request twice", async () => {
    const selected = [directory("/twice/")];
    const revision = await put("/twice/a", "/twice/b");
    const deletedAt = await remove("/twice/");

    const deleter = new KeyDeleter(selected);
    await deleter.delete(revision, revision);
    assert.deepEqual(deleter.deletions, [{ selected, revision: deletedAt, count: 2 }]);
  });
});

describe("a transaction with an oversized response", () => {
  it("fails with an error that makes the console use smaller batches", async () => {
    await putIfUnchanged("/huge", "x".repeat(1_400_000), 0);
    const keys = Array.from({ length: 100 }, () => ({ key: "/huge", value: "" }));
    const success = keys.map(({ key }) => ({ request_range: { key: fromBinaryKey(key) } }));
    await assert.rejects(call(kv.txn, { success }), { code: 3 });
  });
});

describe("an unresponsive member", () => {
  it("fails pending reads and watches", { timeout: 60_000 }, async () => {
    const events = watch({ key: "/watched", rangeEnd: "" }, 0, new AbortController().signal);
    assert.deepEqual((await events.next()).value?.events, []);
    hangs = true;
    const silent = /the server is not responding/;
    try {
      await Promise.all([assert.rejects(getKey("/watched"), silent), assert.rejects(events.next(), silent)]);
      assert.ok(cluster.unresponsiveSince !== undefined);
    } finally {
      hangs = false;
    }
    await cluster.poll(true);
    assert.equal(cluster.unresponsiveSince, undefined);
    assert.equal(await getKey("/watched"), undefined);
  });
});
