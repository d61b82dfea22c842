/**
 * Three hosts on one network, set up according to docs/operations/clustering.md, docs/operations/tls.md and
 * docs/operations/backup.md and then left unattended.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Client } from "../../../src/client/client.ts";
import { status } from "../../../src/client/methods/maintenance.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Certificates } from "./certificates.ts";
import { Host, ip, type Settings } from "./host.ts";

export const password = "correct horse";
const size = 3;
const statusMs = 2_000;
/** A subnet of 10.0.0.0/8 that the test host is not expected to be in. */
const network = "10.213.7";

export class UnattendedCluster {
  readonly hosts: Host[] = [];
  readonly certificates: Certificates;
  /** The cluster's backup target. */
  readonly backups: string;
  readonly passwordFile: string;
  readonly #bridge: string;
  #tls: Awaited<ReturnType<Certificates["issueClient"]>> | undefined;
  #moves = 0;

  private constructor(dir: string, bridge: string, certificates: Certificates) {
    this.backups = join(dir, "backups");
    this.passwordFile = join(dir, "password");
    this.#bridge = bridge;
    this.certificates = certificates;
  }

  static async create(binary: string, dir: string, diskBytes: number): Promise<UnattendedCluster> {
    const bridge = `acc${process.pid % 10_000}`;
    await ip("link", "add", bridge, "type", "bridge");
    await ip("link", "set", bridge, "up");
    await ip("address", "add", `${network}.1/24`, "dev", bridge);
    const certificates = await Certificates.create(
      Array.from({ length: 60 }, (_, at) => `${network}.${at + 10}`),
    );
    const world = new UnattendedCluster(dir, bridge, certificates);
    writeFileSync(world.passwordFile, password, { mode: 0o600 });
    for (let number = 1; number <= size; number++) {
      const name = `n${number}`;
      const options = { name, binary, dir: join(dir, name), bridge, diskBytes };
      world.hosts.push(await Host.create({ ...options, address: world.#addressOf(number) }));
    }
    for (const { dir: hostDir } of world.hosts) await certificates.issue(hostDir);
    world.#tls = await certificates.issueClient();
    world.#configure();
    return world;
  }

  #addressOf(number: number): string {
    return `${network}.${10 + ((this.#moves * size + number) % 60)}`;
  }

  /** Writes each member's configuration, which is the same for every start. */
  #configure(): void {
    for (const host of this.hosts) {
      const { name, clientUrl, peerUrl, dataDir, dir } = host;
      const settings: Settings = {
        name,
        "data-dir": dataDir,
        "listen-client-urls": clientUrl,
        "advertise-client-urls": clientUrl,
        "listen-peer-urls": peerUrl,
        "initial-advertise-peer-urls": peerUrl,
        "initial-cluster": this.hosts.map((one) => `${one.name}=${one.peerUrl}`).join(),
        "initial-cluster-state": "auto",
        "enable-authorization": true,
        "root-password-file": this.passwordFile,
        "backup-to": this.backups,
        "backup-delay": "1s",
        // Kubernetes cannot compact, because that requires the root role.
        "auto-compaction-retention": "5m",
        ...Certificates.settingsOf(dir),
      };
      host.configure(settings);
    }
  }

  /** Simulates a power failure after which the router assigns new addresses. */
  async moveAll(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.switchOff()));
    this.#moves++;
    for (const [at, host] of this.hosts.entries()) await host.move(this.#addressOf(at + 1));
    this.#configure();
    for (const host of this.hosts) host.switchOn();
  }

  /** Connects like an application: with all endpoints and as a user. */
  connect(hosts: readonly Host[] = this.hosts): Promise<Client> {
    return Client.connect({
      endpoints: hosts.map(({ clientUrl }) => clientUrl),
      tls: this.#tls,
      user: { name: "root", password },
      connectTimeoutMs: 5_000,
    });
  }

  async leader(): Promise<Host> {
    let found: Host | undefined;
    const hasLeader = async () => {
      for (const host of this.hosts) {
        const response = await this.#status(host);
        if (
          response !== undefined &&
          response.leader !== 0n &&
          response.leader === response.header?.member_id
        )
          found = host;
      }
      return found !== undefined;
    };
    await eventually("there is a leader", hasLeader, { timeoutMs: 120_000, intervalMs: 200 });
    return found!;
  }

  /** Resolves to undefined if the member does not respond. */
  async #status(host: Host) {
    const client = await this.connect([host]).catch(() => undefined);
    if (client === undefined) return undefined;
    try {
      return await client.unary(status, {}, { timeoutMs: statusMs });
    } catch {
      return undefined;
    } finally {
      client.close();
    }
  }

  /** Resolves once every member is a voter, has a leader and reports no errors. */
  async waitUntilHealthy(timeoutMs: number): Promise<void> {
    for (const host of this.hosts) {
      const isHealthy = async () => {
        const response = await this.#status(host);
        return (
          response !== undefined &&
          !response.isLearner &&
          response.leader !== 0n &&
          response.errors.length === 0
        );
      };
      await eventually(`${host.name} is healthy`, isHealthy, { timeoutMs, intervalMs: 200 });
    }
  }

  async remove(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.remove()));
    await ip("link", "delete", this.#bridge);
  }
}
