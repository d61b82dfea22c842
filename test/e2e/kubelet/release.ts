/** A release of the chart, named `etclite`, in a namespace of its own. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { KubeObject } from "../../compat/kubernetes/kube-client.ts";
import { mustExec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import { commandsOf } from "../../framework/script-run.ts";
import type { Values } from "../chart/helm.ts";
import { type Node, slowRetries } from "./node.ts";

export interface Pod {
  readonly name: string;
  readonly uid: string;
  readonly address: string;
  /** Whether the startup probe has succeeded. */
  readonly isStarted: boolean;
  readonly isReady: boolean;
  readonly restarts: number;
}

/** Returns the commands of a marked section of the chart's README.md. */
export const documented = (section: string): string[] =>
  commandsOf("deploy/helm/etclite/README.md", section).replaceAll("\\\n", "").split("\n").filter(Boolean);

export class Release {
  readonly node: Node;
  readonly namespace: string;
  /** Added to each etcdctl command of `run`, for a release with TLS or authentication. */
  ctlFlags = "";
  #workload = "statefulset/etclite";
  readonly #kubeconfig: string;

  private constructor(node: Node, namespace: string) {
    this.node = node;
    this.namespace = namespace;
    this.#kubeconfig = node.kubeconfigFor(namespace);
  }

  /** Creates the namespace, which admits only Pods that meet the `restricted` Pod Security Standard. */
  static async prepare(node: Node, namespace: string): Promise<Release> {
    const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
    await node.create({ apiVersion: "v1", kind: "Namespace", metadata: { name: namespace, labels } });
    return new Release(node, namespace);
  }

  /** `secrets` has the data of each Secret by its name. */
  createSecrets(secrets: Readonly<Record<string, Readonly<Record<string, string>>>>): Promise<void> {
    const objects = Object.entries(secrets).map(([name, stringData]) => {
      return { apiVersion: "v1", kind: "Secret", metadata: { name, namespace: this.namespace }, stringData };
    });
    return this.node.create(...objects);
  }

  /** Does not wait for the Pods. */
  async install(values: Values): Promise<void> {
    if ("sharedLog" in values) this.#workload = "deployment/etclite";
    const [name, tag] = this.node.setup.image.name.split(":");
    const file = this.node.writeFile(`values-${this.namespace}.json`, {
      ...values,
      image: { repository: name, tag },
    });
    await this.run(`helm install etclite deploy/helm/etclite --values=${file}`);
  }

  /** `settings` is the argument of `--set`. Does not wait for the Pods. */
  async upgrade(settings: string): Promise<void> {
    await this.run(`helm upgrade etclite deploy/helm/etclite --reuse-values --set ${settings}`);
  }

  /**
   * Runs a shell script in the repository, with this namespace as the default, and returns its trimmed
   * output.
   */
  run(script: string): Promise<string> {
    return this.#shell(script.replaceAll("-- etcdctl ", `-- etcdctl ${this.ctlFlags} `));
  }

  async #shell(script: string): Promise<string> {
    const env = { ...process.env, KUBECONFIG: this.#kubeconfig };
    return (
      await mustExec("sh", ["-ec", script], { cwd: repository, env, timeoutMs: 180_000 })
    ).stdout.trim();
  }

  ctl(line: string, pod = this.#workload): Promise<string> {
    return this.run(`kubectl exec ${pod} -- etcdctl ${line}`);
  }

  /** Runs the commands that Helm has printed after the installation. `password` replaces the prompt. */
  async runNotes(password = ""): Promise<void> {
    const commands = (await this.run("helm get notes etclite")).match(/^ {2}kubectl .*/gm) ?? [];
    assert.notEqual(commands.length, 0);
    for (const line of commands) await this.#shell(line.replace("--user=root", `--user=root:${password}`));
  }

  async get(resource: string): Promise<KubeObject> {
    return JSON.parse(await this.run(`kubectl get ${resource} --output=json`));
  }

  /** Sorted by name. */
  async pods(): Promise<Pod[]> {
    const { items } = await this.get("pods");
    return items.map(({ metadata, status }: KubeObject): Pod => {
      const { started = false, ready = false, restartCount = 0 } = status.containerStatuses?.[0] ?? {};
      const identity = { name: metadata.name, uid: metadata.uid!, address: status.podIP };
      return {
        ...identity,
        isStarted: started,
        isReady: ready && !metadata["deletionTimestamp"],
        restarts: restartCount,
      };
    });
  }

  /** Waits until exactly `count` Pods exist, all ready and with the current template, and returns them. */
  untilReady(count: number): Promise<Pod[]> {
    const attempt = async (): Promise<Pod[]> => {
      const { metadata, status } = await this.get(this.#workload);
      assert.equal(status.observedGeneration, metadata["generation"]);
      assert.deepEqual(
        [status.replicas, status.updatedReplicas, status.readyReplicas],
        [count, count, count],
      );

      // The status lags behind the deletion of a Pod.
      const pods = await this.pods();
      assert.deepEqual(
        pods.map(({ isReady }) => isReady),
        Array(count).fill(true),
      );
      return pods;
    };
    return eventually(`${count} Pods are ready`, attempt, { ...slowRetries, timeoutMs: 180_000 });
  }

  /** Asserts that the cluster has exactly `count` members, all of which vote and are healthy. */
  async assertVoters(count: number): Promise<void> {
    assert.match(await this.ctl("member list"), new RegExp(`^(\\w+, started, .*, false\\n?){${count}}$`));
    const health = await this.ctl("endpoint health --cluster");
    assert.equal(health.match(/ is healthy/g)?.length, count, health);
  }

  async memberIdOf(pod: string): Promise<string> {
    const members = await this.ctl("member list");
    const id = new RegExp(`^(\\w+), started, ${pod},`, "m").exec(members)?.[1];
    assert.ok(id, members);
    return id;
  }

  /** The Pods and the ends of their logs, for the report of a failure. */
  async describe(): Promise<string> {
    const logs = "kubectl logs --selector=app.kubernetes.io/name=etclite --all-containers --prefix --tail=5";
    return this.run(`kubectl get pods --output=wide; ${logs}`).catch(String);
  }
}

/** A step of a part. It continues with the state that the previous step has left. */
export type Step = (name: string, body: () => Promise<unknown>) => Promise<void>;

/**
 * Requests a probe's path from a Pod, and returns whether the kubelet would count the response as a success.
 */
export async function passesProbe({ address }: Pod, path: "/livez" | "/readyz"): Promise<boolean> {
  const signal = AbortSignal.timeout(5_000);
  const response = await fetch(`http://${address}:2381${path}`, { signal }).catch(() => undefined);
  return response?.ok === true;
}
