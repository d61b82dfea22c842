/** A member whose store cannot keep up pauses appends from the leader until it has caught up. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer, testSettings } from "../../test/framework/test-server.ts";
import { currentBytes } from "../lib/byte-limit.ts";
import type { SealedMemtable } from "../storage/backend/backend.ts";
import { MemoryBackend } from "../storage/backend/memory/memory-backend.ts";
import { noPeers } from "./peers.ts";

/** A backend whose writes block between `hold` and `release`. */
class HeldBackend extends MemoryBackend {
  #gate: PromiseWithResolvers<void> | undefined;

  hold(): void {
    this.#gate = Promise.withResolvers();
  }

  release(): void {
    this.#gate?.resolve();
    this.#gate = undefined;
  }

  override async write(memtable: SealedMemtable): Promise<void> {
    await this.#gate?.promise;
    return super.write(memtable);
  }
}

describe("a slow store", () => {
  it("pauses the leader's appends only while its overlay is full", async () => {
    const calls: string[] = [];
    const peers = {
      ...noPeers,
      pauseAppends: () => calls.push("pause"),
      resumeAppends: () => calls.push("resume"),
    };
    const backend = new HeldBackend({});
    const test = await startTestServer({ backend, connect: () => peers });
    await test.pass(200);
    calls.length = 0;
    backend.hold();
    const { overlayBytesMax } = testSettings.storeLimits;
    const puts: Promise<unknown>[] = [];
    for (let i = 0; i * 900 < 3 * currentBytes(overlayBytesMax); i++) {
      puts.push(test.put(`key${i}`, "v".repeat(900)));
      // Applied together, the puts would count as one large entry.
      await test.pass(1);
    }
    await test.pass(500);
    assert.deepEqual(calls, ["pause"]);
    backend.release();
    await test.pass(1000);
    await Promise.all(puts);
    assert.equal(calls.at(-1), "resume");
    assert.equal(calls.filter((call) => call === "pause").length * 2, calls.length);
    assert.deepEqual(test.fatal, []);
  });
});
