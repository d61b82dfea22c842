/** The cases of the contract for expiring keys, reads and updates of several keys, pages and contention. */

import {
  ClientError,
  CompactedError,
  type KeyValue,
  type Namespace,
  op,
  type Page,
  type PageOptions,
  TimeoutError,
} from "../../../src/client/api/exports.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { equal, ok, rejection } from "./expect.ts";

export type Cases = Readonly<Record<string, (space: Namespace) => Promise<void>>>;

const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));
const textOf = ({ items }: Page): string => items.map(({ key }) => key).join(" ");
const numberIn = (found: KeyValue | undefined): number => Number(found?.value ?? 0);
/** Allows for a slow host, and for the time that an election adds. */
const isAlmost = (seconds: number | undefined, ttlSeconds: number): boolean =>
  seconds !== undefined && seconds > ttlSeconds - 100 && seconds < ttlSeconds + 10;
const putAll = ({ kv }: Namespace, keys: readonly (string | Uint8Array)[], value = "v") =>
  kv
    .txn()
    .then(...keys.map((key) => op.put(key, value)))
    .commit();

/** Starts an update of "k" whose function returns "slow" once it is released. */
async function blockedUpdate({ kv }: Namespace) {
  const entered = Promise.withResolvers<void>();
  const released = Promise.withResolvers<string>();
  const done = kv.update("k", () => {
    entered.resolve();
    return released.promise;
  });
  await entered.promise;
  return { done, release: () => released.resolve("slow") };
}

