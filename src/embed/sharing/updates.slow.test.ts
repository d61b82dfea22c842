/** Updates of one key by several processes. reservations.test.ts covers the times. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { reservationMsMax } from "../../client/api/keyspace.ts";
import { pause } from "../../client/waiting.ts";
import { EmbeddedStore } from "../embedded-store.ts";
import { Etcd, op } from "../index.ts";
import { inProcessClient } from "../local-channel.ts";
import { storeSettingsOf } from "../store-settings.ts";
import { newDataDir, StoreProcess } from "../testing/store-process.ts";
import { reservePath } from "./reservations.ts";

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

    let runs = 0;
    const counted = (count = 0) => {
      runs++;
      return count + 1;
    };
    for (let update = 0; update < 50; update++) await etcd.client.kv.updateJson("n", counted);

    // One run precedes the reservation, and the next succeeds unless that expires.
    assert.ok(runs <= 125, `50 updates have taken ${runs} runs`);
  });

  it("write the bytes that their functions have returned, even if the array is reused", posix, async () => {
    const dataDir = newDataDir();
    await using _holder = await StoreProcess.start({ dataDir });
    await using etcd = await Etcd.start({ dataDir });
    const reused = () => {
      const bytes = Buffer.from("right");
      setImmediate(() => bytes.write("wrong"));
      return bytes;
    };

    const { kv } = etcd.client;
    await kv.update("a", reused);
    await kv.updateMany(["b"], () => [op.put("b", reused())]);
    assert.deepEqual(
      (await kv.list("")).map(({ value }) => value),
      ["right", "right"],
    );
  });

  it("continue while another guest is stopped in its function", posix, async () => {
    const dataDir = newDataDir();
    await using _holder = await StoreProcess.start({ dataDir });
    await using other = await StoreProcess.start({ dataDir });
    await using etcd = await Etcd.start({ dataDir });

    // The function's second run has the reservation.
    await other.run(`
      const conflict = () => kv.put("n", "0").then(() => "0");
      await new Promise((entered) => kv.update("n", (found) => (found ? new Promise(() => entered()) : conflict())));`);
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

/** Opens a store that seems to be shared. Its reservations end at once, or are never granted. */
async function openWithReservations({ areGranted }: { readonly areGranted: boolean }) {
  const user = { onLog: undefined, logLevel: "info", onFatal: undefined } as const;
  const store = await EmbeddedStore.open(storeSettingsOf(true, {}), user, undefined);
  const openNow = store.openNow.bind(store);
  const ignore = () => {};
  const reserved: string[][] = [];

  Object.defineProperty(store, "needsReservations", { value: true });
  store.openNow = (head, listener) => {
    if (head.path !== reservePath) return openNow(head, listener);

    reserved.push(head.metadata.map(([, id]) => id));
    if (areGranted) queueMicrotask(() => listener.onEnd(undefined, false));
    return { send: ignore, halfClose: ignore, resume: ignore, cancel: ignore };
  };

  const client = inProcessClient(store, undefined);
  const close = () => client.close().then(() => store.leave(user));
  return { kv: client.kv, reserved, [Symbol.asyncDispose]: close };
}

describe("an update in a shared store", () => {
  it("makes its attempt even if its reservation is never granted", posix, async () => {
    await using store = await openWithReservations({ areGranted: false });
    assert.equal(await store.kv.updateJson("n", increment, { timeoutMs: 6_000 }), 1);
  });

  it("reserves nothing if it writes nothing, or if its function is too slow", posix, async () => {
    await using store = await openWithReservations({ areGranted: true });
    await store.kv.update("k", () => undefined);
    await store.kv.update("k", () => pause(1.1 * reservationMsMax).then(() => "v"));
    assert.deepEqual(store.reserved, []);
  });

  it("reserves only the keys that it both reads and changes", posix, async () => {
    await using store = await openWithReservations({ areGranted: true });
    const changes = [op.put("put", ""), op.delete("deleted"), op.put("unread", ""), op.get("read")];
    await store.kv.updateMany(["read", "put", "deleted"], () => changes);
    await store.kv.updateMany(["read"], () => [op.put("unread", "")]);
    assert.deepEqual(store.reserved, [["put", "deleted"]]);
  });

  it("also reserves the keys that it only reads if it keeps losing conflicts", posix, async () => {
    await using store = await openWithReservations({ areGranted: true });
    await store.kv.updateMany(["busy", "own"], async ([busy]) => {
      if ((busy?.version ?? 0) < 4) await store.kv.put("busy", "");
      return [op.put("own", "")];
    });
    assert.deepEqual([store.reserved[0], store.reserved.at(-1)], [["own"], ["busy", "own"]]);
  });
});
