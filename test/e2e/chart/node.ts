/**
 * Emulates the parts of a Kubernetes node that the chart needs: volumes, environment variables, a network
 * with DNS, and probes. runc runs the containers. The process must be in its own network and mount
 * namespaces.
 */
import assert from "node:assert/strict";
import { chmodSync, chownSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Daemon } from "../../compat/kubernetes/daemon.ts";
import type { KubeObject } from "../../compat/kubernetes/kube-client.ts";
import { type ExecResult, exec, mustExec } from "../../framework/exec.ts";
import { eventually } from "../../framework/report.ts";
import { startDns } from "./dns.ts";
import { find } from "./helm.ts";
import { bind, type Image } from "./image.ts";

const subnet = "10.244.0";
export const gateway = `${subnet}.1`;
const domain = "cluster.local";

/** Secret data, by Secret name and then by key. */
export type Secrets = Readonly<Record<string, Readonly<Record<string, string>>>>;

interface Container {
  readonly command: readonly string[];
  readonly args?: readonly string[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: KubeObject;
  }[];
  readonly envFrom: readonly { configMapRef?: { name: string }; secretRef?: { name: string } }[] | null;
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly securityContext: KubeObject;
  readonly volumeMounts: readonly { name: string; mountPath: string; readOnly?: boolean }[];
  readonly [field: string]: unknown;
}

/** A Pod of the release and the objects that it references. */
export interface PodSource {
  readonly objects: readonly KubeObject[];
  readonly secrets: Secrets;
  readonly name: string;
}

export class Node {
  readonly dir: string;
  readonly image: Image;
  /** DNS records: names to addresses. */
  readonly names = new Map<string, string[]>();
  #lastHostNumber = 1;

  private constructor(dir: string, image: Image) {
    this.dir = dir;
    this.image = image;
  }

  static async start(dir: string, image: Image): Promise<Node> {
    const node = new Node(dir, image);
    await mustExec("mount", ["-t", "tmpfs", "tmpfs", "/run"]); // `ip netns` and runc keep state there
    await ip("link add pods type bridge");
    await ip(`address add ${gateway}/24 dev pods`);
    await ip("link set pods up");
    await startDns(gateway, node.names);
    return node;
  }

  /** Sets up a Pod's network and starts its container. Volumes other than `emptyDir` outlive the Pod. */
  async run(source: PodSource): Promise<Pod> {
    const id = `pod${++this.#lastHostNumber}`;
    const address = `${subnet}.${this.#lastHostNumber}`;
    await ip(`netns add ${id}`);
    await ip(`link add ${id} type veth peer name eth0 netns ${id}`);
    await ip(`link set ${id} master pods up`);
    for (const args of [`address add ${address}/24 dev eth0`, "link set eth0 up", "link set lo up"])
      await ip(`-n ${id} ${args}`);
    return new Pod(this, source, { id, address });
  }
}

const ip = (args: string): Promise<ExecResult> => mustExec("ip", args.split(" "));

export class Pod {
  readonly name: string;
  readonly address: string;
  readonly process: Daemon;
  readonly #id: string;
  readonly #node: Node;
  readonly #container: Container;

