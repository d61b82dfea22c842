/**
 * Emulates a kubelet for a static pod manifest, without a container: runs the command, polls the readiness
 * probe, and creates the mirror pod.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Daemon } from "../../framework/daemon.ts";
import type { ApiServer } from "./control-planes.ts";
import type { KubeObject } from "./kube-client.ts";

const pods = "/api/v1/namespaces/kube-system/pods";

export interface StaticPodOptions {
  readonly manifest: string;
  /** Runs instead of the image's binary. */
  readonly binary: string;
  readonly node: string;
  /** Directory for the log file. */
  readonly dir: string;
}

export class StaticPod {
  readonly process: Daemon;
  readonly #pod: KubeObject;
  readonly #name: string;

  private constructor(pod: KubeObject, { node, binary, dir }: StaticPodOptions) {
    this.#name = `${pod.metadata.name}-${node}`;
    const spec = { ...pod["spec"], nodeName: node };
    this.#pod = { ...pod, metadata: { ...pod.metadata, name: this.#name }, spec };
    this.process = new Daemon(binary, this.#container.command.slice(1), join(dir, "log"));
  }

  /** Waits for the manifest to be written, and starts its command. */
  static async start(options: StaticPodOptions): Promise<StaticPod> {
    let pod: KubeObject | undefined;
    const readable = (): boolean => {
      if (existsSync(options.manifest)) pod = parse(readFileSync(options.manifest, "utf8")) as KubeObject;
      return pod?.["spec"] !== undefined;
    };
    await eventually(`${options.manifest} exists`, readable, { timeoutMs: 120_000 });
    return new StaticPod(pod as KubeObject, options);
  }

  get #container(): KubeObject {
    return this.#pod["spec"].containers[0];
  }

  async ready(): Promise<void> {
    const { host, path, port } = this.#container["readinessProbe"].httpGet;
    // The probe refers to a container port by name.
    const { containerPort } = this.#container["ports"].find((p: KubeObject) => p["name"] === port);
    const isReady = async (): Promise<boolean> => {
      if (this.process.exit !== undefined)
        throw new Error(`${this.#name} exited (${this.process.exit})\n${this.process.logTail()}`);
      const response = await fetch(`http://${host}:${containerPort}${path}`).catch(() => undefined);
      return response?.status === 200;
    };
    await eventually(`${this.#name} is ready`, isReady, { timeoutMs: 60_000, intervalMs: 50 });
  }

  /** Creates the mirror pod, which kubeadm uses to discover the members. */
  async createMirrorPod({ client }: ApiServer): Promise<void> {
    await client.create(pods, this.#pod);
    const conditions = [{ type: "Ready", status: "True" }];
    await client.patch(`${pods}/${this.#name}/status`, { status: { conditions } });
  }

  async deleteMirrorPod({ client }: ApiServer): Promise<void> {
    await client.delete(`${pods}/${this.#name}`, { gracePeriodSeconds: 0 });
  }
}
