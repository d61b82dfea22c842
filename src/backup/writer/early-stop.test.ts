import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseName } from "../names.ts";
import { MemoryTarget } from "../testing/memory-target.ts";
import { TestMember } from "./testing/test-member.ts";

describe("a backup writer that has no timeline yet", () => {
  it("uploads everything when it stops before its first poll, after `startNow`", async () => {
    const member = await TestMember.start(new MemoryTarget());
    await member.write(5);
    await member.startWriter();
    await member.writer.startNow();
    await member.write(3);
    await member.writer.stop();
    assert.deepEqual(await member.chains(), [[5, 8]]);
  });

  it("waits one second in all for `startNow` and `stop`, and then leaves its position alone", async () => {
    const member = await TestMember.start(new MemoryTarget());
    const permission = Promise.withResolvers<boolean>();
    member.history = { beforeUpload: () => permission.promise, clear: async () => {} };
    await member.write(5);
    await member.startWriter();

    let hasStopped = false;
    void member.writer
      .startNow()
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
