import assert from "node:assert/strict";
import { describe, it } from "node:test";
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
