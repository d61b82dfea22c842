import assert from "node:assert/strict";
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
});
