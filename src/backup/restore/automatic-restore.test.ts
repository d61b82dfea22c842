/** The `backup` suite executes the failure table on running members. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { TestBackup } from "../testing/test-backup.ts";
import { isTargetEmpty, retryDelayMs } from "./automatic-restore.ts";

describe("automatic restore", () => {
  it("takes a target for empty only if it has no data, restorable or not", async () => {
    const isEmpty = (...files: string[]) => {
      const backup = new TestBackup();
      backup.timeline({});
      backup.timeline({}, ...files);
      return isTargetEmpty(backup.target);
    };
    assert.equal(await isEmpty(), true);
    assert.equal(await isEmpty("snapshot 0"), false);
    assert.equal(await isEmpty("entries 11-20"), false);
  });

  it("retries a cheap failure within a minute, and limits the traffic of costly ones", () => {
    const attemptsOnFirstDay = (bytes: number) => {
      let attempts = 0;
      for (let ms = 0; ms < 86_400_000; ms += retryDelayMs(bytes, attempts)) attempts++;
      return attempts;
    };
    assert.ok(retryDelayMs(0, 1) <= 1000);
    assert.equal(retryDelayMs(0, 10_000), 60_000);
    assert.ok(attemptsOnFirstDay(1e6) * 1e6 <= 105e6);
    assert.equal(attemptsOnFirstDay(1e9), 4);
    assert.equal(retryDelayMs(1e9, 4), 86_400_000);
  });
});
