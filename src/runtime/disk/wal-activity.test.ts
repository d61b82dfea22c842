import assert from "node:assert/strict";
import { it } from "node:test";
import { WalActivity } from "./wal-activity.ts";

it("WalActivity shares the time since the last sync, and is idle after the clock was set back", (t) => {
  const { now } = Date;
  t.after(() => {
    Date.now = now;
  });
  const activity = new WalActivity();
  const inWriter = new WalActivity(activity.memory);

  Date.now = () => 100_000;
  activity.recordSync();
  Date.now = () => 100_020;
  assert.equal(inWriter.idleMs, 20);

  Date.now = () => 40_000;
  assert.equal(inWriter.idleMs, 60_000);
});
