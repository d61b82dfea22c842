/**
 * The behaviour of the public client on every transport and server. Each case gets an empty namespace. A name
 * in parentheses is the script in findings/ that records the mistake of another client or a surprise in etcd.
 */

import {
  ClientError,
  CompactedError,
  type Comparison,
  compare,
  type KeyValue,
  type Leadership,
  LeaseLostError,
  type Namespace,
  op,
  TimeoutError,
  type WatchEvent,
} from "../../../src/client/api/exports.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { applicationCases, type Cases } from "./application-cases.ts";
import { equal, ok, rejection, take } from "./expect.ts";

const all = { prefix: true } as const;
const keysOf = (kvs: readonly KeyValue[]): string[] => kvs.map(({ key }) => key);
const describe = ({ type, kv }: WatchEvent): string => `${type} ${kv.key}=${kv.value}`;
const putAll = (space: Namespace, keys: readonly (string | Uint8Array)[]) =>
  space.kv
    .txn()
    .then(...keys.map((key) => op.put(key, "v")))
    .commit();
const waiters = (space: Namespace, name: string, count: number) =>
  eventually(`${name} has ${count} keys`, async () => (await space.kv.count(`${name}/`, all)) === count);

const keyValues: Cases = {
  async "stores strings, bytes and JSON"({ kv }) {
    const revision = await kv.put("text", "\uFEFFgrüß");
    const found = await kv.get("text");
    equal(
      [found?.key, found?.value, found?.modRevision, found?.version],
      ["text", "\uFEFFgrüß", revision, 1],
    );
    await kv.put("bytes", Uint8Array.of(0, 0xff));
    equal((await kv.get("bytes"))?.valueBytes, Uint8Array.of(0, 0xff));
    await kv.putJson("text", { a: [1, null] });
    equal(await kv.getJson("text"), { a: [1, null] });
    equal((await kv.get("text", { revision, serializable: false }))?.value, "\uFEFFgrüß");
    equal([await kv.get("none"), await kv.getJson("none")], [undefined, undefined]);
    await rejection(kv.getJson("bytes"), SyntaxError, /expected JSON in the value of "bytes"/);
    equal([await kv.delete("text"), await kv.delete("text")], [1, 0]);
  },

  async "names what was expected of an invalid argument (etcd-json-ignores-misspelled-fields)"(space) {
    const { kv } = space;
    await rejection(
      kv.put("k", 1 as never),
      TypeError,
      /value must be a string or Uint8Array .*the number 1/,
    );
    await rejection(
      kv.get(undefined as never),
      TypeError,
      /key must be a string or Uint8Array, got undefined/,
    );
    await rejection(kv.putJson("k", undefined), TypeError, /serializable as JSON/);
    await rejection(
      kv.delete("k", { prefx: true } as never),
      TypeError,
      /options.prefx is unknown; .* prefix/,
    );
    await rejection(kv.put("k", "v", { lease: 7 as never }), TypeError, /options.lease must be a lease ID/);
    await rejection(space.lease.hold(0.5), TypeError, /ttlSeconds must be a positive integer/);
    await rejection(Promise.resolve(kv.txn() as unknown), TypeError, /expected commit\(\)/);
    equal((await rejection(kv.delete(""), ClientError)).reason, "emptyKey");
    equal((await rejection(kv.put("k", "v", { lease: "1" }), ClientError)).name, "ClientError");
    await rejection(kv.put("k", "v", { signal: AbortSignal.abort(new RangeError("stop")) }), RangeError);
    equal(await kv.count("", all), 0);
  },

  async "returns results that can be copied and serialized"({ kv, lease }) {
    await using held = await lease.hold(60);
    const revision = await kv.put("k", "v", { lease: held.id });
    const fields = { createRevision: revision, modRevision: revision, version: 1, lease: held.id };
    const expected = { key: "k", value: "v", ...fields };
    equal<object>({ ...(await kv.get("k")) }, expected);
    const result = await kv.txn().then(op.list(""), op.count("")).commit();
    equal(JSON.parse(JSON.stringify(result)).results, [[expected], 1]);
  },

  async "never takes a prefix for a single key"(space) {
    const { kv } = space;
    await putAll(space, ["app/", "app/a"]);
    equal([keysOf(await kv.list("app/")), await kv.count("app/")], [["app/", "app/a"], 2]);
    equal(
      [await kv.get("app"), (await kv.txn().then(op.get("app")).commit()).results],
      [undefined, [undefined]],
    );
    await rejection(space.watch("app/"), TypeError, /expected \{ prefix: true \}/);
    await rejection(kv.delete("app/"), TypeError, /expected \{ prefix: true \}/);
    equal(await kv.delete("app/", { prefix: false }), 1);
  },

  async "keeps the requested order (npm-etcd3-sorted-results-lose-their-order)"({ kv }) {
    for (const key of ["20", "10", "30"]) await kv.put(key, "");
    equal(keysOf(await kv.list("", { ...all, order: "descending" })), ["30", "20", "10"]);
    equal(keysOf(await kv.list("", { ...all, sortBy: "modRevision", limit: 2 })), ["20", "10"]);
  },

  async "handles prefixes that end in 0xff (python-etcd3-fails-on-prefix-ending-in-ff)"(space) {
    await putAll(
      space,
      [[1, 0xfe], [1, 0xff], [1, 0xff, 0xff, 7], [2], [0xff, 1]].map((key) => Uint8Array.from(key)),
    );
    equal(await space.kv.count(Uint8Array.of(1, 0xff), all), 2);
    equal(await space.kv.count(Uint8Array.of(0xff), all), 1);
    equal(await space.kv.count("", all), 5);
    const inner = space.namespace(Uint8Array.of(1, 0xff));
    equal((await inner.kv.list(Uint8Array.of(0xff), all))[0]?.keyBytes, Uint8Array.of(0xff, 7));
    equal(await inner.kv.count(Uint8Array.of(0xff), { end: "\0" }), 1);
  },

  async "stays inside a prefix or namespace (python-etcetra-prefix-ending-in-slash-matches-siblings)"(space) {
    await putAll(space, ["1/a", "1/b", "1/c", "10/a", "2", "3/a"]);
    const one = space.namespace("1/");
    equal(keysOf(await one.kv.list("b", { end: "\0" })), ["b", "c"]);
    equal(keysOf(await one.kv.list("", { end: "c" })), ["a", "b"]);
    await rejection(one.kv.txn({}), TypeError, /in a namespace/);
    equal([await one.kv.delete("", all), await space.kv.delete("3/", all)], [3, 1]);
    equal(keysOf(await space.kv.list("", all)), ["10/a", "2"]);
  },

  async "scans all pages at one revision"(space) {
    await putAll(space, ["a", "a\0", "b", "c", "d"]);
    const seen: string[] = [];
    for await (const { key } of space.kv.scan("", { pageSize: 1 })) {
      if (seen.push(key) === 1) await space.kv.txn().then(op.delete("c"), op.put("e", "")).commit();
    }
    equal(seen, ["a", "a\0", "b", "c", "d"]);
    equal(keysOf(await take(space.kv.scan("", { pageSize: 2, limit: 3 }))), ["a", "a\0", "b"]);
    equal(keysOf(await take(space.kv.scan("b", { end: "e", pageSize: 1 }))), ["b", "d"]);
  },

  async "reports a compaction during a scan"(space) {
    await putAll(space, ["a", "b"]);
    const scan = space.kv.scan("", { pageSize: 1 });
    await scan.next();
    await space.kv.compact(await space.kv.put("c", ""));
    await rejection(scan.next(), CompactedError);
  },
};

