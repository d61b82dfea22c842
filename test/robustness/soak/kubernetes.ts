/**
 * A Kubernetes control plane whose API server stores its objects in the cluster and authenticates with its
 * own client certificate.
 */
import { join } from "node:path";
import { roleAdd, roleGrantPermission, userAdd, userGrantRole } from "../../../src/client/methods/auth.ts";
import { prefixEnd } from "../../../src/lib/bytes.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { type ApiServer, ControlPlanes, kubeBinaries } from "../../compat/kubernetes/control-planes.ts";
import { startControllers, startScheduler } from "../../compat/kubernetes/controllers.ts";
import type { Daemon } from "../../framework/daemon.ts";
import { caFile } from "./certificates.ts";
import type { UnattendedCluster } from "./unattended-cluster.ts";
import { bytes } from "./writers.ts";

const user = "kube-apiserver";
const configMaps = "/api/v1/namespaces/default/configmaps";
const retryTimeoutMs = 120_000;

export class Kubernetes {
  readonly #cluster: UnattendedCluster;
  readonly #kube: ControlPlanes;
  readonly #dir: string;
  #api: ApiServer | undefined;
  /**
   * The controller manager and the scheduler. They exit after ten seconds without a lease renewal and are
   * then restarted.
   */
  #components: { readonly start: () => Promise<Daemon>; daemon: Daemon }[] = [];
  #objectCount = 0;

  private constructor(cluster: UnattendedCluster, kube: ControlPlanes, dir: string) {
    this.#cluster = cluster;
    this.#kube = kube;
    this.#dir = dir;
  }

  /** Requires a serving cluster. Builds Kubernetes if necessary, which is slow the first time. */
  static async start(cluster: UnattendedCluster, binary: string, dir: string): Promise<Kubernetes> {
    const kube = await ControlPlanes.create(dir, binary, await kubeBinaries());
    const kubernetes = new Kubernetes(cluster, kube, dir);
    await cluster.certificates.issue(dir, 365, user);
    await kubernetes.#addUser();
    await kubernetes.#startAll();
    return kubernetes;
  }

  async #addUser(): Promise<void> {
    const client = await this.#cluster.connect();
    try {
      const key = bytes("/registry/");
      const perm = { permType: 2, key, range_end: prefixEnd(key) };
      await client.unary(roleAdd, { name: user });
      await client.unary(roleGrantPermission, { name: user, perm });
      await client.unary(userAdd, { name: user, options: { no_password: true } });
      await client.unary(userGrantRole, { user, role: user });
    } finally {
      client.close();
    }
  }

  async #startAll(): Promise<void> {
    const file = (name: string) => join(this.#dir, name);
    this.#api = await this.#kube.startApi(this.#cluster.members, [
      `--etcd-cafile=${caFile(this.#dir)}`,
      `--etcd-certfile=${file("cert.pem")}`,
      `--etcd-keyfile=${file("key.pem")}`,
    ]);
    const api = this.#api;
    this.#components = [];
    for (const startComponent of [startControllers, startScheduler]) {
      const start = () => startComponent(this.#kube, api);
      this.#components.push({ start, daemon: await start() });
    }
  }

  /**
   * Restarts the control plane after the members' addresses have changed, because they are API server flags.
   */
  async restart(): Promise<void> {
    await this.stop();
    await this.#startAll();
  }

  /** Creates an object, retrying while the cluster recovers, and reads it back. */
  async createAndRead(): Promise<void> {
    const { client } = this.#api!;
    const name = `made-${++this.#objectCount}`;
    const object = {
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: { name },
      data: { number: String(this.#objectCount) },
    };
    const tryCreate = async () => {
      const { status } = await client
        .send("POST", configMaps, object, undefined, 10_000)
        .catch(() => ({ status: 0 }));
      // 409 means that an earlier attempt succeeded but its response was lost.
      return status === 201 || status === 409;
    };
    await eventually("Kubernetes creates an object", tryCreate, {
      timeoutMs: retryTimeoutMs,
      intervalMs: 500,
    });
    await client.get(`${configMaps}/${name}`);
    for (const other of this.#components)
      if (other.daemon.exit !== undefined) other.daemon = await other.start();
  }

  /** Throws if an object is missing or the API server has exited. */
  async check(): Promise<void> {
    const { items } = await this.#api!.client.list(configMaps);
    const names = new Set(items.map(({ metadata }) => metadata.name));
    for (let number = 1; number <= this.#objectCount; number++) {
      if (!names.has(`made-${number}`)) throw new Error(`Kubernetes has lost the object made-${number}`);
    }
    const { process } = this.#api!;
    if (process.exit !== undefined)
      throw new Error(`the API server exited (${process.exit})\n${process.logTail()}`);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#components.map(({ daemon }) => daemon.stop()));
    await this.#api?.stop();
  }
}
