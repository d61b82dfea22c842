/** A k0s worker. It runs on the suite's private host, which has the cgroups that a kubelet needs. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { fakeKernelSettings, writeContainerdConfig } from "../../../framework/containers/kubelet-host.ts";
import { Daemon } from "../../../framework/daemon.ts";
import { mustExec } from "../../../framework/exec.ts";
import type { Host } from "../../../framework/hosts/host.ts";
import { suiteAddress } from "../../../framework/hosts/network.ts";
import { call, get, type Metadata, slowRetries } from "./api.ts";
import type { Setup } from "./site.ts";

const pods = "/api/v1/namespaces/default/pods";

interface Pod {
  readonly metadata: Metadata & { readonly deletionTimestamp?: string };
  readonly status: { readonly phase: string; readonly containerStatuses: readonly { containerID: string }[] };
}

export class Worker {
  readonly #setup: Setup;
  readonly #daemons: Daemon[] = [];

  constructor(setup: Setup) {
    this.#setup = setup;
  }

  /** Starts containerd and `k0s worker`, with a token from `controller`. */
  async join(controller: Host): Promise<void> {
    const { dir, image, k0s, kubernetesDir } = this.#setup;
    this.#spawn("containerd", "containerd", [
      `--config=${writeContainerdConfig(dir, "10.244.0.0/24", image!)}`,
    ]);
    await eventually("containerd responds", () => mustExec("ctr", ["version"]), slowRetries);
    await mustExec("ctr", ["--namespace=k8s.io", "images", "import", image!.archive]);
    await fakeKernelSettings(dir);

    const tokenFile = join(dir, "worker.token");
    writeFileSync(tokenFile, await controller.must("k0s token create --role worker"));

    const kubeletFlags = [
      `--node-ip=${suiteAddress}`,
      "--oom-score-adj=0",
      "--fail-cgroupv1=false",
      // A nearly full disk must not evict the Pod or delete its image, which cannot be pulled again.
      "--eviction-hard=nodefs.available<0%",
      "--image-gc-high-threshold=100",
    ];
    this.#spawn("worker", "env", [
      `PATH=${kubernetesDir}${delimiter}${process.env["PATH"]}`,
      k0s,
      "worker",
      `--token-file=${tokenFile}`,
      `--data-dir=${join(dir, "worker")}`,
      "--cri-socket=remote:unix:///run/containerd/containerd.sock",
      `--kubelet-extra-args=${kubeletFlags.join(" ")}`,
      "--ignore-pre-flight-checks",
    ]);
  }

  /** Creates a Deployment, which takes the controller manager, the scheduler and the kubelet to run. */
  async runPod(controller: Host, name: string): Promise<void> {
    const labels = { app: name };
    const container = { name: "sleep", image: this.#setup.image!.name, imagePullPolicy: "Never" };
    const template = { metadata: { labels }, spec: { containers: [container] } };
    const deployment = { metadata: { name }, spec: { selector: { matchLabels: labels }, template } };
    await call(controller, "/apis/apps/v1/namespaces/default/deployments", deployment);

    await eventually(`the Pod of ${name} runs`, () => this.identifyPod(controller, name), slowRetries);
  }

  /** Asserts that a Deployment has one running Pod, and returns what would change with a restart. */
  async identifyPod(controller: Host, name: string): Promise<{ uid: string; pid: string }> {
    const { items } = await get<{ items: Pod[] }>(controller, `${pods}?labelSelector=app%3D${name}`);
    assert.equal(items.length, 1);
    const { metadata, status } = items[0]!;
    assert.equal(status.phase, "Running");
    assert.equal(metadata.deletionTimestamp, undefined);

    const id = status.containerStatuses[0]!.containerID.replace("containerd://", "");
    const { stdout } = await mustExec("ctr", ["--namespace=k8s.io", "tasks", "list"]);
    const pid = new RegExp(`^${id} +(\\d+) +RUNNING`, "m").exec(stdout)?.[1];
    assert.ok(pid !== undefined, `the container of ${name} does not run`);
    return { uid: metadata.uid, pid };
  }

  /** The containers end with the private host. */
  async [Symbol.asyncDispose](): Promise<void> {
    for (const daemon of this.#daemons.toReversed()) await daemon.stop();
  }

  #spawn(name: string, command: string, args: readonly string[]): void {
    this.#daemons.push(new Daemon(command, args, join(this.#setup.dir, `${name}.log`)));
  }
}
