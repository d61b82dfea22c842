/** Starts stores and API servers with kubeadm's configuration. */
import { mkdirSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { Settings } from "../../framework/cluster/member.ts";
import { Daemon } from "../../framework/daemon.ts";
import { type ExecResult, exec, mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import type { PostgresServer } from "../../framework/postgres.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { type ToolName, tool } from "../../framework/tools.ts";
import { untilRedundant, type WitnessServer } from "../../robustness/witness/test-witness.ts";
import { createFiles, type Files, writeKubeconfig } from "./certificates.ts";
import { KubeClient } from "./kube-client.ts";

/** A member's addresses and directory, which persist across restarts, and its current process. */
export interface Member {
  readonly name: string;
  readonly clientPort: number;
  readonly clientUrl: string;
  readonly peerPort: number;
  readonly metricsPort: number;
  readonly dir: string;
  /** Empty unless the member belongs to a pair with a witness. */
  readonly witnessFlags: readonly string[];
  server: ServerProcess;
}

export interface KubeBinaries {
  readonly apiserver: string;
  readonly kubectl: string;
  readonly controllers: string;
  readonly scheduler: string;
}

/**
 * Returns the paths of the Kubernetes binaries in `dir`. Without `dir`, builds them, which is slow the first
 * time.
 */
export async function kubeBinaries(dir?: string): Promise<KubeBinaries> {
  const pathOf = async (name: ToolName) => (dir === undefined ? await tool(name) : resolve(dir, name));
  return {
    apiserver: await pathOf("kube-apiserver"),
    kubectl: await pathOf("kubectl"),
    controllers: await pathOf("kube-controller-manager"),
    scheduler: await pathOf("kube-scheduler"),
  };
}

export interface ApiServer {
  readonly port: number;
  readonly url: string;
  readonly process: Daemon;
  readonly client: KubeClient;
  readonly kubeconfig: string;
  stop(): Promise<void>;
}

export class ControlPlanes {
  readonly dir: string;
  readonly store: string;
  readonly files: Files;
  readonly binaries: KubeBinaries;
  readonly #etcdctl: string;
  readonly #sharedLog: PostgresServer | undefined;
  /** If set, every store of one or two members is a pair with a witness on this server. */
  hub: WitnessServer | undefined;
  #dirCount = 0;

  private constructor(
    dir: string,
    store: string,
    files: Files,
    binaries: KubeBinaries,
    etcdctl: string,
    sharedLog: PostgresServer | undefined,
  ) {
    this.dir = dir;
    this.store = store;
    this.files = files;
    this.binaries = binaries;
    this.#etcdctl = etcdctl;
    this.#sharedLog = sharedLog;
  }

  get hasSharedLog(): boolean {
    return this.#sharedLog !== undefined;
  }

  /** With `sharedLog`, every store keeps its log in a schema of that server instead of running Raft. */
  static async create(
    dir: string,
    store: string,
    binaries: KubeBinaries,
    sharedLog?: PostgresServer,
  ): Promise<ControlPlanes> {
    const files = await createFiles(join(dir, "pki"));
    return new ControlPlanes(dir, store, files, binaries, await tool("etcdctl"), sharedLog);
  }

  /** Creates a unique directory for the next process. */
  createDir(name: string): string {
    const dir = join(this.dir, `${name}-${++this.#dirCount}`);
    mkdirSync(dir, { recursive: true });
    return dir;
  }

  /**
   * Starts a cluster of `size` members, empty or restored from the file `snapshot`, and waits until all of
   * them are serving.
   */
  async startStore(size = 1, extraFlags: readonly string[] = [], snapshot?: string): Promise<Member[]> {
    const dir = this.createDir("store");
    const witness = size <= 2 ? await this.newWitness() : undefined;
    const witnessFlags = Object.entries(witness ?? {}).map(([name, value]) => `--${name}=${value}`);
    const specs = [];
    for (let i = 0; i < (witness ? 2 : size); i++) {
      const [clientPort, peerPort, metricsPort] = [await freePort(), await freePort(), await freePort()];
      const clientUrl = `https://127.0.0.1:${clientPort}`;
      specs.push({
        name: `m${i}`,
        clientPort,
        clientUrl,
        peerPort,
        metricsPort,
        dir: join(dir, `m${i}`),
        witnessFlags,
      });
    }
    const cluster = specs.map(({ name, peerPort }) => `${name}=https://127.0.0.1:${peerPort}`).join();
    const members: Member[] = [];
    if (snapshot !== undefined) await this.#restore(snapshot, specs, cluster);
    for (const spec of specs)
      members.push({ ...spec, server: await this.#launch(spec, cluster, extraFlags) });
    await Promise.all(members.map(serving));
    if (witness) await untilRedundant(members.map(({ metricsPort }) => metricsPort));
    return members;
  }

  /** Returns the settings for a new witness on `hub`, if there is one. */
  async newWitness(): Promise<Settings | undefined> {
    return (await this.hub?.newWitness())?.options.settingsFor("n1");
  }

  async #restore(snapshot: string, specs: readonly Omit<Member, "server">[], cluster: string): Promise<void> {
    const restore = (...flags: string[]) =>
      mustExec(this.store, ["utl", "snapshot", "restore", snapshot, ...flags]);
    if (this.#sharedLog !== undefined) return void (await restore(...this.#logFlags(specs[0]!)));
    for (const { name, dir, peerPort } of specs) {
      await restore(
        `--name=${name}`,
        `--data-dir=${join(dir, "data")}`,
        `--initial-cluster=${cluster}`,
        `--initial-advertise-peer-urls=https://127.0.0.1:${peerPort}`,
      );
    }
  }

  /** The schema is named after the directory of the member's cluster. */
  #logFlags({ dir }: Pick<Member, "dir">): string[] {
    return this.#sharedLog ? [`--shared-log=${this.#sharedLog.url({ schema: basename(dirname(dir)) })}`] : [];
  }

  /** Restarts a member whose process has exited. */
  async restart(
    member: Member,
    members: readonly Member[],
    extraFlags: readonly string[] = [],
  ): Promise<void> {
    const cluster = members.map(({ name, peerPort }) => `${name}=https://127.0.0.1:${peerPort}`).join();
    member.server = await this.#launch(member, cluster, extraFlags);
    await serving(member);
  }

  /** Starts a member with the flags of the static pod that kubeadm 1.38 generates. */
  #launch(
    spec: Omit<Member, "server">,
    initialCluster: string,
    extraFlags: readonly string[],
  ): Promise<ServerProcess> {
    const { path } = this.files;
    const peer = `https://127.0.0.1:${spec.peerPort}`;
    return ServerProcess.start({
      binary: this.store,
      dir: spec.dir,
      clientPort: spec.clientPort,
      peerPort: spec.peerPort,
      flags: [
        `--name=${spec.name}`,
        `--advertise-client-urls=${spec.clientUrl}`,
        `--cert-file=${path("etcd-server.crt")}`,
        "--client-cert-auth=true",
        "--feature-gates=InitialCorruptCheck=true",
        `--initial-advertise-peer-urls=${peer}`,
        `--initial-cluster=${initialCluster}`,
        `--key-file=${path("etcd-server.key")}`,
        `--listen-client-urls=${spec.clientUrl}`,
        `--listen-metrics-urls=http://127.0.0.1:${spec.metricsPort}`,
        `--listen-peer-urls=${peer}`,
        `--peer-cert-file=${path("etcd-peer.crt")}`,
        "--peer-client-cert-auth=true",
        `--peer-key-file=${path("etcd-peer.key")}`,
        `--peer-trusted-ca-file=${path("etcd-ca.crt")}`,
        "--snapshot-count=10000",
        `--trusted-ca-file=${path("etcd-ca.crt")}`,
        "--watch-progress-notify-interval=5s",
        ...this.#logFlags(spec),
        ...spec.witnessFlags,
        ...extraFlags,
      ],
    });
  }

  /** Starts an API server on a store and waits until it is ready. */
  async startApi(
    members: readonly Pick<Member, "clientUrl">[],
    extraFlags: readonly string[] = [],
  ): Promise<ApiServer> {
    const port = await freePort();
    const { path } = this.files;
    const log = join(this.createDir("api"), "log");
    const flags = [
      `--secure-port=${port}`,
      "--bind-address=127.0.0.1",
      // The API rejects loopback addresses in the endpoints of its own service.
      "--advertise-address=192.0.2.1",
      `--tls-cert-file=${path("apiserver.crt")}`,
      `--tls-private-key-file=${path("apiserver.key")}`,
      `--client-ca-file=${path("ca.crt")}`,
      `--etcd-servers=${members.map(({ clientUrl }) => clientUrl).join()}`,
      `--etcd-cafile=${path("etcd-ca.crt")}`,
      `--etcd-certfile=${path("etcd-client.crt")}`,
      `--etcd-keyfile=${path("etcd-client.key")}`,
      "--service-account-issuer=https://kubernetes.default.svc",
      `--service-account-key-file=${path("sa.pub")}`,
      `--service-account-signing-key-file=${path("sa.key")}`,
      "--service-cluster-ip-range=10.96.0.0/16",
      "--authorization-mode=Node,RBAC",
      "--enable-admission-plugins=NodeRestriction",
      "--allow-privileged=true",
      "--v=2",
      ...extraFlags,
    ];
    const process = new Daemon(this.binaries.apiserver, flags, log);
    const client = new KubeClient(this.files, port);
    await untilReady(process, client);
    const url = `https://127.0.0.1:${port}`;
    const kubeconfig = writeKubeconfig(this.files, "admin", url);
    const stop = async (): Promise<void> => {
      client.close();
      await process.stop();
    };
    return { port, url, process, client, kubeconfig, stop };
  }

  /** Runs etcdctl against one member, with the API server's client certificate. */
  ctl(member: Member, ...args: string[]): Promise<ExecResult> {
    const { path } = this.files;
    const tls = [`--cacert=${path("etcd-ca.crt")}`, `--cert=${path("etcd-client.crt")}`];
    const endpoint = `--endpoints=${member.clientUrl}`;
    const all = [endpoint, ...tls, `--key=${path("etcd-client.key")}`, "--command-timeout=10s", ...args];
    return mustExec(this.#etcdctl, all, { env: cleanEnvironment() });
  }

  kubectl(api: ApiServer, ...args: string[]): Promise<ExecResult> {
    const env = { ...cleanEnvironment(), HOME: this.dir, KUBECONFIG: api.kubeconfig };
    return exec(this.binaries.kubectl, args, { env });
  }
}

function serving(member: Member): Promise<void> {
  return member.server.logged(/ready to serve client requests/, 60_000);
}

async function untilReady(process: Daemon, client: KubeClient): Promise<void> {
  let last = "";
  const ready = async (): Promise<boolean> => {
    if (process.exit !== undefined)
      throw new Error(`the API server exited (${process.exit})\n${process.logTail()}`);
    try {
      const response = await client.send("GET", "/readyz?verbose", undefined, undefined, 5_000);
      last = response.text;
      return response.status === 200;
    } catch (error) {
      last = String(error);
      return false;
    }
  };
  const wait = { timeoutMs: 180_000, intervalMs: 200 };
  await eventually("the API server is ready", ready, wait).catch((error) => {
    throw new Error(`${error}\n${last}\n${process.logTail()}`);
  });
}

export async function stopStore(members: readonly Member[]): Promise<void> {
  await Promise.all(members.map(({ server }) => server.stop().catch(() => server.kill())));
}
