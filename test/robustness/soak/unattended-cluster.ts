/**
 * Three hosts on one network, set up according to docs/operations/clustering.md, docs/operations/tls.md and
 * docs/operations/backup.md and then left unattended.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Client } from "../../../src/client/client.ts";
import { status } from "../../../src/client/methods/maintenance.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { createCommandsDir, Host } from "../../framework/hosts/host.ts";
import { Certificates } from "./certificates.ts";
import { onHost, type Settings, SupervisedMember } from "./supervised-member.ts";

export const password = "correct horse";
const size = 3;
const statusMs = 2_000;
/** The number of addresses that the hosts take in turn, from 10.0.0.1. */
const addressCount = 60;

const addressOf = (index: number): string => `10.0.0.${1 + (index % addressCount)}`;

export class UnattendedCluster {
  readonly members: SupervisedMember[] = [];
  readonly certificates: Certificates;
  /** The cluster's backup target. */
  readonly backups: string;
  #tls: Awaited<ReturnType<Certificates["issueClient"]>> | undefined;
  #moves = 0;

  private constructor(share: string, certificates: Certificates) {
    this.backups = join(share, "backups");
    this.certificates = certificates;
  }

  static async create(binary: string, dir: string, diskBytes: number): Promise<UnattendedCluster> {
    const share = join(dir, "share");
    mkdirSync(share);
    writeFileSync(join(share, "password"), password, { mode: 0o600 });

    const addresses = Array.from({ length: addressCount }, (_, at) => addressOf(at));
    const certificates = await Certificates.create(addresses);
    const world = new UnattendedCluster(share, certificates);

    const commandsDir = createCommandsDir(dir, { etclite: binary });
    const options = { parentDir: dir, commandsDir, mounts: { "/mnt": share }, diskBytes };
    for (let number = 1; number <= size; number++)
      world.members.push(new SupervisedMember(await Host.create(number, options)));

    for (const member of world.members) await certificates.issue(member.dir);
    world.#tls = await certificates.issueClient();
    world.#configure();
    return world;
  }

  /** Writes each member's configuration, which is the same for every start. */
  #configure(): void {
    for (const member of this.members) {
      const { name, clientUrl, peerUrl } = member;
      const settings: Settings = {
        name,
        "data-dir": onHost.dataDir,
        "listen-client-urls": clientUrl,
        "advertise-client-urls": clientUrl,
        "listen-peer-urls": peerUrl,
        "initial-advertise-peer-urls": peerUrl,
        "initial-cluster": this.members.map((one) => `${one.name}=${one.peerUrl}`).join(),
        "initial-cluster-state": "auto",
        "enable-authorization": true,
        "root-password-file": "/mnt/password",
        "backup-to": "/mnt/backups",
        "backup-delay": "1s",
        // Kubernetes cannot compact, because that requires the root role.
        "auto-compaction-retention": "5m",
        ...Certificates.settingsOf(onHost.files),
      };
      member.configure(settings);
    }
  }

  async bootAll(): Promise<void> {
    await Promise.all(this.members.map((member) => member.boot()));
  }

  /** Simulates a power failure after which the router assigns new addresses. */
  async moveAll(): Promise<void> {
    await Promise.all(this.members.map(({ host }) => host.switchOff()));
    this.#moves++;
    for (const [at, { host }] of this.members.entries()) host.address = addressOf(this.#moves * size + at);
    this.#configure();
    await this.bootAll();
  }

  /** Connects like an application: with all endpoints and as a user. */
  connect(members: readonly SupervisedMember[] = this.members): Promise<Client> {
    return Client.connect({
      endpoints: members.map(({ clientUrl }) => clientUrl),
      tls: this.#tls,
      user: { name: "root", password },
      connectTimeoutMs: 5_000,
    });
  }

  async leader(): Promise<SupervisedMember> {
    let found: SupervisedMember | undefined;
    const hasLeader = async () => {
      for (const member of this.members) {
        const response = await this.#status(member);
        if (
          response !== undefined &&
          response.leader !== 0n &&
          response.leader === response.header?.member_id
        )
          found = member;
      }
      return found !== undefined;
    };
    await eventually("there is a leader", hasLeader, { timeoutMs: 120_000, intervalMs: 200 });
    return found!;
  }

  /** Resolves to undefined if the member does not respond. */
  async #status(member: SupervisedMember) {
    const client = await this.connect([member]).catch(() => undefined);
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
    for (const member of this.members) {
      const isHealthy = async () => {
        const response = await this.#status(member);
        return (
          response !== undefined &&
          !response.isLearner &&
          response.leader !== 0n &&
          response.errors.length === 0
        );
      };
      await eventually(`${member.name} is healthy`, isHealthy, { timeoutMs, intervalMs: 200 });
    }
  }

  async remove(): Promise<void> {
    for (const { host } of this.members) await host.switchOff();
    for (const { disk } of this.members) await disk.unmount().catch(() => {});
  }
}
