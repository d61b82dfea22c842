import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { Reservations, reservePath } from "./reservations.ts";

const stopped = Number.POSITIVE_INFINITY;

/** Each thread reserves one key again and again for its time in `holdsMs`. Returns their grants in 10 s. */
async function countGrants(holdsMs: readonly number[], slowFunctions = 0): Promise<number[]> {
  const clock = new FakeClock();
  const reservations = new Reservations(clock);
  const counts = holdsMs.map(() => 0);

  for (const [at, holdMs] of holdsMs.entries()) {
    const open = reservations.forThread();
    const reserve = () => {
      const onMessage = () => {
        counts[at]!++;
        clock.after(holdMs, () => {
          call.cancel();
          reserve();
        });
        return true;
      };
      const call = open(
        { path: reservePath, metadata: [[at < slowFunctions ? "slow" : "key", "k"]] },
        { onMessage, onEnd: () => {} },
      );
    };
    reserve();
  }

  await clock.advance(0);
  await clock.advance(9_999);
  return counts;
}

describe("the reservations of a key", () => {
  it("alternate between fast threads", async () => {
    assert.deepEqual(await countGrants([5, 15, 30]), [200, 200, 200]);
  });

  it("wait once for a thread that is stopped", async () => {
    assert.deepEqual(await countGrants([stopped, 10]), [1, 950]);
  });

  it("leave a fast thread two thirds of the time beside a slow one, which still proceeds", async () => {
    const [slow, fast] = await countGrants([400, 10]);
    assert.ok(slow! >= 5 && fast! >= 666, `${slow} and ${fast} grants`);
  });

  it("leave it as much beside several slow functions", async () => {
    const counts = await countGrants([400, 400, 400, 10], 3);
    assert.ok(Math.min(...counts) >= 2 && counts[3]! >= 666, `${counts} grants`);
  });

  it("do not delay a slow thread that is alone, or among equals", async () => {
    assert.deepEqual(await countGrants([400]), [25]);

    const [first, second] = await countGrants([120, 200]);
    assert.ok(Math.abs(first! - second!) <= 2, `${first} and ${second} grants`);
  });
});
