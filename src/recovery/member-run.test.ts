import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { FakeClock } from "../lib/testing/fake-clock.ts";
import type { PendingUpload, Serving } from "./facts.ts";
import type { MemberHooks } from "./host.ts";
import { MemberRun } from "./member-run.ts";
import { clusterVoter } from "./testing/examples.ts";

/** Starts a member that has yet to join. `announced` has each `isReady` that the host has seen. */
async function start({ hadWal = true, log = {} } = {}) {
  const [started, failed, removed] = [
    Promise.withResolvers(),
    Promise.withResolvers(),
    Promise.withResolvers(),
  ];
  const server = { corruptionChecks: { allowRepairAfter: async () => {} }, store: {}, hasLeader: false, log };
  const member = {
    server,
    hadWal,
    started: started.promise,
    failed: failed.promise,
    removed: removed.promise,
    async stop() {},
  };

  const [clock, stopping] = [new FakeClock(), new AbortController()];
  const announced: boolean[] = [];
  const host = {
    clock,
    signal: stopping.signal,
    onServing: (_, isReady: boolean) => announced.push(isReady),
  };

  let hooks!: MemberHooks;
  const serve = async (_, given: MemberHooks) => {
    hooks = given;
    return member;
  };
  const run = new MemberRun(host, { data: clusterVoter, serve, close: async () => {} });
  await run.serve({}, 0);

  const observe = () => nextIteration().then(() => run.observe() as Serving);
  return { run, server, started, failed, removed, clock, stopping, announced, hooks, observe };
}

type Started = Awaited<ReturnType<typeof start>>;

describe("MemberRun", () => {
  it("announces a member as ready once it has joined, unless it has failed or is stopping", async () => {
    const readinessAfter = async (event: (one: Started) => unknown) => {
      const one = await start();
      await event(one);
      await one.observe();
      one.started.resolve();
      return [(await one.observe()).isReady, one.announced];
    };

    assert.deepEqual(await readinessAfter(() => {}), [true, [false, true]]);
    assert.deepEqual(await readinessAfter(({ failed }) => failed.resolve(new Error())), [false, [false]]);
    assert.deepEqual(await readinessAfter(({ run }) => run.close()), [false, [false]]);
    assert.deepEqual(await readinessAfter(({ stopping }) => stopping.abort()), [false, [false]]);
  });

  it("does not miss a failure that precedes the wait for one", async () => {
    const { run, failed } = await start();
    failed.resolve(new Error("a row is corrupt"));
    await nextIteration();
    assert.equal(await Promise.race([run.news(), nextIteration("keeps serving")]), undefined);
  });

  it("dates a removal to the time before the start only for old data that has not joined", async () => {
    const wasRemovedWhileDown = async (hadWal: boolean, hasJoined: boolean) => {
      const { started, removed, observe } = await start({ hadWal });
      if (hasJoined) started.resolve();
      await observe();
      removed.resolve();
      return (await observe()).end.wasRemovedWhileDown;
    };

    assert.equal(await wasRemovedWhileDown(true, false), true);
    assert.equal(await wasRemovedWhileDown(true, true), false);
    assert.equal(await wasRemovedWhileDown(false, false), false);
  });

  it("lets the backup writer upload only with a verdict, and never once the member is closed", async () => {
    const { run, hooks } = await start();
    const generation = { id: "new", replaces: [] };
    const verdict = hooks.beforeUpload({} as PendingUpload);
    run.upload(generation);
    assert.equal(await verdict, generation);

    await run.close();
    const late = hooks.beforeUpload({} as PendingUpload).catch(({ message }) => message);
    assert.equal(await Promise.race([late, nextIteration("waits")]), "the member is stopping");
  });

  it("counts a leader as a voter that responds, and notices a voter that checks its database", async () => {
    const { server, clock, observe } = await start();
    const seenAfterSecond = async () => {
      await clock.advance(1_000);
      const { peerSeenMs, voterSeenMs, hasCheckingVoter } = await observe();
      return [peerSeenMs, voterSeenMs, hasCheckingVoter];
    };

    assert.deepEqual(await seenAfterSecond(), [0, 0, false]);
    server.hasLeader = true;
    assert.deepEqual(await seenAfterSecond(), [2_000, 2_000, false]);
    server.log = { checkingPeers: [{ isLearner: false }] };
    assert.deepEqual(await seenAfterSecond(), [3_000, 3_000, true]);
  });
});
