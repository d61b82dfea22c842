import assert from "node:assert/strict";
import { it } from "node:test";
import { FakeClock } from "../lib/testing/fake-clock.ts";
import { Turns } from "./turns.ts";

it("lets other connections pass one whose turn does not end, within the reserve", () => {
  const turns = new Turns(new FakeClock(), 100, 50);
  const ends = new Map<string, (hasProgressed: boolean) => void>();
  const [stalled, second, third] = [0, 1, 2].map(() => ({ waitingRequests: 0 }));
  const add = (name: string, bytes: number, account: typeof stalled) =>
    turns.add({
      bytes,
      sender: { peer: { account }, onCancel() {} },
      start: (end) => void ends.set(name, end),
      fail: (error) => assert.fail(error),
    });

  add("stalled", 500, stalled);
  add("its next", 10, stalled);
  add("too large", 51, second);
  add("fits", 30, second);
  add("waits", 30, third);
  assert.deepEqual([...ends.keys()], ["stalled", "fits"]);

  ends.get("fits")!(true);
  turns.tick(7_000);
  assert.deepEqual([...ends.keys()], ["stalled", "fits", "waits"]);
});