  constructor(node: Node, source: PodSource, { id, address }: { id: string; address: string }) {
    this.name = source.name;
    this.address = address;
    this.#id = id;
    this.#node = node;
    const set = workloadOf(source);
    this.#container = set["spec"].template.spec.containers[0];
    const directory = join(node.dir, id);
    const { initContainers = [] } = set["spec"].template.spec;
    const commands = [...initContainers, this.#container].map((container: Container, index) => {
      const bundle = join(directory, `container${index}`);
      mkdirSync(bundle, { recursive: true });
      writeFileSync(join(bundle, "config.json"), JSON.stringify(this.#config(source, container, directory)));
      return ["runc", ...this.#runc, "run", "--bundle", bundle, id].map((arg) => `'${arg}'`).join(" ");
    });
    // Init containers run to completion first; if one fails, the Pod fails.
    const script = [...commands.slice(0, -1), `exec ${commands.at(-1)}`].join(" && ");
    this.process = new Daemon("sh", ["-c", script], join(directory, "log"));
  }

  /** Rewrites the Secret volumes of the running Pod, as the kubelet does some time after a Secret has changed. */
  syncSecrets(source: PodSource): void {
    for (const { name } of this.#container.volumeMounts)
      this.#volume(source, workloadOf(source), name, join(this.#node.dir, this.#id));
  }

  get #runc(): string[] {
    return ["--root", join(this.#node.dir, "runc")];
  }

  /**
   * Builds runc's config.json.
   * @see https://github.com/opencontainers/runtime-spec
   */
  #config(source: PodSource, container: Container, bundle: string): object {
    const set = workloadOf(source);
    const variables = environmentOf(source, container, this.address);
    const { runAsUser, runAsGroup, fsGroup } = set["spec"].template.spec.securityContext;
    const { securityContext, command, args = [] } = container;
    assert.deepEqual(securityContext["capabilities"], { drop: ["ALL"] });
    const resolv = join(bundle, "resolv.conf");
    const search = ["default.svc", "svc"].map((part) => `${part}.${domain}`).join(" ");
    writeFileSync(resolv, `search ${search} ${domain}\nnameserver ${gateway}\noptions ndots:5\n`);
    const { rootfs, mounts, environment } = this.#node.image;
    return {
      ociVersion: "1.0.2",
      hostname: this.name,
      root: { path: rootfs, readonly: securityContext["readOnlyRootFilesystem"] },
      process: {
        user: { uid: runAsUser, gid: runAsGroup, additionalGids: [fsGroup] },
        args: [...command, ...args].map((arg) => expand(arg, variables)),
        env: [...environment, ...[...variables].map(([name, value]) => `${name}=${value}`)],
        cwd: "/",
        capabilities: {},
        noNewPrivileges: securityContext["allowPrivilegeEscalation"] === false,
      },
      mounts: [
        { destination: "/proc", type: "proc", source: "proc" },
        { destination: "/dev", type: "tmpfs", source: "tmpfs", options: ["mode=755"] },
        ...mounts,
        bind(resolv, "/etc/resolv.conf"),
        ...container.volumeMounts.map(({ name, mountPath, readOnly }) =>
          bind(this.#volume(source, set, name, bundle), mountPath, readOnly ? "ro" : "rw"),
        ),
      ],
      linux: {
        namespaces: [
          ...["pid", "ipc", "uts", "mount"].map((type) => ({ type })),
          { type: "network", path: `/run/netns/${this.#id}` },
        ],
      },
    };
  }

  /** Prepares a volume with the owner and mode that the kubelet sets, and returns its directory. */
  #volume({ secrets }: PodSource, set: KubeObject, name: string, bundle: string): string {
    const { volumes, securityContext } = set["spec"].template.spec;
    const volume = (volumes ?? []).find((one: KubeObject) => one["name"] === name);
    const dir = volume ? join(bundle, "volumes", name) : join(this.#node.dir, `${name}-${this.name}`);
    mkdirSync(dir, { recursive: true });
    chownSync(dir, 0, securityContext.fsGroup);
    chmodSync(dir, 0o2775);
    if (!volume?.secret) return dir;
    const { secretName, items, defaultMode } = volume.secret;
    const secret = secrets[secretName];
    assert.ok(secret, `there is no Secret ${secretName}`);
    for (const { key, path } of items ?? Object.keys(secret).map((key) => ({ key, path: key }))) {
      const file = join(dir, path);
      const temporary = `${file}.new`;
      writeFileSync(temporary, secret[key]!);
      chownSync(temporary, 0, securityContext.fsGroup);
      chmodSync(temporary, defaultMode ?? 0o644);
      renameSync(temporary, file);
    }
    return dir;
  }

  /** Runs a probe. As with the kubelet, any status other than 2xx or 3xx is a failure. */
  async probe(which: "startupProbe" | "livenessProbe" | "readinessProbe"): Promise<boolean> {
    const { httpGet, timeoutSeconds } = this.#container[which] as KubeObject;
    const port = this.#container.ports.find(({ name }) => name === httpGet.port)?.containerPort;
    assert.ok(port, `${which} names no port of the container`);
    const url = `http://${this.address}:${port}${httpGet.path}`;
    const signal = AbortSignal.timeout(timeoutSeconds * 1000);
    const response = await fetch(url, { signal, redirect: "manual" }).catch(() => undefined);
    return response !== undefined && response.status >= 200 && response.status < 400;
  }

  async ready(): Promise<void> {
    for (const probe of ["startupProbe", "livenessProbe", "readinessProbe"] as const) {
      const records = (): Promise<boolean> => {
        const { exit } = this.process;
        if (exit !== undefined) throw new Error(`${this.name} exited (${exit})\n${this.process.logTail()}`);
        return this.probe(probe);
      };
      await eventually(`the ${probe} of ${this.name} succeeds`, records, { intervalMs: 50 }).catch(
        (error) => {
          throw new Error(`${error}\n${this.process.logTail()}`);
        },
      );
    }
  }

  /** Runs a command in the container, like `kubectl exec`. */
  exec(args: readonly string[]): Promise<ExecResult> {
    return exec("runc", [...this.#runc, "exec", this.#id, ...args]);
  }

  /** Stops the Pod as a deletion does. Rejects if the grace period expires. */
  async stop(graceSeconds: number): Promise<void> {
    await this.process.stop(graceSeconds * 1000);
    assert.equal(this.process.exit, "status 0", this.process.logTail());
    rmSync(join(this.#node.dir, this.#id, "volumes"), { recursive: true, force: true });
  }
}

/** The StatefulSet or, with a shared log, the Deployment. */
export function workloadOf({ objects }: Pick<PodSource, "objects">): KubeObject {
  return objects.find(({ kind }) => kind === "Deployment") ?? find(objects, "StatefulSet", "etclite");
}

/** Replaces `$(NAME)` as the kubelet does. */
const expand = (text: string, variables: ReadonlyMap<string, string>): string =>
  text.replace(/\$\((\w+)\)/g, (reference, name) => variables.get(name) ?? reference);

function environmentOf(
  { objects, secrets, name }: PodSource,
  { env, envFrom }: Container,
  address: string,
): Map<string, string> {
  const variables = new Map<string, string>();
  for (const { configMapRef, secretRef } of envFrom ?? []) {
    const data = configMapRef
      ? find(objects, "ConfigMap", configMapRef.name)["data"]
      : secrets[secretRef!.name];
    for (const [key, value] of Object.entries(data as Record<string, string>)) variables.set(key, value);
  }
  const fields: Record<string, string> = { "metadata.name": name, "status.podIP": address };
  for (const { name: key, value, valueFrom } of env)
    variables.set(key, valueFrom ? fields[valueFrom["fieldRef"].fieldPath]! : expand(value!, variables));
  return variables;
}