const transactions: Cases = {
  async "returns typed results for the branch that ran"({ kv }) {
    const claim = kv
      .txn()
      .if(compare.missing("owner"))
      .then(op.putJson("owner", "me"), op.count("", all), op.delete("none"))
      .else(op.get("owner"), op.list("", all));
    const first = await claim.commit();
    ok(first.succeeded, "the first claim succeeds");
    equal<[number, number, number]>(first.results, [first.revision, 1, 0]);
    const second = await claim.commit();
    ok(!second.succeeded, "the second claim fails");
    equal([second.results[0]?.json(), keysOf(second.results[1])], ["me", ["owner"]]);
  },

  async "compares the stated target (etcd-json-compare-without-target-tests-for-absence)"({ kv }) {
    const created = await kv.put("k", "a");
    const modified = await kv.put("k", "");
    const holds = async (...conditions: Comparison[]) =>
      (
        await kv
          .txn()
          .if(...conditions)
          .commit()
      ).succeeded;
    const revisions = [compare.createRevision("k", "=", created), compare.modRevision("k", "=", modified)];
    const others = [
      compare.value("k", "=", ""),
      compare.version("k", ">", 1),
      compare.lease("k", "=", undefined),
    ];
    equal(await holds(...revisions, ...others, compare.exists("k"), compare.value("k", "<", "a")), true);
    equal(await holds(compare.value("k", "!=", "")), false);
    // etcd-value-compare-on-a-missing-key-always-fails
    equal(
      [await holds(compare.value("none", "!=", "x")), await holds(compare.missing("none"))],
      [false, true],
    );
  },

  async "applies every concurrent update once"({ kv }) {
    await Promise.all(Array.from({ length: 8 }, () => kv.updateJson<number>("n", (n = 0) => n + 1)));
    equal([await kv.getJson("n"), (await kv.get("n"))?.version], [8, 8]);
  },

  async "updates without spurious conflicts (npm-etcd3-stm-reports-spurious-conflicts)"({ kv, lease }) {
    await using held = await lease.hold(60);
    await kv.put("alice", "10");
    await kv.put("bob", "1", { lease: held.id });
    let calls = 0;
    const bob = await kv.update("bob", async (current) => {
      calls++;
      return `${current?.value}+${(await kv.get("alice"))?.value}`;
    });
    equal([calls, bob?.value, bob?.lease], [1, "1+10", held.id]);
    equal((await kv.update("bob", () => undefined))?.modRevision, bob?.modRevision);
  },
};

