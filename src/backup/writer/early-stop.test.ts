import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseName } from "../names.ts";
import { MemoryTarget } from "../testing/memory-target.ts";
import { TestMember } from "./testing/test-member.ts";

async function backedUpOnce(target: MemoryTarget): Promise<TestMember> {
  const member = await TestMember.start(target);
  await member.write(5);
  await member.startWriter();
  await member.writer.prepareToStop(false);
  await member.writer.stop();
  return member;
}

/** Returns how long the stop has taken on the member's clock. */
async function timeStop(member: TestMember, hasResponded = false): Promise<number> {
  let hasStopped = false;
  void member.writer
    .prepareToStop(hasResponded)
    .then(() => member.writer.stop())
    .then(() => (hasStopped = true));

  let passedMs = 0;
  for (; !hasStopped && passedMs < 60_000; passedMs += 500) await member.advance(500);
  return passedMs;
}

/** Delays the requests that a writer makes. */
function slowDown(target: MemoryTarget, member: TestMember, delayMs: number): () => void {
  const { create, directories } = target;
  const delay = () => new Promise<void>((resolve) => member.clock.after(delayMs, resolve));
  target.create = (...args) => delay().then(() => create.apply(target, args));
  target.directories = () => delay().then(() => directories.call(target));
  return () => Object.assign(target, { create, directories });
}

describe("a backup writer that stops without a recovery point", () => {
  async function newMember(target: MemoryTarget, directory = "") {
    const member = await TestMember.start(target);
    member.directory = directory;
    await member.write(5);
    await member.startWriter();
    return member;
  }

  for (const [delayMs, hasResponded] of [
    [600, false],
    [4000, true],
  ] as const) {
    it(`waits for a target that takes ${delayMs} ms for each request, but only in the first run`, async () => {
      const target = new MemoryTarget();
      const member = await newMember(target);
      const speedUp = slowDown(target, member, delayMs);
      await timeStop(member, hasResponded);

      await member.write(1);
      await member.startWriter();
      assert.ok((await timeStop(member, hasResponded)) <= 1500);
      speedUp();
      assert.equal((await member.chains())[0]?.[0], 5);
    });
  }

  it("waits one second for a target that has never responded", async () => {
    const target = new MemoryTarget();
    const member = await newMember(target);
    slowDown(target, member, 3_600_000);
    assert.ok((await timeStop(member)) <= 1500);
  });

  it("reports that at once if it gives up, and not if it gets one", async () => {
    const problemsAtStop = async (delayMs: number) => {
      const target = new MemoryTarget();
      const member = await newMember(target);
      slowDown(target, member, delayMs);
      const problems = member.writer.prepareToStop(false).then(() => member.problems.listUnusual());
      await timeStop(member);
      return (await problems).map(({ text }) => text);
    };
    assert.deepEqual(await problemsAtStop(3_600_000), ["the backup has no confirmed recovery point yet"]);
    assert.deepEqual(await problemsAtStop(100), []);
  });

  it("does not wait for a target that rejects its uploads", async () => {
    const target = new MemoryTarget();
    target.create = () => Promise.reject(new Error("denied"));
    assert.ok((await timeStop(await newMember(target))) <= 1500);
  });

  it("gives up a snapshot that has stalled", async () => {
    const target = new MemoryTarget();
    const create = target.create.bind(target);
    target.create = (name, ...rest) =>
      parseName(name)?.kind === "snapshot" ? new Promise(() => {}) : create(name, ...rest);

    const tookMs = await timeStop(await newMember(target, "/backups"));
    assert.ok(tookMs >= 10_000 && tookMs <= 13_000, `${tookMs} ms`);
  });
});

describe("a backup writer that has no timeline yet", () => {
  it("uploads everything when it stops before its first poll, after `prepareToStop`", async () => {
    const member = await TestMember.start(new MemoryTarget());
    await member.write(5);
    await member.startWriter();
    await member.writer.prepareToStop(false);
    await member.write(3);
    await member.writer.stop();
    assert.deepEqual(await member.chains(), [[5, 8]]);
  });

  it("waits one second in all for `prepareToStop` and `stop`, and then leaves its position alone", async () => {
    const member = await backedUpOnce(new MemoryTarget());
    const permission = Promise.withResolvers<boolean>();
    member.history = { beforeUpload: () => permission.promise, clear: async () => {} };
    await member.write(5);
    await member.startWriter();

    let hasStopped = false;
    void member.writer
      .prepareToStop(false)
      .then(() => member.writer.stop())
      .then(() => (hasStopped = true));
    await member.advance(1500);
    assert.equal(hasStopped, true);

    const { positionText } = member;
    permission.resolve(false);
    await member.advance(1000);
    assert.equal(member.positionText, positionText);
  });
});

describe("a backup writer that catches up", () => {
  it("uploads the writes of an earlier run at once, and later ones after the delay", async () => {
    const member = await TestMember.start(new MemoryTarget());
    await member.write(5);
    await member.startWriter();
    await member.writer.catchUp();
    assert.deepEqual(await member.chains(), [[5, 5]]);
    await member.writer.stop();

    await member.write(3);
    await member.startWriter();
    await member.writer.catchUp();
    assert.deepEqual(await member.chains(), [[5, 8]]);

    await member.write(1);
    await member.advance(3000);
    assert.deepEqual(await member.chains(), [[5, 8]]);
  });

  it("removes the abandoned uploads of earlier runs before it has read the backup", async () => {
    const target = new MemoryTarget();
    const member = await TestMember.start(target);
    await member.write(5);
    await member.startWriter();
    await member.writer.catchUp();
    await member.writer.stop();

    let removals = 0;
    target.removeUnfinished = async () => {
      removals++;
      throw new Error("deletions are forbidden");
    };
    await member.write(3);
    await member.startWriter();
    await member.writer.catchUp();
    assert.equal(removals, 1);
    assert.deepEqual(await member.chains(), [[5, 8]]);
  });

  it("waits one second for a slow snapshot, which then continues", async () => {
    const target = new MemoryTarget();
    const create = target.create.bind(target);
    const resumed = Promise.withResolvers<void>();
    target.create = async (name, ...rest) => {
      if (parseName(name)?.kind === "snapshot") await resumed.promise;
      return create(name, ...rest);
    };
    const member = await TestMember.start(target);
    await member.write(5);
    await member.startWriter();

    let hasReturned = false;
    void member.writer.catchUp().then(() => (hasReturned = true));
    await member.advance(500);
    assert.equal(hasReturned, false);
    await member.advance(500);
    assert.equal(hasReturned, true);

    resumed.resolve();
    await member.writer.stop();
    assert.deepEqual(await member.chains(), [[5, 5]]);
  });
});
