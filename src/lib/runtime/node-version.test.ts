import assert from "node:assert/strict";
import { it } from "node:test";
import { checkNodeVersion } from "./node-version.ts";

it("rejects an old Node version with a one-line message", () => {
  const on = (versions: Partial<NodeJS.ProcessVersions>) => () =>
    checkNodeVersion(versions as NodeJS.ProcessVersions);
  for (const node of ["18.20.8", "20.19.5", "22.17.1"])
    assert.throws(on({ node }), { message: `etclite needs Node 22.18 or newer, and this is Node ${node}.` });
  for (const node of ["22.18.0", "24.0.0"]) on({ node })();
  on({ node: "20.0.0", bun: "1.4.5" })();
  on({ node: "20.0.0", deno: "2.9.6" })();
});