const watches: Cases = {
  async "watches exactly its prefix (python-etcd3gw-watch-prefix-once-watches-the-wrong-range)"(space) {
    const revision = await space.kv.put("/jobs/1", "old");
    const watcher = await space.watch("/jobs/", { ...all, previous: true });
    ok(watcher.revision >= revision, "the watch starts after the completed write");
    await putAll(space, ["/other", "/jobs0", "/jobs/1"]);
    await space.kv.delete("/jobs/1");
    const events = await take(watcher, 2);
    equal(events.map(describe), ["put /jobs/1=v", "delete /jobs/1="]);
    equal(
      events.map(({ previous }) => `${previous?.key}=${previous?.value}`),
      ["/jobs/1=old", "/jobs/1=v"],
    );
  },

  async "reports a compacted start revision (etcd-canceled-json-watch-stays-open)"(space) {
    const startRevision = await space.kv.put("k", "1");
    const compacted = await space.kv.put("k", "2");
    await space.kv.compact(compacted);
    // A follower may not have applied the compaction yet, in which case it can still replay both events.
    await eventually("the watch is compacted", async () => {
      const events = take(await space.watch("k", { startRevision }), 2);
      const error = await events.then(
        () => undefined,
        () => rejection(events, CompactedError),
      );
      if (error) equal(error.compactRevision, compacted);
      return error !== undefined;
    });
    equal((await take(await space.watch("k", { startRevision: compacted }), 1)).map(describe), ["put k=2"]);
  },

  async "rejects a watch that the server does not create"(space) {
    equal((await rejection(space.watch("b", { end: "a" }), ClientError)).reason, "emptyWatcherRange");
  },

  async "ends a watch on close and on abort"(space) {
    const stop = new AbortController();
    const [closed, aborted] = [await space.watch("k"), await space.watch("k", { signal: stop.signal })];
    const ends = Promise.all([take(closed), rejection(take(aborted), RangeError)]);
    closed.close();
    stop.abort(new RangeError("stop"));
    equal((await ends)[0], []);
  },

  async "serves more watches than a connection has streams"(space) {
    const watchers = await Promise.all(Array.from({ length: 150 }, () => space.watch("k")));
    await space.kv.put("k", "v");
    for (const watcher of watchers) equal((await take(watcher, 1)).map(describe), ["put k=v"]);
  },

  async "delivers everything to a slow consumer without delaying other watches"(space) {
    const [slow, fast] = [await space.watch("k"), await space.watch("k")];
    const versions = Array.from({ length: 24 }, (_, at) => at + 1);
    const received = take(fast, versions.length);
    for (const _ of versions) await space.kv.put("k", new Uint8Array(256 * 1024));
    await received;
    equal(
      (await take(slow, versions.length)).map(({ kv }) => kv.version),
      versions,
    );
  },

  async "keeps a view in key order, and applies a transaction to it at once"(space) {
    const binary = [Uint8Array.of(0x76, 0xfe), Uint8Array.of(0x76, 0xff)];
    await putAll(space, ["vb", "w", ...binary]);
    await using view = await space.view("v");
    const states = view[Symbol.asyncIterator]();
    const next = async () => keysOf((await states.next()).value ?? []);
    equal([await next(), view.isLive], [["vb", "v\uFFFD", "v\uFFFD"], true]);
    const changes = [op.put("vc", ""), op.put("va", "1"), ...["vb", ...binary].map((key) => op.delete(key))];
    const { revision } = await space.kv
      .txn()
      .then(...changes)
      .commit();
    equal([await next(), view.revision, view.get("va")?.value], [["va", "vc"], revision, "1"]);
    const end = states.next();
    view.close();
    equal([(await end).done, view.isLive], [true, false]);
  },
};

