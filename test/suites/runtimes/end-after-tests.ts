/**
 * Loaded before each test file on Node. A test that fails leaves its server open. Node would wait for that server for ever,
 * and never print why the test failed. `--test-force-exit` is no help: it drops the results that are not written yet.
 */
import { isMainThread } from "node:worker_threads";

/** Longer than the timers that tests leave behind. */
const graceMs = 90_000;

const file = process.argv[1];
// Threads and processes that a test starts inherit Node's flags, and so load this module too.
if (isMainThread && file?.endsWith(".test.ts")) {
  const { after } = await import("node:test");
  after(() => {
    setTimeout(() => {
      console.error(`${file} is over, but has left open: ${process.getActiveResourcesInfo().join(", ")}`);
      process.exit(1);
    }, graceMs).unref();
  });
}
