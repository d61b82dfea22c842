import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer, testSettings } from "../../test/framework/test-server.ts";
import { encode } from "../codec/messages.ts";
import { encodeUtf8 } from "../lib/utf8.ts";
import { txn } from "../state/requests/kv/txn.ts";
import { MemoryBackend } from "../storage/backend/memory/memory-backend.ts";

const key = encodeUtf8("key");
const lostSwap = encode("TxnRequest", {
  compare: [{ key, target: 2, mod_revision: 7n }],
  success: [{ request_put: { key, value: new Uint8Array(3000) } }],
});

/** A backend whose writes wait for `resume`. */
class StalledBackend extends MemoryBackend {
  stall: PromiseWithResolvers<void> | undefined;

  override async write(...args: Parameters<MemoryBackend["write"]>) {
    await this.stall?.promise;
    return super.write(...args);
  }
}

describe("large entries that change nothing", () => {
  it("reach the backend without the delay, so that the log can free them", async () => {
    const backend = new MemoryBackend({});
    const test = await startTestServer({ backend });
    await test.propose(txn, lostSwap, txn.decode(lostSwap));
    await test.run();

    assert.equal(test.get("key"), undefined);
    assert.equal(backend.position.appliedIndex, test.server.machine.appliedIndex);
  });

  it("make further writes wait for a slow backend, and take nothing from the quota", async () => {
    const backend = new StalledBackend({});
    const settings = { ...testSettings, quotaBackendBytes: 12_000 };
    const test = await startTestServer({ backend, settings });
    await test.pass(100);

    backend.stall = Promise.withResolvers();
    const errors: unknown[] = [];
    const next = () => {
      test.server.propose({ kind: txn, bytes: lostSwap, request: txn.decode(lostSwap) }, (error) => {
        if (errors.push(error) < 20) next();
      });
    };
    next();
    await test.pass(1000);
    const unwrittenBytes = errors.length * lostSwap.length;
    assert.ok(unwrittenBytes <= 20_000, `${unwrittenBytes} bytes`);

    backend.stall.resolve();
    await test.pass(1000);
    assert.deepEqual(errors, Array(20).fill(undefined));
  });
});
