import assert from "node:assert/strict";
import { connect, createServer, type Socket } from "node:net";
import { after, before, describe, it } from "node:test";
import { IoAwareTimer } from "./io-aware-timer.ts";

/** Both ends of a connection. */
let ends: [Socket, Socket];
const server = createServer();

before(async () => {
  const accepted = new Promise<Socket>((resolve) => server.once("connection", resolve));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  ends = [connect(port, "127.0.0.1"), await accepted];
});

after(async () => {
  for (const end of ends) end.destroy();
  await new Promise((resolve) => server.close(resolve));
});

/** Blocks the process for `ms` milliseconds. */
function pause(ms: number): void {
  for (const end = performance.now() + ms; performance.now() < end;);
}

describe("IoAwareTimer", () => {
  it("fires after input that arrived while the process was blocked", async () => {
    const [near, far] = ends;
    let received = 0;
    far.on("data", (chunk: Buffer) => {
      received += chunk.length;
    });
    for (let sent = 1; sent <= 10; sent++) {
      const seen = await new Promise<number>((resolve) => {
        near.write("x", () => {
          new IoAwareTimer(1, () => resolve(received));
          pause(30);
        });
      });
      assert.equal(seen, sent);
    }
  });

  it("fires once and not early", async () => {
    const startMs = performance.now();
    let runs = 0;
    await new Promise<void>((resolve) => {
      new IoAwareTimer(20, () => {
        runs++;
        resolve();
      });
    });
    assert.ok(performance.now() - startMs >= 19, "runtimes may round by a millisecond");
    await new Promise<void>((resolve) => new IoAwareTimer(20, resolve));
    assert.equal(runs, 1);
  });

  it("stays unreferenced when it is late and sleeps again", async () => {
    const realSetTimeout = globalThis.setTimeout;
    const sleeps: { readonly wake: () => void; isReferenced: boolean }[] = [];
    const fakeSetTimeout = (wake: () => void) => {
      const sleep = { wake, isReferenced: true };
      sleeps.push(sleep);
      return { unref: () => (sleep.isReferenced = false) };
    };
    const fired = Promise.withResolvers<void>();
    globalThis.setTimeout = fakeSetTimeout as unknown as typeof setTimeout;
    try {
      new IoAwareTimer(0, fired.resolve).unref();
      for (const { wake } of sleeps) {
        pause(5);
        wake();
      }
    } finally {
      globalThis.setTimeout = realSetTimeout;
    }
    await fired.promise;
    assert.deepEqual(
      sleeps.map(({ isReferenced }) => isReferenced),
      [false, false, false],
    );
  });

  it("waits in parts for a delay that setTimeout does not support", async () => {
    const realSetTimeout = globalThis.setTimeout;
    const sleeps: { readonly wake: () => void; readonly delayMs: number }[] = [];
    const fakeSetTimeout = (wake: () => void, delayMs: number) => void sleeps.push({ wake, delayMs });
    const limitMs = 2 ** 31 - 1;
    const fired = Promise.withResolvers<void>();

    globalThis.setTimeout = fakeSetTimeout as unknown as typeof setTimeout;
    try {
      new IoAwareTimer(2 * limitMs + 60_000, fired.resolve);
      for (const { wake } of sleeps) wake();
    } finally {
      globalThis.setTimeout = realSetTimeout;
    }

    await fired.promise;
    assert.deepEqual(
      sleeps.map(({ delayMs }) => delayMs),
      [limitMs, limitMs, 60_000],
    );
  });

  it("can be cancelled in every phase", async () => {
    let runs = 0;
    for (let iterations = 0; iterations < 3; iterations++) {
      const timer = new IoAwareTimer(0, () => runs++);
      if (iterations > 0) await new Promise((resolve) => setTimeout(resolve, 2));
      if (iterations > 1) await new Promise((resolve) => setImmediate(resolve));
      timer.cancel();
    }
    const last = new IoAwareTimer(0, () => {});
    await new Promise<void>((resolve) => new IoAwareTimer(5, resolve));
    last.cancel();
    assert.ok(runs <= 2, "the timer that was cancelled immediately must not fire");
  });
});
