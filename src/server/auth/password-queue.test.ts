import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import type { PasswordThread, PasswordWork } from "../../runtime/passwords/password-thread.ts";
import { PasswordQueue } from "./password-queue.ts";

/** A thread whose job completes when the test calls `finish`. */
class HeldThread implements PasswordThread {
  work: PasswordWork | undefined;
  ended = false;
  #result: PromiseWithResolvers<string | boolean> | undefined;

  run(work: PasswordWork): Promise<string | boolean> {
    this.work = work;
    this.#result = Promise.withResolvers();
    return this.#result.promise;
  }

  async finish(): Promise<PasswordWork> {
    const work = this.work!;
    this.work = undefined;
    this.#result!.resolve(work.kind === "hash" ? `hash of ${work.password}` : work.hash === work.password);
    await settle();
    return work;
  }

  async fail(): Promise<void> {
    this.#result!.reject(new Error("broken"));
    await settle();
  }

  end(): void {
    this.ended = true;
    this.#result?.reject(new Error("ended"));
  }
}

function setUp({ threadsMax = 1, cost = 10 } = {}) {
  const clock = new FakeClock();
  const logger = recordingLogger();
  const threads: HeldThread[] = [];
  const system = { threadsMax: Number.POSITIVE_INFINITY };
  const startThread = () => {
    if (threads.length >= system.threadsMax) throw new Error("EAGAIN");

    const thread = new HeldThread();
    threads.push(thread);
    return thread;
  };
  const queue = new PasswordQueue({ startThread, threadsMax, cost, clock, logger });
  return { clock, logger, threads, queue, system };
}

const tooMany = { message: "etcdserver: too many requests" };
const ignoreErrors = (promise: Promise<unknown>) => void promise.catch(() => {});

