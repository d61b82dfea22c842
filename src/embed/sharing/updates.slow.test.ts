/** Updates of one key by several processes. reservations.test.ts covers the times. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Etcd } from "../index.ts";
import { newDataDir, StoreProcess } from "../testing/store-process.ts";

const posix = { timeout: 120_000, skip: process.platform === "win32" && "needs POSIX" };
const increment = (count = 0) => count + 1;

describe("the updates of a guest", () => {
  it("alternate with those of a holder that never pauses", posix, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using etcd = await Etcd.start({ dataDir });
    await holder.run(`
      const update = () => kv.updateJson("n", (count = 0) => count + 1).then(() => void update());
      await Promise.all([update(), update()]);`);

    const counts: number[] = [];
    while (counts.length < 50) counts.push((await etcd.client.kv.updateJson("n", increment))!);

    const gaps = counts.slice(1).map((count, at) => count - counts[at]!);
    assert.ok(gaps.filter((gap) => gap <= 3).length > 25, `the counter has risen by ${gaps}`);
  });

  it("continue while another guest is stopped in its function", posix, async () => {
    const dataDir = newDataDir();
    await using _holder = await StoreProcess.start({ dataDir });
    await using other = await StoreProcess.start({ dataDir });
    await using etcd = await Etcd.start({ dataDir });
    await other.run('await new Promise((entered) => kv.update("n", () => new Promise(() => entered())))');
    other.signal("SIGSTOP");

    assert.equal(await etcd.client.kv.updateJson("n", increment, { timeoutMs: Infinity }), 1);
  });
});

describe("the updates of several clients in one thread", () => {
  it("run in order, with one attempt each", posix, async () => {
    const dataDir = newDataDir();
    await using first = await Etcd.start({ dataDir });
    await using second = await Etcd.start({ dataDir });

    const order: number[] = [];
    const updates = [first, second, first, second].map(({ client }, at) =>
      client.kv.updateJson("n", () => order.push(at)),
    );
    await Promise.all(updates);
    assert.deepEqual(order, [0, 1, 2, 3]);
  });
});
