/**
 * What a kubelet does with the manifest of a static pod, without a container: it runs the command, asks the readiness
 * probe, and shows the pod to the API server.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { eventually } from "../support/report.ts";
import { Daemon } from "./daemon.ts";
import type { KubeObject } from "./kube-client.ts";
import type { ApiServer } from "./world.ts";

const pods = "/api/v1/namespaces/kube-system/pods";

export interface StaticPodOptions {
  readonly manifest: string;
  /** Runs in the place of the image's. */
  readonly binary: string;
  readonly node: string;
  /** Gets the log. */
  readonly folder: string;
}

export class StaticPod {
  readonly process: Daemon;
  readonly #pod: KubeObject;
  readonly #name: string;

  private constructor(pod: KubeObject, { node, binary, folder: dir }: StaticPodOptions) {
    this.#name = `${pod.metadata.name}-${node}`;
    const spec = { ...pod["spec"], nodeName: node };
    this.#pod = { ...pod, metadata: { ...pod.metadata, name: this.#name }, spec };
    this.process = new Daemon(binary, this.#container.command.slice(1), join(dir, "log"));
  }

  /** Waits for the manifest, and starts what it says. */
  static async start(options: StaticPodOptions): Promise<StaticPod> {
    let pod: KubeObject | undefined;
    const readable = (): boolean => {
      if (existsSync(options.manifest)) pod = parse(readFileSync(options.manifest, "utf8")) as KubeObject;
      return pod?.["spec"] !== undefined;
    };
    await eventually(`there is a ${options.manifest}`, readable, { timeoutMs: 120_000 });
    return new StaticPod(pod as KubeObject, options);
  }

  get #container(): KubeObject {
    return this.#pod["spec"].containers[0];
  }

  async ready(): Promise<void> {
    const { host, path, port } = this.#container["readinessProbe"].httpGet;
    // A probe names a port of the container by its name.
    const { containerPort } = this.#container["ports"].find((p: KubeObject) => p["name"] === port);
    const answers = async (): Promise<boolean> => {
      if (this.process.exit !== undefined)
        throw new Error(`${this.#name} ended (${this.process.exit})\n${this.process.logTail()}`);
      const answer = await fetch(`http://${host}:${containerPort}${path}`).catch(() => undefined);
      return answer?.status === 200;
    };
    await eventually(`${this.#name} is ready`, answers, { timeoutMs: 60_000, intervalMs: 50 });
  }

  /** Makes the mirror pod, by which kubeadm finds the members. */
  async show({ client }: ApiServer): Promise<void> {
    await client.create(pods, this.#pod);
    const conditions = [{ type: "Ready", status: "True" }];
    await client.patch(`${pods}/${this.#name}/status`, { status: { conditions } });
  }

  async hide({ client }: ApiServer): Promise<void> {
    await client.delete(`${pods}/${this.#name}`, { gracePeriodSeconds: 0 });
  }
}
