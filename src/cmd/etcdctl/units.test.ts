import assert from "node:assert/strict";
import { it } from "node:test";
import { startTestApp } from "../../api/http/testing/test-app.ts";
import { ctl } from "./testing/run-ctl.ts";

it("ctl takes sizes and durations with a unit in arguments, flags and variables", async () => {
  const app = await startTestApp();
  const run = (args: string[], env = {}) => ctl([`--endpoints=${app.url}`, ...args], { env });
  try {
    assert.match((await run(["lease", "grant", "7d", "--command-timeout=1d"])).out, /TTL\(604800s\)/);
    assert.match(
      (await run(["lease", "grant", "1.5s"])).err,
      /bad TTL \(strconv.*\); expected a whole number of seconds/,
    );
    const put = ["put", "key", "x".repeat(2000)];
    assert.match((await run([...put, "--max-request-bytes=1KiB"])).err, /vs\. 1024\)/);
    assert.match((await run(put, { ETCDCTL_MAX_REQUEST_BYTES: "1kB" })).err, /vs\. 1000\)/);
  } finally {
    await app.stop();
  }
});
