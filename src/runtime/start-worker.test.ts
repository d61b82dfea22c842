import assert from "node:assert/strict";
import { once } from "node:events";
import { describe, it } from "node:test";
import { startWorker } from "./start-worker.ts";

describe("startWorker", () => {
  it("reports an uncaught error and the exit of the thread", async () => {
    const worker = startWorker("storage/backend/sqlite/worker.ts");
    const failed = new Promise((resolve) => worker.on("error", resolve));
    const exited = new Promise((resolve) => worker.on("exit", resolve));
    // The worker expects an object, and throws.
    worker.postMessage(1);
    assert.ok((await failed) instanceof Error);
    await exited;
    await worker.terminate();
  });

  const isNode = !("bun" in process.versions || "deno" in process.versions);
  it("ignores the messages of others", { skip: !isNode && "needs Node's worker event" }, async () => {
    const created = once(process, "worker");
    const worker = startWorker("runtime/passwords/password-worker.ts");
    try {
      const reply = once(worker, "message");
      const [thread] = await created;
      thread.emit("message", { fromTool: true });
      thread.postMessage({ fromTool: true });

      worker.postMessage({ id: 1, work: { kind: "match", password: "", hash: "" } });
      assert.deepEqual(await reply, [{ id: 1, result: false }]);
    } finally {
      await worker.terminate();
    }
  });
});
