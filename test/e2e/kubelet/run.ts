/** `npm run suite -- kubelet`: runs the Helm chart on a real Kubernetes node; see DESIGN.md. */

import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { file } from "../../../scripts/release/tar.ts";
import { requireRootAnd, runOnHost } from "../../framework/containers/host.ts";
import { etcliteImage, imageHelp, imageOption, plainImage } from "../../framework/containers/images.ts";
import { mustExec } from "../../framework/exec.ts";
import { toolsDir } from "../../framework/paths.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { prepareOnce } from "../../framework/tools.ts";
import type { Setup } from "./node.ts";

const parts = ["lifecycle", "defaults", "manual", "shared-log"];
const condaPackages = [
  "kubernetes-server=1.34.3",
  "kubernetes-client=1.34.3",
  "kubernetes-helm=4.2.0",
  "coredns=1.8.4",
  "minio-server=2025.01.20.14.49.07",
];

const { options, binary, dir } = setUpSuite(
  "kubelet",
  { ...imageOption, only: { type: "string" } },
  `${imageHelp}\n  --only REGEX    the groups that match, of ${parts.join()}`,
);
const only = select(parts, options.only);
requireRootAnd({
  containerd: "containerd",
  conntrack: "conntrack",
  "/usr/lib/cni/bridge": "containernetworking-plugins",
  ...(only.includes("shared-log") && { pg_ctlcluster: "postgresql" }),
});

const digest = createHash("sha256").update(condaPackages.join()).digest("hex");
const prefix = join(toolsDir, `kubelet-${digest.slice(0, 12)}`);
await prepareOnce("Kubernetes, Helm, CoreDNS and MinIO", prefix, async () => {
  const args = ["create", "--yes", "--quiet", "--prefix", prefix, "--channel", "conda-forge"];
  await mustExec("micromamba", [...args, ...condaPackages], { timeoutMs: 600_000 });
});
process.env["PATH"] = join(prefix, "bin") + delimiter + process.env["PATH"];

const setup: Setup = {
  dir,
  binary,
  only,
  image: await etcliteImage(binary, dir, options.image),
  sandboxImage: await plainImage("sandbox:test", dir, {
    entries: [file("sleep", readFileSync("/bin/sleep"), 0o755)],
    config: { User: "65535", Cmd: ["/sleep", "infinity"] },
  }),
};
process.exit(await runOnHost(join(import.meta.dirname, "releases-child.ts"), setup));