const coordination: Cases = {
  async "deletes the keys of a released lease"({ kv, lease }) {
    const held = await lease.hold(60);
    await kv.put("k", "v", { lease: held.id });
    equal([await lease.keepAliveOnce(held.id), held.signal.aborted], [60, false]);
    await Promise.all([held.release(), held.release(), held.lost]);
    equal([await kv.get("k"), (held.signal.reason as Error).name], [undefined, "AbortError"]);
    equal(await lease.keepAliveOnce(held.id), 0);
  },

  async "signals a revoked lease (etcdctl-keep-alive-succeeds-when-the-lease-is-lost)"({ lease }) {
    await using held = await lease.hold(1);
    // etcd-election-timeout-raises-minimum-lease-ttl
    equal(held.ttlSeconds, 2);
    await lease.revoke(held.id).catch(() => {});
    await held.lost;
    ok(held.signal.reason instanceof LeaseLostError, "the reason is a LeaseLostError");
  },

  async "registers a key again after its deletion or the loss of its lease"(space) {
    const registration = await space.register("k", "v");
    const isRestored = async () => registration.isRegistered && (await space.kv.get("k"))?.value === "v";
    await space.kv.delete("k");
    await eventually("the deleted key is restored", isRestored);
    await space.lease.revoke((await space.kv.get("k"))!.lease!);
    await eventually("the revoked key is restored", isRestored);
    await registration.release();
    equal([await space.kv.get("k"), registration.isRegistered], [undefined, false]);
  },

  async "leads again after a lost term and after its work has failed"(space) {
    const stop = new AbortController();
    const terms: Leadership[] = [];
    const work = async (term: Leadership): Promise<void> => {
      ok(
        terms.every(({ signal }) => signal.aborted),
        "the earlier terms have ended",
      );
      if (terms.push(term) === 1) await space.kv.delete(term.key);
      else if (terms.length === 2) throw new Error("the work failed");
      else stop.abort();
    };
    await space.election("e").lead("me", work, { signal: stop.signal });
    equal(
      terms.map(({ signal }) => (signal.reason as Error).name),
      ["LeaseLostError", "AbortError", "AbortError"],
    );
    await waiters(space, "e", 0);
  },

  async "admits one holder at a time (python-etcd3-py-lock-admits-all-waiters)"(space) {
    const revisions: number[] = [];
    const work = async (): Promise<void> => {
      await using lock = await space.lock("l");
      revisions.push(lock.revision);
      const count = (await space.kv.getJson<number>("n")) ?? 0;
      equal(
        (
          await space.kv
            .txn()
            .if(lock.guard)
            .then(op.putJson("n", count + 1))
            .commit()
        ).succeeded,
        true,
      );
    };
    await Promise.all([work(), work(), work(), work()]);
    equal(await space.kv.getJson("n"), 4);
    ok(
      revisions.every((revision, at) => revision > (revisions[at - 1] ?? 0)),
      "fencing revisions increase",
    );
  },

  async "never enters a held lock, and leaves no key (python-etcd3gw-with-lock-does-not-exclude)"(space) {
    await using held = await space.lock("l");
    equal(held.key, `l/${held.id.replace(/^0+/, "")}`);
    equal(await space.tryLock("l"), undefined);
    await rejection(space.lock("l", { timeoutMs: 50 }), TimeoutError, /l was not acquired within 50 ms/);
    await waiters(space, "l", 1);
    const stop = new AbortController();
    const aborted = rejection(space.lock("l", { signal: stop.signal }), RangeError);
    await waiters(space, "l", 2);
    stop.abort(new RangeError("stop"));
    await aborted;
    await waiters(space, "l", 1);
  },

  async "does not wait for a nested name (etcd-lock-name-acts-as-a-prefix)"(space) {
    await using _importer = await space.election("jobs/import").campaign("importer");
    equal(await space.election("jobs").leader(), undefined);
    await using _leader = await space.election("jobs").campaign("main");
    equal((await space.election("jobs").leader())?.value, "main");
    equal(await space.tryLock("jobs"), undefined);
  },

  async "signals and fences a lock whose key was deleted"(space) {
    await using lock = await space.lock("l");
    await space.kv.delete(lock.key);
    await lock.lost;
    ok(lock.signal.reason instanceof LeaseLostError, "the reason is a LeaseLostError");
    equal((await space.kv.txn().if(lock.guard).commit()).succeeded, false);
  },

  async "does not elect a candidate whose key was deleted while it waited"(space) {
    const leader = await space.election("e").campaign("first");
    const second = rejection(space.election("e").campaign("second"), LeaseLostError, /key .* was deleted/);
    await waiters(space, "e", 2);
    await space.kv.delete((await space.kv.list("e/", all)).find(({ value }) => value === "second")!.key);
    await leader.resign();
    await second;
  },

  async "reports each leader and its values to an observer"(space) {
    const election = space.election("e");
    const leaders = election.observe();
    const next = async () => (await leaders.next()).value?.value;
    equal(await next(), undefined);
    const first = await election.campaign("a");
    const waiting = election.campaign("c");
    await first.proclaim("b");
    equal(
      [await next(), await next(), (await election.leader())?.createRevision],
      ["a", "b", first.revision],
    );
    await waiters(space, "e", 2);
    await first.resign();
    const second = await waiting;
    equal([await next(), second.revision > first.revision], ["c", true]);
    await rejection(first.proclaim("stale"), LeaseLostError);
    await second.resign();
    equal(await next(), undefined);
    await leaders.return();
  },
};

export const contract: Cases = {
  ...keyValues,
  ...transactions,
  ...watches,
  ...coordination,
  ...applicationCases,
};