export const applicationCases: Cases = {
  async "keeps one lease for a key that is rewritten with a TTL"({ kv, lease }) {
    const leaseOfKey = async () => (await kv.get("k"))!.lease!;
    await kv.put("k", "1", { ttlSeconds: 60 });
    const first = await leaseOfKey();
    await kv.putJson("k", 2, { ttlSeconds: 600 });
    const second = await leaseOfKey();
    await eventually("the first lease is revoked", async () => (await lease.timeToLive(first)) < 0);
    ok((await lease.timeToLive(second)) > 500, "the later TTL applies");
    equal((await kv.update("k", () => "3"))?.lease, second);

    await rejection(kv.put("k", "v", { ttlSeconds: 1, lease: second }), TypeError, /got both/);
    await rejection(kv.put("k", "v", { ttlSeconds: 0 }), TypeError, /ttlSeconds must be a positive/);
  },

  async "applies the TTL of an update only to a key that it creates"({ kv, lease }) {
    const created = (await kv.update("k", () => "1", { ttlSeconds: 600 }))!.lease!;
    equal((await kv.update("k", () => "2", { ttlSeconds: 60 }))?.lease, created);
    ok((await lease.timeToLive(created)) > 500, "the first TTL applies");

    await kv.delete("k");
    equal(await kv.updateJson("k", () => 3, { ttlSeconds: 600 }), 3);
    ok((await kv.get("k"))?.lease !== undefined, "the key has a lease again");

    await kv.put("plain", "1");
    equal((await kv.update("plain", () => "2", { ttlSeconds: 60 }))?.lease, undefined);
    await rejection(
      kv.update("k", () => "v", { ttlSeconds: 1, lease: created }),
      TypeError,
      /got both/,
    );
  },

  async "never revokes a replaced lease that the application uses"({ kv, lease }) {
    const granted = await lease.grant(60);
    await kv.put("k", "1", { lease: granted });
    await kv.put("k", "2", { ttlSeconds: 60 });
    ok((await lease.timeToLive(granted)) > 0, "a granted lease remains");

    await kv.put("attached", "v", { lease: (await kv.get("k"))!.lease });
    await kv.put("k", "3", { ttlSeconds: 60 });
    equal((await kv.get("attached"))?.value, "v");
  },

  async "distinguishes the TTL of a key from that of a permanent or missing one"({ kv, lease }) {
    await kv.put("permanent", "v");
    await kv.put("expiring", "v", { ttlSeconds: 600 });
    await kv.put("attached", "v", { lease: await lease.grant(6_000) });

    equal(await kv.ttl("missing"), undefined);
    ok((await kv.ttl("permanent")) === Number.POSITIVE_INFINITY, "a permanent key has an infinite TTL");
    ok(isAlmost(await kv.ttl("expiring"), 600), "the key has the TTL of its put");
    ok(isAlmost(await kv.ttl("attached"), 6_000), "the key has the TTL of its lease");
  },

  async "replaces the TTL of a key, and keeps its value"({ kv, lease }) {
    await kv.put("k", "v");
    for (const ttlSeconds of [6_000, 600, 600, 60_000]) {
      const replaced = (await kv.get("k"))!.lease;
      equal(await kv.expire("k", ttlSeconds), true);
      ok(isAlmost(await kv.ttl("k"), ttlSeconds), `the key has a TTL of ${ttlSeconds} s`);

      const found = (await kv.get("k"))!;
      equal(found.value, "v");
      if (replaced === undefined || replaced === found.lease) continue;
      await eventually("the replaced lease is revoked", async () => (await lease.timeToLive(replaced)) < 0);
    }

    await rejection(kv.expire("k", 0), TypeError, /ttlSeconds must be a positive/);
  },

  async "creates no key by giving it a TTL"({ kv }) {
    equal(await kv.expire("k", 600), false);

    for (let round = 0; round < 5; round++) {
      await kv.put("k", "v", { ttlSeconds: 600 });
      await Promise.all([kv.expire("k", 600 + round), kv.delete("k")]);
      equal(await kv.get("k"), undefined);
    }
  },

  async "takes only its own key from a lease by giving it a TTL"({ kv, lease }) {
    const granted = await lease.grant(6_000);
    await kv.put("k", "v", { lease: granted });
    await kv.put("other", "v", { lease: granted });

    equal(await kv.expire("k", 600), true);
    ok(isAlmost(await kv.ttl("other"), 6_000), "the other key keeps its TTL");
    await lease.revoke(granted);
    equal([(await kv.get("k"))?.value, await kv.get("other")], ["v", undefined]);
  },

  async "reads more keys than a transaction allows at one revision"(space) {
    const { kv } = space;
    const { revision } = await putAll(space, ["first", "last"], "0");
    const pair: [KeyValue | undefined, KeyValue | undefined] = await kv.getMany(["none", "last"]);
    equal([pair[0], pair[1]?.key, await kv.getMany([])], [undefined, "last", []]);

    const keys = ["first", ...times(300, String), "last"];
    const writes = (async () => {
      for (let value = 1; value <= 10; value++) await putAll(space, ["first", "last"], String(value));
    })();
    for (let value = 0; value < 10;) {
      const found = await kv.getMany(keys);
      value = numberIn(found[0]);
      equal([found.length, numberIn(found.at(-1))], [302, value]);
    }
    await writes;

    equal((await kv.getMany(keys, { revision })).at(-1)?.value, "0");
    await kv.compact(revision + 1);
    await rejection(kv.getMany(keys, { revision }), CompactedError);
    await rejection(kv.getMany("first" as never), TypeError, /keys must be an array/);
  },

  async "pages forwards and backwards in either order"(space) {
    await putAll(space, ["o", "p/", "p/a", "p/a\0", "p/b", "p/c", "p0"]);
    const expected = {
      ascending: ["p/ p/a", "p/a\0 p/b", "p/c"],
      descending: ["p/c p/b", "p/a\0 p/a", "p/"],
    };
    for (const order of ["ascending", "descending"] as const) {
      const read = (cursor?: string) => space.kv.page("p/", { limit: 2, order, cursor });
      const first = await read();
      const second = await read(first.next);
      const third = await read(second.next);
      equal([first, second, third].map(textOf), expected[order]);
      equal([first.previous, third.next], [undefined, undefined]);

      const secondAgain = await read(third.previous);
      const firstAgain = await read(secondAgain.previous);
      equal([firstAgain, secondAgain, await read(secondAgain.next)].map(textOf), expected[order]);
      equal(firstAgain.previous, undefined);
    }
  },

  async "resumes a cursor after a compaction and the deletion of its key"(space) {
    const { kv } = space;
    await putAll(space, ["a", "b", "c"]);
    const { next: cursor, revision } = await kv.page("", { limit: 1 });
    const changed = await kv.txn().then(op.delete("a"), op.put("d", "")).commit();
    equal(textOf(await kv.page("", { cursor, revision })), "b c");

    await kv.compact(changed.revision);
    equal(textOf(await kv.page("", { cursor })), "b c d");
    await rejection(kv.page("", { cursor, revision }), CompactedError);
  },

  async "keeps an edited cursor inside its range"(space) {
    await putAll(space, ["a", "b/1", "b/2", "b0", "c"]);
    const read = (side: string, boundary: string, options: PageOptions = {}) =>
      space.kv.page("b/", { ...options, cursor: side + btoa(boundary).replaceAll("=", "") });
    for (const side of ["a", "b"]) {
      for (const boundary of ["", "\0", "a", "b", "b0\0", "c"])
        await rejection(read(side, boundary), TypeError, /cursor/);
    }
    const edges = [read("a", "b/"), read("b", "b/"), read("a", "b0"), read("b", "b0")];
    equal((await Promise.all(edges)).map(textOf), ["b/1 b/2", "", "", "b/1 b/2"]);
    equal(textOf(await read("a", "b/", { prefix: false })), "");
    for (const cursor of ["", "aY", "a!!", "xYi8"])
      await rejection(space.kv.page("b/", { cursor }), TypeError, /cursor/);
  },

  async "runs concurrent updates of a key in order, with one attempt each"(space) {
    const order: number[] = [];
    const increment = (at: number) =>
      space.namespace("n/").kv.updateJson<number>("k", (count = 0) => {
        order.push(at);
        if (at === 7) throw new RangeError("failed");
        return count + 1;
      });
    await Promise.allSettled(times(50, increment));
    equal([order, await space.kv.getJson("n/k")], [times(50, Number), 49]);
  },

  async "ends a waiting update on its timeout or signal"(space) {
    const { kv } = space;
    const slow = await blockedUpdate(space);
    const stop = new AbortController();
    const aborted = rejection(
      kv.update("k", () => "aborted", { signal: stop.signal }),
      RangeError,
    );
    const late = rejection(
      kv.update("k", () => "late", { timeoutMs: 20 }),
      TimeoutError,
      /earlier updates/,
    );
    const last = kv.update("k", (current) => `${current?.value}, last`);
    stop.abort(new RangeError("stop"));
    await Promise.all([aborted, late]);

    slow.release();
    await slow.done;
    equal([(await last)?.value, (await last)?.version], ["slow, last", 2]);
  },

  async "updates overlapping sets of keys atomically, with one attempt each"({ kv }) {
    const accounts = ["a", "b", "c"];
    let attempts = 0;
    const transfer = (from: string, to: string) =>
      kv.updateMany([from, to, from], ([source, target]) => {
        attempts++;
        return [op.putJson(from, numberIn(source) - 1), op.putJson(to, numberIn(target) + 1)];
      });
    await Promise.all(
      times(30, (at) => (at % 3 === 0 ? transfer("b", "a") : transfer("a", accounts[at % 3]!))),
    );
    equal([attempts, (await kv.getMany(accounts)).map(numberIn)], [30, [-10, 0, 10]]);
  },

  async "repeats an update of several keys when any of them changes"({ kv }) {
    await kv.put("old", "v");
    const interferences = [() => kv.put("new", "1"), () => kv.delete("new"), () => kv.put("old", "w")];
    const seen: string[] = [];
    const results: [number, number] | undefined = await kv.updateMany(
      ["old", "new"],
      async ([old, added]) => {
        seen.push(`${old?.value} ${added?.value}`);
        await interferences.shift()?.();
        return [op.delete("old"), op.put("moved", old!.value)];
      },
    );
    equal(seen, ["v undefined", "v 1", "v undefined", "w undefined"]);
    equal(results, [1, (await kv.get("moved"))!.modRevision]);

    equal(await kv.updateMany(["moved"], () => undefined), undefined);
    await rejection(
      kv.updateMany(["k"], () => ["v"] as never),
      TypeError,
      /must be an operation/,
    );
    const tooMany = kv.updateMany(times(129, String), () => [op.put("k", "v")]);
    equal([(await rejection(tooMany, ClientError)).reason, await kv.get("k")], ["tooManyOps", undefined]);
  },

  async "queues a limited number of one client's lock waiters in the cluster"(space) {
    const held = await space.lock("l");
    let keysMax = 0;
    const waiters = times(40, async () => {
      await using _lock = await space.lock("l");
      keysMax = Math.max(keysMax, await space.kv.count("l/"));
    });
    await eventually("32 callers wait", async () => (await space.kv.count("l/")) >= 33);
    equal(await space.tryLock("l"), undefined);
    await rejection(space.lock("l", { timeoutMs: 20 }), TimeoutError);

    await held.release();
    await Promise.all(waiters);
    ok(keysMax <= 33, `${keysMax} keys are at most those of the holder and 32 waiters`);
  },
};

/** These wait for seconds, so only the suite runs them. */
export const slowCases: Cases = {
  async "deletes a key after its TTL, unless a put has replaced it"({ kv }) {
    await kv.put("kept", "1", { ttlSeconds: 1 });
    await kv.put("kept", "2");
    await kv.put("expiring", "v", { ttlSeconds: 3 });
    equal(await kv.count(""), 2);
    await eventually("the key expires", async () => (await kv.get("expiring")) === undefined);
    equal((await kv.get("kept"))?.value, "2");
  },

  async "does not deadlock when an update's function updates its own key"({ kv }) {
    const result = await kv.update("k", async (current) => {
      if (current === undefined) await kv.update("k", () => "inner");
      return `${current?.value}, outer`;
    });
    equal(result?.value, "inner, outer");
  },

  async "times out an update whose function never returns, and runs later ones"({ kv }) {
    const stuck = kv.update("k", () => new Promise(() => {}), { timeoutMs: 2_500 });
    const failure = rejection(stuck, TimeoutError, /its function had not returned/);
    equal((await kv.update("k", () => "next", { timeoutMs: 2_400 }))?.value, "next");
    await failure;
  },
};
