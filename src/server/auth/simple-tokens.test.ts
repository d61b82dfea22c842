import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { SimpleTokens } from "./simple-tokens.ts";

const seed = 20;

function setUp(ttlSeconds = 10) {
  const clock = new FakeClock();
  const prng = new Prng(seed);
  const state = { applied: 0, reads: [] as (() => void)[] };
  const tokens = new SimpleTokens({
    clock,
    logger: silentLogger,
    randomU32: () => prng.below(2 ** 32),
    ttlSeconds,
    host: {
      appliedIndex: () => state.applied,
      lagMs: () => 0,
      linearizable: (ready) => state.reads.push(ready),
    },
  });
  tokens.enable();
  const grant = (username: string, index: number) => {
    const tokenGrant = { username, authRevision: 1, prefix: tokens.newPrefix(), index };
    tokens.assign(tokenGrant);
    state.applied = index;
    return tokens.issue(tokenGrant);
  };
  return { clock, tokens, grant, state };
}

describe("SimpleTokens", () => {
  it("derives the same token from an entry as etcd", () => {
    const { tokens } = setUp();
    const prefix = tokens.newPrefix();
    assert.match(prefix, /^[a-zA-Z]{16}$/);
    assert.notEqual(tokens.newPrefix(), prefix);
    assert.equal(tokens.issue({ username: "a", authRevision: 1, prefix, index: 12 }), `${prefix}.11`);
  });

  for (const end of ["invalidateUser", "disable"] as const) {
    it(`keeps the user of an open stream after its token has expired, until ${end}`, async () => {
      const { clock, tokens, grant } = setUp();
      const [token, stream] = [grant("alice", 7), { startedMs: 0 }];
      assert.ok(tokens.identify(token, 1, stream));
      await clock.advance(60_000);
      tokens.invalidateUser("bob");
      assert.deepEqual(tokens.identify(token, 2, stream), { username: "alice", authRevision: 2 });
      assert.equal(tokens.identify(token, 2), undefined);
      assert.equal(tokens.identify(token, 2, { ...stream }), undefined);
      tokens[end]("alice");
      tokens.enable();
      assert.ok(tokens.identify(grant("alice", 9), 3, { ...stream }));
      assert.equal(tokens.identify(token, 3, stream), undefined);
    });
  }

  it("draws each letter equally often", () => {
    const { tokens } = setUp();
    const counts = new Map<string, number>();
    for (let i = 0; i < 2000; i++) {
      for (const letter of tokens.newPrefix()) counts.set(letter, (counts.get(letter) ?? 0) + 1);
    }
    assert.equal(counts.size, 52);
    const expected = (2000 * 16) / 52;
    for (const [letter, count] of counts) {
      assert.ok(Math.abs(count - expected) < expected / 3, `seed ${seed}: ${letter} occurred ${count} times`);
    }
  });

  it("identifies the user at the current auth revision", () => {
    const { tokens, grant } = setUp();
    const token = grant("alice", 7);
    assert.deepEqual(tokens.identify(token, 1), { username: "alice", authRevision: 1 });
    assert.deepEqual(tokens.identify(token, 9), { username: "alice", authRevision: 9 });
    assert.equal(tokens.identify(token.slice(1), 1), undefined);
    for (const none of ["", ".", "x", "x.", "x.y", "a.b.7", "x.-1", "x.99999999999999999999999"]) {
      assert.equal(tokens.identify(none, 1), undefined, none);
    }
  });

  it("expires a token only after it has been unused for its TTL", async () => {
    const { tokens, grant, clock } = setUp(10);
    const used = grant("alice", 1);
    const unused = grant("alice", 2);
    for (let second = 0; second < 25; second++) {
      await clock.advance(1000);
      assert.ok(tokens.identify(used, 1), `after ${second + 1} s`);
      assert.equal(tokens.size, second < 10 ? 2 : 1, `after ${second + 1} s`);
    }
    assert.equal(tokens.identify(unused, 1), undefined);
    await clock.advance(9_999);
    assert.equal(tokens.size, 1);
    assert.ok(tokens.identify(used, 1));
    await clock.advance(10_001);
    assert.equal(tokens.identify(used, 1), undefined);
    await clock.advance(1_000);
    assert.equal(tokens.size, 0);
    assert.equal(clock.pendingTimers, 0);
  });

  it("defaults to a TTL of five minutes", async () => {
    const { tokens, grant, clock } = setUp(0);
    const token = grant("alice", 1);
    await clock.advance(299_000);
    assert.ok(tokens.identify(token, 1));
    await clock.advance(301_000);
    assert.equal(tokens.identify(token, 1), undefined);
  });

  it("invalidates one user's tokens, and all tokens when authentication is disabled", () => {
    const { tokens, grant } = setUp();
    const [a1, a2, b] = [grant("alice", 1), grant("alice", 2), grant("bob", 3)];
    tokens.invalidateUser("alice");
    tokens.invalidateUser("nobody");
    assert.deepEqual([tokens.identify(a1, 1), tokens.identify(a2, 1)], [undefined, undefined]);
    assert.ok(tokens.identify(b, 1));
    tokens.disable();
    assert.equal(tokens.identify(b, 1), undefined);
    grant("carol", 4);
    assert.equal(tokens.size, 0);
    tokens.enable();
    assert.ok(tokens.identify(grant("carol", 5), 1));
  });

  it("waits for a token whose entry is not yet applied", async () => {
    const { tokens, clock, state } = setUp();
    state.applied = 5;
    const grant = { username: "alice", authRevision: 1, prefix: "prefix", index: 6 };
    const waiting = tokens.identify("prefix.5", 1);
    assert.ok(waiting instanceof Promise);
    tokens.assign(grant);
    assert.deepEqual(await waiting, { username: "alice", authRevision: 1 });
    const skipped = tokens.identify("other.6", 1);
    state.applied = 7;
    await clock.advance(100);
    assert.equal(await skipped, undefined);
    const never = tokens.identify("other.7", 1);
    await clock.advance(5_100);
    assert.equal(await never, undefined);
  });

  it("stops waiting once a linearizable read that started after the request has completed", async () => {
    const { tokens, clock, state } = setUp();
    const results: unknown[] = [];
    void Promise.resolve(tokens.identify("invented.99", 1)).then((identity) => results.push(identity));
    await clock.advance(150);
    const later = tokens.identify("prefix.5", 1);
    await clock.advance(500);
    assert.deepEqual(results, []);
    state.reads[0]!();
    await clock.advance(100);
    assert.deepEqual(results, [undefined]);
    tokens.assign({ username: "alice", authRevision: 1, prefix: "prefix", index: 6 });
    assert.deepEqual(await later, { username: "alice", authRevision: 1 });
  });

  it("limits the number of waiters", async () => {
    const { tokens } = setUp();
    const waiting = Array.from({ length: 8_192 }, (_, at) => tokens.identify(`x.${at + 1}`, 1));
    assert.ok(waiting.every((result) => result instanceof Promise));
    assert.equal(tokens.identify("x.8193", 1), undefined);
    tokens.close();
    assert.deepEqual(new Set(await Promise.all(waiting)), new Set([undefined]));
  });

  it("evicts the oldest token of the user with the most tokens at the limit", () => {
    const { tokens, grant } = setUp();
    const bob = grant("bob", 1);
    const first = grant("alice", 2);
    for (let index = 3; index <= 100_001; index++) {
      tokens.assign({ username: "alice", authRevision: 1, prefix: "x", index });
    }
    assert.equal(tokens.size, 100_000);
    assert.equal(tokens.identify(first, 1), undefined);
    assert.ok(tokens.identify(bob, 1));
  });
});
