import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { BackupContent, OutageWait } from "../target.ts";
import { MemoryTarget } from "../testing/memory-target.ts";
import { TestMember } from "./testing/test-member.ts";

/** Waits during the upload of a snapshot, as S3 does between two parts. Small files pass. */
class InterruptedTarget extends MemoryTarget {
  isDown = true;
  snapshotUploads = 0;

  override async create(
    name: string,
    content: BackupContent,
    totalBytes: number,
    signal?: AbortSignal,
    wait?: OutageWait,
  ): Promise<void> {
    if (name.includes("/snapshot-")) {
      this.snapshotUploads++;
      for (let failures = 1; this.isDown; failures++) await wait!("connection reset", totalBytes, failures);
    }
    return super.create(name, content, totalBytes, signal);
  }
}

async function startDuringOutage() {
  const target = new InterruptedTarget();
  const member = await TestMember.start(target);
  await member.write(3);
  await member.startWriter();
  return { target, member, problems: () => member.problems!.list().map(({ text }) => text) };
}

describe("an outage during the upload of a snapshot", () => {
  it("is a problem until the same upload completes", async () => {
    const { target, member, problems } = await startDuringOutage();
    await member.advance(20_000);
    assert.match(problems().join(), /^cannot back up to .*snapshot-.*: connection reset$/);

    target.isDown = false;
    await member.advance(30_000);
    assert.deepEqual(await member.chains(), [[3, 3]]);
    assert.equal(target.snapshotUploads, 1);
    assert.deepEqual(problems(), []);
  });

  it("ends that upload if it outlasts the stall timeout", async () => {
    const { target, member } = await startDuringOutage();
    await member.advance(100_000);
    assert.equal(target.snapshotUploads, 2);
  });
});
