/** The hosts and the steps of one scenario. */
import { cpSync, linkSync } from "node:fs";
import { join } from "node:path";
import type { Image } from "../../../framework/containers/images.ts";
import { Host } from "../../../framework/hosts/host.ts";
import type { Report } from "../../../framework/report.ts";

/** Everything that is prepared outside the private host. */
export interface Setup {
  readonly dir: string;
  readonly commandsDir: string;
  /** Has the binaries of Kubernetes, and becomes /usr/local/sbin. */
  readonly kubernetesDir: string;
  readonly only: readonly string[];
  /** The path of an unmodified k0s whose archive has etcd. */
  readonly k0s: string;
  /** For the worker's Pod. Undefined unless a selected scenario has a worker. */
  readonly image: Image | undefined;
}

const stepTimeoutMs = 900_000;
/** These need images, programs or the internet, which the suite lacks. */
const disabledComponents =
  "coredns,konnectivity-server,kube-proxy,metrics-server,network-provider,update-prober";

export class Site {
  readonly setup: Setup;
  readonly #name: string;
  readonly #report: Report;
  readonly #hosts: Host[] = [];
  #hasFailed = false;

  constructor(name: string, setup: Setup, report: Report) {
    this.#name = name;
    this.setup = setup;
    this.#report = report;
  }

  /** Starts a host at 10.0.0.`number`, with the unmodified `k0s` in its working directory. */
  async host(number: number): Promise<Host> {
    const host = await Host.create(number, {
      parentDir: join(this.setup.dir, this.#name),
      commandsDir: this.setup.commandsDir,
      mounts: { "/usr/local/sbin": this.setup.kubernetesDir },
      scriptSecondsMax: 300,
    });
    this.#hosts.push(host);

    await host.must(`rm -rf /etc/k0s /etc/systemd/system/k0s*
      echo --disable-components=${disabledComponents} > /etc/default/k0scontroller.args`);
    linkSync(this.setup.k0s, host.homePath("k0s"));
    return host;
  }

  /** Runs a check, unless an earlier one of this scenario has failed. */
  async step(what: string, body: () => Promise<unknown>): Promise<void> {
    const name = `${this.#name}: ${what}`;
    if (this.#hasFailed) return this.#report.skipped(name, "an earlier step has failed");

    const failureCount = this.#report.failures.length;
    await this.#report.check(name, body, stepTimeoutMs);
    this.#hasFailed = this.#report.failures.length > failureCount;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const host of this.#hosts) await host.switchOff();
  }
}

/** Copies a file or directory between the working directories of two hosts. */
export function copy(from: Host, to: Host, name: string): void {
  cpSync(from.homePath(name), to.homePath(name), { recursive: true });
}
