/**
 * A Kubernetes cluster of one node: the control plane, containerd, a kubelet, kube-proxy, CoreDNS and local
 * volumes.
 */
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { hostAddress } from "../../framework/containers/host.ts";
import type { Image } from "../../framework/containers/images.ts";
import { fakeKernelSettings, writeContainerdConfig } from "../../framework/containers/kubelet-host.ts";
import { Daemon } from "../../framework/daemon.ts";
import { mustExec } from "../../framework/exec.ts";

/** Everything that is prepared outside the private host. The binaries of Kubernetes are on the PATH. */
export interface Setup {
  readonly dir: string;
  /** Also stores the data of the control plane. */
  readonly binary: string;
  readonly only: readonly string[];
  readonly image: Image;
  /** Holds the namespaces of each Pod. */
  readonly sandboxImage: Image;
  /** Those that the chart's downgrade needs. */
  readonly otherImages: readonly Image[];
}

const podSubnet = "10.244.0.0/24";
/** Volumes are not reused, so this exceeds the number of claims in a run. */
const volumeCount = 30;

/** Options for `eventually`. The pauses are long, because most attempts start a process. */
export const slowRetries = { retryOnError: true, intervalMs: 1_000, timeoutMs: 120_000 } as const;

export class Node {
  readonly setup: Setup;
  readonly #token = randomUUID();
  readonly #kubeconfig: string;
  readonly #daemons = new Map<string, Daemon>();

  private constructor(setup: Setup) {
    this.setup = setup;
    this.#kubeconfig = this.kubeconfigFor("default");
  }

