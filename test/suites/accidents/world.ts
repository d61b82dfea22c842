/**
 * Three hosts on one network, set up according to docs/clusters.md, docs/tls.md and docs/backup.md and then
 * left unattended.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Client } from "../../../src/client/client.ts";
import { status } from "../../../src/client/methods/maintenance.ts";
import { eventually } from "../../support/report.ts";
import { Certificates } from "./certificates.ts";
import { ip, Machine, type Settings } from "./machine.ts";

export const password = "correct horse";
const size = 3;
const statusMs = 2_000;
/** A subnet of 10.0.0.0/8 that the test host is not expected to be in. */
const network = "10.213.7";

export class World {
  readonly machines: Machine[] = [];
  readonly certificates: Certificates;
  /** The cluster's backup target. */
  readonly backups: string;
  readonly passwordFile: string;
  readonly #bridge: string;
  #tls: Awaited<ReturnType<Certificates["ofClient"]>> | undefined;
  #moves = 0;

  private constructor(dir: string, bridge: string, certificates: Certificates) {
    this.backups = join(dir, "backups");
    this.passwordFile = join(dir, "password");
    this.#bridge = bridge;
    this.certificates = certificates;
  }

  static async make(program: string, dir: string, diskBytes: number): Promise<World> {
    const bridge = `acc${process.pid % 10_000}`;
    await ip("link", "add", bridge, "type", "bridge");
    await ip("link", "set", bridge, "up");
    await ip("address", "add", `${network}.1/24`, "dev", bridge);
    const certificates = await Certificates.make(
      Array.from({ length: 60 }, (_, at) => `${network}.${at + 10}`),
    );
    const world = new World(dir, bridge, certificates);
    writeFileSync(world.passwordFile, password, { mode: 0o600 });
    for (let number = 1; number <= size; number++) {
      const name = `n${number}`;
      const options = { name, program, folder: join(dir, name), bridge, diskBytes };
      world.machines.push(await Machine.make({ ...options, address: world.#addressOf(number) }));
    }
    for (const { folder: place } of world.machines) await certificates.issue(place);
    world.#tls = await certificates.ofClient();
    world.#configure();
    return world;
  }

  #addressOf(number: number): string {
    return `${network}.${10 + ((this.#moves * size + number) % 60)}`;
  }

  /** Writes each member's configuration, which is the same for every start. */
  #configure(): void {
    for (const machine of this.machines) {
      const { name, clientUrl, peerUrl, dataFolder: dataDir, folder: dir } = machine;
      const settings: Settings = {
        name,
        "data-dir": dataDir,
        "listen-client-urls": clientUrl,
        "advertise-client-urls": clientUrl,
        "listen-peer-urls": peerUrl,
        "initial-advertise-peer-urls": peerUrl,
        "initial-cluster": this.machines.map((one) => `${one.name}=${one.peerUrl}`).join(),
        "initial-cluster-state": "auto",
        "enable-authorization": true,
        "root-password-file": this.passwordFile,
        "backup-to": this.backups,
        "backup-delay": "1s",
        // Kubernetes cannot compact, because that requires the root role.
        "auto-compaction-retention": "5m",
        ...Certificates.settingsOf(dir),
      };
      machine.configure(settings);
    }
  }

  /** Simulates a power failure after which the router assigns new addresses. */
  async moveAll(): Promise<void> {
    await Promise.all(this.machines.map((machine) => machine.switchOff()));
    this.#moves++;
    for (const [at, machine] of this.machines.entries()) await machine.move(this.#addressOf(at + 1));
    this.#configure();
    for (const machine of this.machines) machine.switchOn();
  }

  /** Connects like an application: with all endpoints and as a user. */
  connect(machines: readonly Machine[] = this.machines): Promise<Client> {
    return Client.connect({
      endpoints: machines.map(({ clientUrl }) => clientUrl),
      tls: this.#tls,
      user: { name: "root", password },
      connectTimeoutMs: 5_000,
    });
  }

  async leader(): Promise<Machine> {
    let found: Machine | undefined;
    const stands = async () => {
      for (const machine of this.machines) {
        const answer = await this.#status(machine);
        if (answer !== undefined && answer.leader !== 0n && answer.leader === answer.header?.member_id)
          found = machine;
      }
      return found !== undefined;
    };
    await eventually("there is a leader", stands, { timeoutMs: 120_000, intervalMs: 200 });
    return found!;
  }

  /** Resolves to undefined if the member does not respond. */
  async #status(machine: Machine) {
    const client = await this.connect([machine]).catch(() => undefined);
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
  async whole(timeoutMs: number): Promise<void> {
    for (const machine of this.machines) {
      const isWell = async () => {
        const answer = await this.#status(machine);
        return (
          answer !== undefined && !answer.isLearner && answer.leader !== 0n && answer.errors.length === 0
        );
      };
      await eventually(`${machine.name} is healthy`, isWell, { timeoutMs, intervalMs: 200 });
    }
  }

  async remove(): Promise<void> {
    await Promise.all(this.machines.map((machine) => machine.remove()));
    await ip("link", "delete", this.#bridge);
  }
}
