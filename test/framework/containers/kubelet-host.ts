/** Prepares the private host of host.ts for a kubelet. */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { mount } from "./host.ts";
import type { Image } from "./images.ts";

/** A kubelet exits unless the kernel has these settings, so it is shown files with these values instead. */
const kernelSettings = {
  "kernel/keys/root_maxbytes": 25_000_000,
  "kernel/keys/root_maxkeys": 1_000_000,
  "kernel/panic": 10,
  "kernel/panic_on_oops": 1,
  "vm/overcommit_memory": 1,
  "vm/panic_on_oom": 0,
};

/** Mounts files in `dir` over the kernel settings that a kubelet checks. */
export async function fakeKernelSettings(dir: string): Promise<void> {
  for (const [name, value] of Object.entries(kernelSettings)) {
    const file = writeFile(join(dir, "kernel-settings", name), `${value}\n`);
    await mount("--bind", file, `/proc/sys/${name}`);
  }
}

/** Configures a containerd with its files in `dir` and its Pods on a bridge. Returns the file's path. */
export function writeContainerdConfig(dir: string, podSubnet: string, sandboxImage: Image): string {
  const bridge = {
    type: "bridge",
    isDefaultGateway: true,
    hairpinMode: true,
    ipam: { type: "host-local", subnet: podSubnet },
  };
  const network = { cniVersion: "0.4.0", name: "pods", plugins: [bridge] };
  const networkFile = writeFile(join(dir, "cni/pods.conflist"), JSON.stringify(network));

  const config = [
    "version = 2",
    `root = "${join(dir, "containerd")}"`,
    '[plugins."io.containerd.grpc.v1.cri"]',
    `sandbox_image = "docker.io/library/${sandboxImage.name}"`,
    // Lowering an OOM score needs CAP_SYS_RESOURCE, which the host may lack.
    "restrict_oom_score_adj = true",
    '[plugins."io.containerd.grpc.v1.cri".cni]',
    'bin_dir = "/usr/lib/cni"',
    `conf_dir = "${dirname(networkFile)}"`,
  ];
  return writeFile(join(dir, "containerd.toml"), config.join("\n"));
}

function writeFile(path: string, text: string): string {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { mode: 0o600 });
  return path;
}
