import { join } from "node:path";
import { sqliteDriver } from "../../../runtime/sqlite/sqlite-driver.ts";
import { startWorker } from "../../../runtime/start-worker.ts";
import type { CheckResult } from "../backend.ts";
import { CheckControl } from "./check/check-control.ts";
import { fileName } from "./format/schema.ts";
import type { ClosedCheckRequest } from "./protocol.ts";
import { exchange, workerPath } from "./worker-client.ts";

/**
 * Checks the store in `dir` in another thread, and changes nothing. The store must not be open. The result is
 * "not run" if it is missing, in use, of another format or cannot be opened, and "unreadable" also if its
 * header is corrupt.
 * @throws the signal's reason, or an error of the thread.
 */
export async function checkClosedStore(dir: string, signal?: AbortSignal): Promise<CheckResult> {
  const { name: driver } = await sqliteDriver();
  const control = new CheckControl();
  const file = join(dir, fileName);
  const request: ClosedCheckRequest = { kind: "check closed", file, driver, memory: control.memory };

  const worker = startWorker(workerPath);
  try {
    const result = await control.abortOn(signal, () => exchange<CheckResult>(worker, request));
    signal?.throwIfAborted();
    return result;
  } finally {
    await worker.terminate();
  }
}
