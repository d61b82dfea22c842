import assert from "node:assert/strict";
import { it } from "node:test";
import { silentLogger } from "../lib/logger.ts";
import { untilStopped } from "./until-stopped.ts";

it("treats a duplicated SIGINT, as under npx, as one signal", async () => {
  const before = new Set(process.listeners("SIGINT"));
  const { requested } = untilStopped(silentLogger);
  const [onSignal, ...others] = process.listeners("SIGINT").filter((listener) => !before.has(listener));
  assert.deepEqual(others, []);
  // If the second signal forced an exit, the test process would end here.
  onSignal!("SIGINT");
  onSignal!("SIGINT");
  assert.equal(await requested, 0);
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.removeListener(signal, onSignal!);
});
