import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { CopyTooLargeError } from "../copy-space.ts";
import { databaseIn, snapDirIn } from "../etcd-guard-file.ts";
import { unlessFailedBefore } from "./failed-takeover.ts";

const MB = 1_000_000;
const root = mkdtempSync(join(tmpdir(), "etclite-takeover-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** Starts on a database of 1 MB with each amount of free space, and counts the attempts, which all fail. */
async function countAttempts(...freeBytes: number[]): Promise<number> {
  const member = mkdtempSync(join(root, "member-"));
  mkdirSync(snapDirIn(member));
  writeFileSync(databaseIn(member), new Uint8Array(MB));

  let attempts = 0;
  const takeOver = async () => {
    attempts++;
    throw new CopyTooLargeError("not enough disk space");
  };

  for (const bytes of freeBytes) {
    const start = unlessFailedBefore(member, takeOver, async () => bytes);
    await assert.rejects(start, CopyTooLargeError);
  }
  return attempts;
}

describe("a takeover that has not fitted", () => {
  it("is not repeated on the same space, even if etcd's database would fit there", async () => {
    assert.equal(await countAttempts(5 * MB, 5 * MB, 5 * MB), 1);
  });

  it("is repeated with more space", async () => {
    assert.equal(await countAttempts(5 * MB, 6 * MB), 2);
  });

  it("is repeated if the free space cannot have been the cause", async () => {
    assert.equal(await countAttempts(100 * MB, 100 * MB), 2);
  });
});
