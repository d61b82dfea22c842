/** `npm run suite -- k0s`: follows docs/operations/k0s.md on real k0s controllers; see DESIGN.md. */
import { appendFileSync, copyFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { requireRootAnd, runOnHost } from "../../../framework/containers/host.ts";
import { sandboxImage } from "../../../framework/containers/images.ts";
import { exec, mustExec } from "../../../framework/exec.ts";
import { createCommandsDir } from "../../../framework/hosts/host.ts";
import { Report } from "../../../framework/report.ts";
import { select } from "../../../framework/select.ts";
import { setUpSuite } from "../../../framework/suite.ts";
import { condaCommands, tool } from "../../../framework/tools.ts";
import { scenarios } from "./scenarios.ts";
import type { Setup } from "./site.ts";

const names = Object.keys(scenarios);
const { options, binary, dir } = setUpSuite(
  "k0s",
  { only: { type: "string" } },
  `  --only REGEX    the scenarios that match, of ${names.join()}
The variable K0S is the path of an unmodified k0s executable. Without it, the suite is skipped.`,
);
const only = select(names, options.only);

const k0s = process.env["K0S"];
if (!k0s) {
  const report = new Report();
  report.lacksPrerequisite("k0s", "K0S does not name a k0s executable");
  report.finish();
  process.exit(report.failures.length);
}

requireRootAnd({
  zip: "zip",
  unzip: "unzip",
  pgrep: "procps",
  ...(only.includes("pair") && {
    containerd: "containerd",
    "/usr/lib/cni/bridge": "containernetworking-plugins",
  }),
});

const commandsDir = createCommandsDir(dir, {
  etclite: binary,
  ...(only.includes("kine") && { kine: await tool("kine") }),
});

const setup: Setup = {
  dir,
  only,
  commandsDir,
  kubernetesDir: await condaCommands("k0s", ["kubernetes-server=1.34.3"]),
  k0s: await withArchive(k0s),
  image: only.includes("pair") ? await sandboxImage(dir) : undefined,
};
process.exit(await runOnHost(join(import.meta.dirname, "scenarios-child.ts"), setup));

/** Copies k0s. A plain `go build` has no archive to patch, so the copy gets one with etcd, like a release. */
async function withArchive(original: string): Promise<string> {
  const copy = join(dir, "k0s");
  copyFileSync(original, copy);

  // Status 1 is only the warning about the executable before the archive.
  const listing = await exec("unzip", ["-l", copy, "etcd"]);
  if (listing.status <= 1) return copy;

  copyFileSync(await tool("etcd-3.6"), join(dir, "etcd"));
  await mustExec("zip", ["-1", "archive.zip", "etcd"], { cwd: dir });
  appendFileSync(copy, readFileSync(join(dir, "archive.zip")));
  return copy;
}
