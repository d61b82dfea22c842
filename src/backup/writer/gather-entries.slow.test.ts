import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { MemoryTarget } from "../testing/memory-target.ts";
import { TestMember } from "./testing/test-member.ts";

describe("an entries file that is full before the next recovery point", () => {
  for (const [last, entryCount] of Object.entries({ "a snapshot": 0, "an entries file": 5 })) {
    it(`continues a backup that ends with ${last}`, async () => {
      const member = await TestMember.start(new MemoryTarget());
      await member.write(40);
      await member.startWriter();
      await member.advance(4000);
      if (entryCount > 0) await member.write(entryCount);
      await member.advance(12_000);
      member.isLeaderReady = false;
      await member.advance(1000);

      member.isLeaderReady = true;
      await member.write(20, 1024 * 1024);
      await member.advance(12_000);
      assert.deepEqual(await member.chains(), [[40, 60 + entryCount]]);
    });
  }
});