describe("PasswordQueue", () => {
  it("hashes with the configured cost and verifies passwords", async () => {
    const { queue, threads } = setUp({ cost: 12 });
    const hash = queue.hash("secret");
    assert.deepEqual(await threads[0]!.finish(), { kind: "hash", password: "secret", cost: 12 });
    assert.equal(await hash, "hash of secret");
    const [right, wrong] = [queue.matches("a", "a"), queue.matches("b", "a")];
    await threads[0]!.finish();
    await threads[0]!.finish();
    assert.deepEqual([await right, await wrong], [true, false]);
    assert.equal(threads.length, 1);
  });

  it("logs and fails a login for which no thread can start, and serves the next", async () => {
    const { queue, threads, logger, system } = setUp();
    system.threadsMax = 0;
    await assert.rejects(queue.matches("a", "a"), { message: "password check failed" });
    assert.match(JSON.stringify(logger.lines), /failed to start a thread.*EAGAIN/);
    assert.deepEqual([queue.waiting, queue.callers], [0, 0]);

    system.threadsMax = 1;
    const login = queue.matches("a", "a");
    await threads[0]!.finish();
    assert.equal(await login, true);
  });

  it("leaves a login to the running thread if no further one can start", async () => {
    const { queue, threads, system } = setUp({ threadsMax: 2 });
    system.threadsMax = 1;
    const logins = Promise.all([queue.matches("a", "a"), queue.matches("b", "b")]);
    await threads[0]!.finish();
    await threads[0]!.finish();
    assert.deepEqual(await logins, [true, true]);
  });

  it("uses bcrypt's default cost if the configured one is out of range", async () => {
    for (const cost of [0, 3, 32]) {
      const { queue, threads, logger } = setUp({ cost });
      ignoreErrors(queue.hash("x"));
      assert.deepEqual(threads[0]!.work, { kind: "hash", password: "x", cost: 10 });
      assert.equal(logger.lines[0]?.message, "use default bcrypt cost instead of the invalid given cost");
    }
  });

  it("rejects hashing more than 72 bytes, and compares only the first 72", async () => {
    const { queue, threads } = setUp();
    await assert.rejects(queue.hash(`${"a".repeat(71)}é`), {
      code: 2,
      message: "bcrypt: password length exceeds 72 bytes",
    });
    ignoreErrors(queue.hash("a".repeat(72)));
    await threads[0]!.finish();
    ignoreErrors(queue.matches("a".repeat(1_000_000), "hash"));
    const { password } = threads[0]!.work!;
    assert.ok(password.length < 80 && password.startsWith("a".repeat(72)));
  });

  it("schedules a password guesser after callers without failures", async () => {
    const { queue, threads } = setUp();
    for (let n = 0; n < 1000; n++) ignoreErrors(queue.matches(`guess ${n}`, "root", { source: "10.0.0.1" }));
    for (const user of ["alice", "bob"]) ignoreErrors(queue.matches(user, user, { source: "10.0.0.1" }));
    ignoreErrors(queue.matches("root", "root", { source: "10.0.0.2" }));
    const order: string[] = [];
    for (let n = 0; n < 5; n++) order.push((await threads[0]!.finish()).password);
    // The first guess started before the other jobs were queued.
    assert.deepEqual(order, ["guess 0", "alice", "root", "bob", "guess 1"]);
  });

  it("queues 1,500 users from one address without rejecting any", async () => {
    const { queue, threads } = setUp();
    const users = Array.from({ length: 1500 }, (_, n) => `user ${n}`);
    const results = Promise.all(users.map((user) => queue.matches(user, user, { source: "10.0.0.1" })));
    for (const _ of users) await threads[0]!.finish();
    assert.deepEqual(new Set(await results), new Set([true]));
    assert.equal(queue.callers, 0);
  });

  it("coalesces identical jobs", async () => {
    const { queue, threads } = setUp();
    const all = Array.from({ length: 1000 }, () => queue.matches("p", "p"));
    assert.equal(queue.waiting, 0);
    await threads[0]!.finish();
    assert.deepEqual(new Set(await Promise.all(all)), new Set([true]));
    const again = queue.matches("p", "p");
    await threads[0]!.finish();
    assert.equal(await again, true);
  });

  it("limits waiting callers per source and in total", async () => {
    const { queue } = setUp();
    const submit = (source: string) => queue.matches("p", "p", { source });
    for (let n = 0; n < 8_192; n++) ignoreErrors(submit("a"));
    await assert.rejects(submit("a"), tooMany);
    for (let n = 0; n < 8_192; n++) ignoreErrors(submit(`b${n}`));
    assert.equal(queue.callers, 16_384);
    await assert.rejects(submit("c"), tooMany);
  });

  it("limits the queued passwords per user and source to 1,024", async () => {
    const { queue } = setUp();
    ignoreErrors(queue.matches("first", "x"));
    for (let n = 0; n < 1024; n++) ignoreErrors(queue.matches(`${n}`, "root", { source: "a" }));
    await assert.rejects(queue.matches("more", "root", { source: "a" }), tooMany);
    ignoreErrors(queue.matches("mine", "alice", { source: "a" }));
    ignoreErrors(queue.matches("more", "root", { source: "b" }));
    assert.equal(queue.waiting, 1026);
  });

  it("drops a job when all its callers have cancelled", async () => {
    const { queue, threads } = setUp();
    ignoreErrors(queue.matches("first", "x"));
    const [one, other] = [new AbortController(), new AbortController()];
    const pending = [
      queue.matches("a", "h", { signal: one.signal }),
      queue.matches("a", "h", { signal: other.signal }),
    ];
    one.abort();
    await assert.rejects(pending[0]!, { message: "context canceled" });
    assert.equal(queue.waiting, 1);
    other.abort();
    await assert.rejects(pending[1]!, { message: "context canceled" });
    assert.equal(queue.waiting, 0);
    await assert.rejects(queue.matches("a", "h", { signal: one.signal }), { message: "context canceled" });
    await threads[0]!.finish();
    assert.equal(threads[0]!.work, undefined);
    const again = queue.matches("a", "h");
    await threads[0]!.finish();
    assert.equal(await again, false);
  });

  it("uses at most `threadsMax` threads and stops them when idle", async () => {
    const { queue, threads, clock } = setUp({ threadsMax: 2 });
    const pending = ["a", "b", "c"].map((password) => queue.matches(password, "b"));
    assert.equal(threads.length, 2);
    assert.equal(queue.waiting, 1);
    for (const thread of [threads[0]!, threads[1]!, threads[0]!]) await thread.finish();
    assert.deepEqual(await Promise.all(pending), [false, true, false]);
    await clock.advance(59_000);
    assert.deepEqual([threads[0]!.ended, threads[1]!.ended], [false, false]);
    await clock.advance(1_000);
    assert.deepEqual([threads[0]!.ended, threads[1]!.ended], [true, true]);
    ignoreErrors(queue.matches("d", "b"));
    assert.equal(threads.length, 3);
    assert.equal(clock.pendingTimers, 1);
  });

  it("starts a new thread when one fails or times out", async () => {
    const { queue, threads, clock } = setUp();
    const [first, second, third] = ["a", "b", "c"].map((password) => queue.matches(password, "c"));
    await threads[0]!.fail();
    await assert.rejects(first!, { message: "password check failed" });
    assert.equal(threads.length, 2);
    ignoreErrors(second!);
    await clock.advance(60_000);
    assert.ok(threads[1]!.ended);
    await assert.rejects(second!, { message: "password check failed" });
    await threads[2]!.finish();
    assert.equal(await third, true);
  });

  it("rejects all callers when closed", async () => {
    const { queue, threads } = setUp();
    const pending = ["a", "b"].map((password) => queue.matches(password, "c"));
    queue.close();
    for (const one of pending) await assert.rejects(one, { message: "etcdserver: server stopped" });
    await assert.rejects(queue.hash("x"), { message: "etcdserver: server stopped" });
    assert.ok(threads[0]!.ended);
  });
});
