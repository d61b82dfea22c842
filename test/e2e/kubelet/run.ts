/** `npm run suite -- kubelet`: runs the Helm chart on a real Kubernetes node; see DESIGN.md. */

import { readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { file } from "../../../scripts/release/tar.ts";
import { requireRootAnd, runOnHost } from "../../framework/containers/host.ts";
import {
  etcliteImage,
  type Image,
  imageHelp,
  imageOption,
  plainImage,
  releasedImage,
  sandboxImage,
} from "../../framework/containers/images.ts";
import { select } from "../../framework/select.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { condaCommands } from "../../framework/tools.ts";
import type { Setup } from "./node.ts";

const parts = ["lifecycle", "defaults", "manual", "shared-log", "downgrade"];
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
  ...(only.includes("downgrade") && { busybox: "busybox-static" }),
  ...(only.includes("shared-log") && { pg_ctlcluster: "postgresql" }),
});

process.env["PATH"] = (await condaCommands("kubelet", condaPackages)) + delimiter + process.env["PATH"];

const setup: Setup = {
  dir,
  binary,
  only,
  image: await etcliteImage(binary, dir, options.image),
  sandboxImage: await sandboxImage(dir),
  otherImages: only.includes("downgrade") ? [await releasedImage(dir), await busyboxImage()] : [],
};
process.exit(await runOnHost(join(import.meta.dirname, "releases-child.ts"), setup));

function busyboxImage(): Promise<Image> {
  return plainImage("busybox:1.37", dir, {
    entries: [file("usr/local/bin/truncate", readFileSync("/bin/busybox"), 0o755)],
    config: { Env: ["PATH=/usr/local/bin"] },
  });
}
