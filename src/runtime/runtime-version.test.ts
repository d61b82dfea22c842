import assert from "node:assert/strict";
import { it } from "node:test";
import manifest from "../../package.json" with { type: "json" };
import { oldestVersions, runtimeVersionError } from "./runtime-version.ts";

const errorOn = (versions: Record<string, string>) => runtimeVersionError(versions as NodeJS.ProcessVersions);

it("rejects an old runtime with a one-line message", () => {
  for (const node of ["22.18.0", "24.21.0", "26.0.0"])
    assert.equal(errorOn({ node }), `etclite needs Node 26.1 or newer, and this is Node ${node}.`);
  for (const bun of ["0.8.1", "1.3.14", "1.4.5"])
    assert.equal(errorOn({ node: "24.3.0", bun }), `etclite needs Bun 1.5 or newer, and this is Bun ${bun}.`);
  for (const deno of ["1.46.3", "2.8.3", "2.9.9"])
    assert.equal(
      errorOn({ node: "24.3.0", deno }),
      `etclite needs Deno 2.9.10 or newer, and this is Deno ${deno}.`,
    );
});

it("accepts the oldest and later versions, whichever Node version Bun or Deno imitates", () => {
  for (const node of ["26.1.0", "27.0.0"]) assert.equal(errorOn({ node }), undefined);
  for (const bun of ["1.5.0", "1.5.0-canary.1", "1.10.0", "2.0.0"])
    assert.equal(errorOn({ node: "20.0.0", bun }), undefined);
  for (const deno of ["2.9.10", "2.10.1", "3.0.0"])
    assert.equal(errorOn({ node: "20.0.0", deno }), undefined);
});

it("requires the versions that package.json states", () => {
  const ranges = Object.entries(oldestVersions).map(([name, version]) => [name, `>=${version}`]);
  assert.deepEqual(manifest.engines, Object.fromEntries(ranges));
});
