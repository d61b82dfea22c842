/**
 * Loaded before each test file on Node to force an exit after the tests. A failing test leaves its server
 * open, and Node would wait for it forever without printing the failure. `--test-force-exit` is unsuitable
 * because it drops results that have not been written yet.
 */
import { isMainThread } from "node:worker_threads";

/** Longer than any timer that the tests leave pending. */
const graceMs = 90_000;

const file = process.argv[1];
// Threads and processes that a test starts inherit Node's flags, and so load this module too.
if (isMainThread && file?.endsWith(".test.ts")) {
  const { after } = await import("node:test");
  after(() => {
    setTimeout(() => {
      console.error(
        `${file} finished but left resources open: ${process.getActiveResourcesInfo().join(", ")}`,
      );
      process.exit(1);
    }, graceMs).unref();
  });
}