  /** Resolves when Pods can be created. The processes end with the host. */
  static async start(setup: Setup): Promise<Node> {
    const node = new Node(setup);
    try {
      await Promise.all([node.#startControlPlane(), node.#startContainerd()]);
      await node.#startKubelet();
      node.#startServices();
      await node.#createVolumes();
      await eventually(
        "the node is ready",
        () => node.#kubectl("wait --for=condition=Ready node/node"),
        slowRetries,
      );
    } catch (error) {
      const logs = [...node.#daemons].map(([name, daemon]) => `${name}:\n${daemon.logTail(3)}`);
      throw new Error([error, ...logs].join("\n"));
    }
    return node;
  }

  /** Writes an administrator's kubeconfig with a default namespace, and returns its path. */
  kubeconfigFor(namespace: string): string {
    const server = `https://${hostAddress}:6443`;
    return this.writeFile(`kubeconfig-${namespace}`, {
      apiVersion: "v1",
      kind: "Config",
      clusters: [
        { name: "node", cluster: { server, "certificate-authority": this.#path("api/apiserver.crt") } },
      ],
      users: [{ name: "admin", user: { token: this.#token } }],
      contexts: [{ name: "admin", context: { cluster: "node", user: "admin", namespace } }],
      "current-context": "admin",
    });
  }

  /** Writes a text, or an object as JSON, into the suite's directory, and returns the path. */
  writeFile(name: string, content: string | object): string {
    const path = this.#path(name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, typeof content === "string" ? content : JSON.stringify(content), { mode: 0o600 });
    return path;
  }

  /** Starts a background process, whose log is `NAME.log` in the suite's directory. */
  spawn(name: string, args: readonly string[], command = name): void {
    this.#daemons.set(name, new Daemon(command, args, this.#path(`${name}.log`)));
  }

  async create(...items: readonly object[]): Promise<void> {
    await this.#kubectl(
      "create --validate=false --filename=-",
      JSON.stringify({ apiVersion: "v1", kind: "List", items }),
    );
  }

  /**
   * Makes the cluster's DNS return these addresses, by fully qualified name, whatever Kubernetes publishes.
   * It takes up to a second.
   */
  overrideDns(addresses: Readonly<Record<string, string>>): void {
    const lines = Object.entries(addresses).map(([name, address]) => `${address} ${name}\n`);
    this.writeFile("dns-overrides", lines.join(""));
  }

  /**
   * Keeps the routes of all Services as they are while `body` runs, as a busy node does for a few seconds.
   */
  async withStalledProxy(body: () => Promise<void>): Promise<void> {
    const { pid } = this.#daemons.get("kube-proxy")!;
    process.kill(pid, "SIGSTOP");
    await body().finally(() => process.kill(pid, "SIGCONT"));
  }

  /** Returns a volume on this node. One without a storage class is bound only to a claim that names it. */
  volume(name: string, storageClassName: string): object {
    const path = this.#path(`volumes/${name}`);
    mkdirSync(path, { recursive: true });
    const onAnyNode = { matchExpressions: [{ key: "kubernetes.io/os", operator: "Exists" }] };
    const spec = {
      storageClassName,
      capacity: { storage: "8Gi" },
      accessModes: ["ReadWriteOnce"],
      local: { path },
      nodeAffinity: { required: { nodeSelectorTerms: [onAnyNode] } },
    };
    return { apiVersion: "v1", kind: "PersistentVolume", metadata: { name }, spec };
  }

  #path(name: string): string {
    return join(this.setup.dir, name);
  }

  #kubectl(line: string, input = ""): Promise<unknown> {
    return mustExec("kubectl", [`--kubeconfig=${this.#kubeconfig}`, ...line.split(" ")], { input });
  }

  async #startControlPlane(): Promise<void> {
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    const accountKey = this.writeFile(
      "accounts.key",
      String(privateKey.export({ type: "sec1", format: "pem" })),
    );

    this.spawn("store", [`--data-dir=${this.#path("store")}`, "--unsafe-no-fsync"], this.setup.binary);
    this.spawn("kube-apiserver", [
      "--etcd-servers=http://127.0.0.1:2379",
      `--advertise-address=${hostAddress}`,
      `--cert-dir=${this.#path("api")}`,
      `--token-auth-file=${this.writeFile("tokens.csv", `${this.#token},admin,admin,system:masters\n`)}`,
      "--service-account-issuer=https://kubernetes.default.svc",
      `--service-account-key-file=${accountKey}`,
      `--service-account-signing-key-file=${accountKey}`,
      "--service-cluster-ip-range=10.96.0.0/24",
    ]);
    await eventually("the API server is ready", () => this.#kubectl("get --raw=/readyz"), slowRetries);

    const common = [`--kubeconfig=${this.#kubeconfig}`, "--leader-elect=false", "--secure-port=0"];
    this.spawn("kube-scheduler", common);
    this.spawn("kube-controller-manager", [
      ...common,
      "--kube-api-qps=200",
      "--pvclaimbinder-sync-period=2s",
    ]);
  }

  async #startContainerd(): Promise<void> {
    const { dir, image, sandboxImage, otherImages } = this.setup;
    this.spawn("containerd", [`--config=${writeContainerdConfig(dir, podSubnet, sandboxImage)}`]);
    await eventually("containerd responds", () => mustExec("ctr", ["version"]), slowRetries);

    for (const { archive } of [image, sandboxImage, ...otherImages])
      await mustExec("ctr", ["--namespace=k8s.io", "images", "import", archive]);
  }

  async #startKubelet(): Promise<void> {
    await fakeKernelSettings(this.setup.dir);

    const config = this.writeFile("kubelet.json", {
      apiVersion: "kubelet.config.k8s.io/v1beta1",
      kind: "KubeletConfiguration",
      authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
      authorization: { mode: "AlwaysAllow" },
      clusterDNS: [hostAddress],
      clusterDomain: "cluster.local",
      oomScoreAdj: 0,
      failSwapOn: false,
      // A nearly full disk must not evict Pods or delete the images, which cannot be pulled again.
      evictionHard: { "nodefs.available": "0%" },
      imageGCHighThresholdPercent: 100,
      // Also the delay until a changed Secret reaches a Pod.
      syncFrequency: "10s",
    });
    const flags = [`--config=${config}`, `--kubeconfig=${this.#kubeconfig}`, `--node-ip=${hostAddress}`];
    this.spawn("kubelet", [...flags, `--root-dir=${this.#path("kubelet")}`]);
  }

  #startServices(): void {
    // Zero leaves a setting of the outer host as it is.
    const unchanged = [
      "oom-score-adj",
      "conntrack-max-per-core",
      "conntrack-tcp-timeout-established",
      "conntrack-tcp-timeout-close-wait",
    ];
    const flags = [`--kubeconfig=${this.#kubeconfig}`, `--cluster-cidr=${podSubnet}`];
    this.spawn("kube-proxy", [...flags, ...unchanged.map((name) => `--${name}=0`)]);

    // The TTL is that of kubeadm's clusters.
    const corefile = `. {
      bind ${hostAddress}
      hosts ${this.writeFile("dns-overrides", "")} {
        reload 1s
        ttl 30
        fallthrough
      }
      kubernetes cluster.local in-addr.arpa {
        kubeconfig ${this.#kubeconfig}
        ttl 30
      }
    }`;
    this.spawn("coredns", ["-conf", this.writeFile("Corefile", corefile)]);
  }

  #createVolumes(): Promise<void> {
    const storageClass = {
      apiVersion: "storage.k8s.io/v1",
      kind: "StorageClass",
      metadata: { name: "local", annotations: { "storageclass.kubernetes.io/is-default-class": "true" } },
      provisioner: "kubernetes.io/no-provisioner",
    };
    const volumes = Array.from({ length: volumeCount }, (_, index) => this.volume(`local-${index}`, "local"));
    return this.create(storageClass, ...volumes);
  }
}
