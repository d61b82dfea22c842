import assert from "node:assert/strict";
import { it } from "node:test";
import { MemoryTarget } from "../testing/memory-target.ts";
import { TestMember } from "./testing/test-member.ts";

it("a backup continues with a warning if its position cannot be saved", async () => {
  const target = new MemoryTarget();
  const member = await TestMember.start(target);
  member.positionError = new Error("the disk is full");
  await member.startWriter();
  await member.write(1);
  await member.advance(10_000);

  assert.ok(target.files.size > 0);
  const warning = member.logger.lines.find(({ message }) => message === "failed to save the backup position");
  assert.equal(warning?.fields["error"], "the disk is full");
});
