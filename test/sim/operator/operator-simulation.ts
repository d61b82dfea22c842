/**
 * Runs a random sequence of an operator's commands on three hosts with a cluster secret, while one host is
 * off or cut off. No retired credential may work, no honest member may be removed, and neither the term nor
 * the revision may fall. See ../DESIGN.md.
 */
import { revisionBump } from "../../../src/backup/restore/restore-backup.ts";
import { createText } from "../../../src/backup/target.ts";
import { fromBinary } from "../../../src/codec/messages.ts";
import { jumpRevisions, type MemberId } from "../../../src/lib/ids.ts";
import { sealRecord } from "../../../src/server/trust/trust-record.ts";
import { asRevoked } from "../../../src/state/auth/trust-state.ts";
import { evictionIdOf, type SecretFile } from "../../../src/transport/tls/cluster-secret.ts";
import {
  currentIdOf,
  finishRotation,
  startEviction,
  startRotation,
} from "../../../src/transport/tls/secret-rotation.ts";
import { bytesOf } from "../clients/workload.ts";
import { healthyNetwork } from "../world/network.ts";
import { type SimCluster, urlOf } from "../world/sim-cluster.ts";
import { type Credential, type Host, tokenSignedWith } from "./host.ts";
import { Ledger } from "./ledger.ts";
import { type Restore, restoreInto } from "./restore.ts";
import { type Request, requestOf, SimHosts, type SimHostsOptions } from "./sim-hosts.ts";

const commands = ["revoke", "rotate", "evict", "replace", "back up", "restore", "rebuild", "force"] as const;
export type Command = (typeof commands)[number];

export interface OperatorOptions extends SimHostsOptions {
  /** Default: ten at random. */
  readonly commands?: readonly Command[];
}

/** Long enough for a member to record and upload a change, and for a leader to complete an eviction. */
const settleMs = 3_000;

const admin = "/etclitepb.Admin";
const putOf = (key: string) => requestOf("/etcdserverpb.KV/Put", "PutRequest", { key: bytesOf(key) });
const memberAddOf = (name: string, isLearner: boolean) =>
  requestOf("/etcdserverpb.Cluster/MemberAdd", "MemberAddRequest", { peerURLs: [urlOf(name)], isLearner });

const certificateOf = (serial: string, secretId: string) =>
  ({ serial, user: "root", secretId, expiresMs: 1, status: "valid" }) as const;
const certificateAddOf = (serial: string, secretId: string) =>
  requestOf(`${admin}/AddCertificate`, "AddCertificateRequest", {
    certificate: { ...certificateOf(serial, secretId), expiresMs: 1n },
  });

export class OperatorSimulation {
  /** The commands that have run, with their circumstances. */
  readonly history: string[] = [];
  readonly #options: OperatorOptions;
  readonly #site: SimHosts;
  readonly #ledger = new Ledger();
  readonly #snapshots: { readonly bytes: Uint8Array; readonly revision: bigint }[] = [];
  /** The latest token that a command has printed. That of a rotation still has the previous secret. */
  #token: SecretFile;
  /** The host that is off or cut off. */
  #absent: Host | undefined;
  #serials = 0;

  constructor(options: OperatorOptions) {
    this.#options = options;
    this.#site = new SimHosts(options);
    this.#token = this.#site.hosts[0]!.file;
    this.#site.onStep = () => this.#checkStep();
  }

  get cluster(): SimCluster {
    return this.#site.cluster;
  }

  /** @throws Error with the commands so far, and the command line that replays them. */
  async run(): Promise<void> {
    const { seed } = this.#options;
    try {
      await this.#runCommands();
    } catch (cause) {
      const replay = `npm run suite -- sim --operator --seed ${seed} --seeds 1 -v`;
      throw new Error(`${(cause as Error).message}\nafter: ${this.history.join("; ")}\nreplay: ${replay}`, {
        cause,
      });
    }
  }

  async #runCommands(): Promise<void> {
    const site = this.#site;
    const { random } = site;
    await this.#reunite();
    await this.#issue();
    await this.#issue();
    await this.#backUp();

    for (const command of this.#options.commands ?? Array.from({ length: 10 }, () => random.pick(commands))) {
      if (this.#absent === undefined && random.chance(0.7)) await this.#disturb();
      this.#note(command);
      await this.#perform(command);

      await site.run(settleMs);
      await this.#write();
      if (random.chance(0.5)) await this.#reunite();
    }
    await this.#reunite();
  }

  #perform(command: Command): Promise<void> {
    switch (command) {
      case "revoke":
        return this.#revoke();
      case "rotate":
        return this.#rotate();
      case "evict":
        return this.#evict();
      case "replace":
        return this.#replace();
      case "back up":
        return this.#backUp();
      case "restore":
        return this.#restore();
      case "rebuild":
        return this.#rebuild();
      case "force":
        return this.#force();
    }
  }

  #note(text: string): void {
    this.history.push(text);
    this.#options.log?.(`${this.#site.cluster.events.nowMs.toFixed(1)} operator: ${text}`);
  }

  // Faults and checks.

  /** Makes one host miss an election, and whatever follows. */
  async #disturb(): Promise<void> {
    const site = this.#site;
    const host = site.random.pick(site.hosts);
    const isOff = site.random.chance(0.5);
    this.#note(`${host.name} is ${isOff ? "off" : "cut off"}`);

    this.#absent = host;
    if (isOff) site.turnOff(host);
    else site.cutOff(host);

    // A supervisor starts the others again.
    for (let elections = site.random.below(4); elections > 0; elections--) {
      for (const { member } of this.#present) member.crash("kill");
      await this.#write();
    }
    await site.run(settleMs);
  }

  get #present(): Host[] {
    return this.#site.hosts.filter((host) => host !== this.#absent);
  }

  #holders(hosts: readonly Host[]) {
    return this.#site.backup === undefined ? hosts : [...hosts, "backup" as const];
  }

  #endAbsence(): void {
    this.#absent = undefined;
    this.#site.cluster.network.heal();
    for (const host of this.#site.hosts) host.isOn = true;
  }

  /** Ends all faults, and checks every credential on every host. */
  async #reunite(): Promise<void> {
    const site = this.#site;
    this.#note("all are back");
    this.#endAbsence();
    await site.until("all hosts have a leader", () => site.connected.length === site.hosts.length);
    await this.#write();
    await site.run(settleMs);

    for (const host of site.hosts) this.#ledger.checkAll(host);
    this.#ledger.share(this.#holders(site.hosts));
  }

  #checkStep(): void {
    const { hosts, cluster } = this.#site;
    for (const host of hosts) {
      const { member } = host;
      if (host.trust !== undefined) this.#ledger.checkHolder(host);

      const isRemoved = member.id !== undefined && cluster.leader?.server?.cluster.isRemoved(member.id);
      if (isRemoved || member.isGone) throw new Error(`the honest member ${host.name} was removed`);
    }
  }

  async #write(): Promise<void> {
    const response = await this.#site.ctl(putOf("key"));
    this.#ledger.checkHeader(fromBinary("PutResponse", response).header!);
  }

  /**
   * The holder of a retired credential tries the host that has missed the retirement, whose link then
   * returns.
   */
  async #attack(credential: Credential): Promise<void> {
    const site = this.#site;
    const host = this.#absent;
    if (host?.trust === undefined || !site.random.chance(0.7)) return;
    this.#note(`attack on ${host.name}`);

    const name = `planted-${this.history.length}`;
    const requests: Request[] = [
      putOf(name),
      requestOf("/etcdserverpb.Auth/RoleAdd", "AuthRoleAddRequest", { name }),
      requestOf("/etcdserverpb.Lease/LeaseGrant", "LeaseGrantRequest", { TTL: 600n }),
      certificateAddOf(this.#newSerial(), currentIdOf(this.#token)),
    ];
    if (credential.kind === "certificate")
      requests.push(certificateAddOf(credential.serial, credential.secretId));

    const calls = requests.map((request) => site.send(host, credential, request));
    await site.run(200);
    this.#endAbsence();

    for (const [at, result] of (await site.wait(Promise.all(calls))).entries()) {
      if (result.kind === "response")
        throw new Error(`a retired credential has changed the cluster with ${requests[at]![0]}`);
    }
  }

  /**
   * A thief with a retired secret and the backup's credentials stores a record that would end the current
   * secret and its certificates.
   */
  async #forgeRecord(stolen: SecretFile): Promise<void> {
    const valid = this.#ledger.credentials({ isRetired: false }).filter((one) => one.kind === "certificate");
    const text = sealRecord(stolen, {
      retired: [{ id: currentIdOf(this.#token), successor: currentIdOf(stolen) }],
      certificates: valid.map(({ serial, secretId }) => asRevoked(certificateOf(serial, secretId))),
    });
    await createText(this.#site.target, `trust-${currentIdOf(stolen)}-forged`, text);
  }

  // The commands.

  #newSerial(): string {
    return (++this.#serials).toString(16);
  }

  async #issue(): Promise<Credential & { kind: "certificate" }> {
    const credential = {
      kind: "certificate",
      serial: this.#newSerial(),
      secretId: currentIdOf(this.#token),
    } as const;
    await this.#site.ctl(certificateAddOf(credential.serial, credential.secretId));
    await this.#site.run(1_000);
    this.#ledger.set(credential, false, this.#holders(this.#present));
    return credential;
  }

  async #revoke(): Promise<void> {
    const site = this.#site;
    // Only a certificate that the cluster lists can be revoked, and the absent host may be the only one to
    // know of another.
    const [host] = this.#present;
    const valid = this.#ledger.credentials({ isRetired: false }).filter((one) => one.kind === "certificate");
    const listed = valid.filter((one) => host!.admits(one));
    const credential = listed.length > 0 ? site.random.pick(listed) : await this.#issue();

    const request = requestOf(`${admin}/RevokeCertificate`, "RevokeCertificateRequest", {
      serial: credential.serial,
    });
    await site.ctl(request, /already revoked/);
    await site.run(1_000);
    this.#ledger.set(credential, true, this.#holders(this.#present));

    await this.#issue();
    await this.#attack(credential);
  }

  /**
   * Marks everything from the current secret of `file` as retired, and returns an auth token of that secret.
   */
  #retireAllOf(file: SecretFile, hosts: readonly Host[]): Credential {
    const token = tokenSignedWith(file.secrets[0]!);
    const signed = this.#ledger
      .credentials({ isRetired: false })
      .filter(({ secretId }) => secretId === token.secretId);
    for (const credential of [token, ...signed]) this.#ledger.set(credential, true, this.#holders(hosts));
    return token;
  }

  /** Only the host that finishes the rotation drops the previous secret from its file. */
  async #rotate(): Promise<void> {
    const site = this.#site;
    const old = this.#token;
    this.#token = await startRotation(old);
    for (const host of site.hosts) host.setFile(this.#token);

    await site.ctl(requestOf(`${admin}/RetireSecrets`, "RetireSecretsRequest", { ids: [currentIdOf(old)] }));
    site.random.pick(this.#present).setFile(await finishRotation(this.#token));
    await site.run(1_000);
    const token = this.#retireAllOf(old, this.#present);

    await this.#issue();
    await this.#attack(token);
    await this.#forgeRecord(old);
  }

  /** The stolen host keeps running, and has added a member. A new host takes its name. */
  async #evict(): Promise<void> {
    const site = this.#site;
    await this.#reunite();
    await site.ctl(memberAddOf("intruder", true), /already exists/);

    const stolen = site.random.pick(site.hosts);
    const old = this.#token;
    site.hosts = site.hosts.filter((host) => host !== stolen);
    this.#token = startEviction(
      old,
      [stolen.name],
      site.hosts.map(({ name }) => name),
    );
    for (const host of site.hosts) host.setFile(this.#token);
    this.#retireAllOf(old, site.hosts);

    const evictionId = evictionIdOf(this.#token.secrets[0]!);
    await site.until("the eviction is complete", () =>
      site.hosts.every(({ trust }) => trust?.isRetired(evictionId)),
    );
    const memberCount = site.hosts[0]!.member.server!.cluster.members().length;
    if (memberCount !== site.hosts.length) throw new Error(`the eviction has left ${memberCount} members`);

    site.turnOff(stolen);
    await this.#add(this.#hostFromToken(stolen));
    await this.#issue();
    await this.#forgeRecord(old);
  }

  /** Takes the name and the address of `lost`. */
  #hostFromToken(lost: Host): Host {
    const site = this.#site;
    site.turnOff(lost);
    return site.newHost(lost.member, this.#token);
  }

  async #add(host: Host): Promise<void> {
    const site = this.#site;
    await site.ctl(memberAddOf(host.name, false), /already exists/);
    site.hosts.push(host);
    site.wipe(host);
    host.isOn = true;
    await site.until(`${host.name} has joined`, () => site.connected.includes(host));
    await this.#write();
  }

  /** Replaces the absent host, or any other, with a new one. */
  async #replace(): Promise<void> {
    const site = this.#site;
    const lost = this.#absent ?? site.random.pick(site.hosts);
    site.hosts = site.hosts.filter((host) => host !== lost);
    const replacement = this.#hostFromToken(lost);
    this.#endAbsence();
    this.#ledger.keepOnly(this.#holders(site.hosts));

    await this.#write();
    const members = site.connected[0]!.member.server!.cluster.members();
    const ID: MemberId = members.find(({ peerUrls }) => peerUrls.includes(urlOf(lost.name)))!.id;
    await site.ctl(
      requestOf("/etcdserverpb.Cluster/MemberRemove", "MemberRemoveRequest", { ID }),
      /not found/,
    );
    await this.#add(replacement);
  }

  async #backUp(): Promise<void> {
    await this.#write();
    await this.#site.run(500);
    const bytes = await this.#site.saveSnapshot(this.#present[0]!);
    if (bytes !== undefined) this.#snapshots.push({ bytes, revision: this.#ledger.revision });
  }

  /**
   * Restores any earlier snapshot on all hosts. The absent one stays away, unless `--force-new-cluster` is in
   * use.
   */
  async #restore(): Promise<void> {
    const site = this.#site;
    const restore = this.#pickRestore();
    this.#note(`${restore.source} with a bump of ${restore.bumpRevision}`);
    for (const host of site.hosts) site.wipe(host);

    // A restore can repeat the members' IDs, so their last messages must not reach their successors.
    await site.run(healthyNetwork.maxMs);
    for (const { member } of site.hosts) await restoreInto(member, restore);

    const [first] = this.#present;
    const flag = site.random.pick(["none", "none", "forgotten", "meant"]);
    first!.member.forcesNewCluster = flag !== "none";
    if (flag === "meant") return this.#growFrom(first!, { mustRefuse: false });

    for (const host of this.#present) host.isOn = true;
    await this.#write();
  }

  #pickRestore(): Restore {
    const { random, backup } = this.#site;
    const { bytes: snapshot, revision } = random.pick(this.#snapshots);
    const keepsTerm = this.#options.bug === "a restore keeps the term";

    // Every bump leads above the revisions that clients have seen, as the documentation demands.
    const lostRevisions = Math.max(0, Number(this.#ledger.revision - revision));
    if (backup !== undefined && random.chance(0.3)) {
      const token = `restore ${this.history.length}`;
      return { snapshot, source: "backup", bumpRevision: lostRevisions + revisionBump, token, keepsTerm };
    }

    const isPlain = random.chance(0.2);
    if (isPlain) this.#ledger.forgetHeaders();

    // The first token gives the first cluster ID again.
    const bumpRevision = isPlain ? 0 : lostRevisions + jumpRevisions;
    return { snapshot, source: "snapshot file", bumpRevision, token: "sim", keepsTerm };
  }

  /** All hosts are lost. New ones get the latest token and a snapshot. */
  async #rebuild(): Promise<void> {
    const site = this.#site;
    const absentName = this.#absent?.name;
    site.hosts = site.hosts.map((lost) => this.#hostFromToken(lost));
    this.#absent = site.hosts.find(({ name }) => name === absentName);

    const unknown = this.#ledger.keepOnly(this.#holders([]));
    await this.#restore();
    await site.run(settleMs);

    // `ctl status` names these certificates.
    for (const host of this.#present) {
      const restored = host.trust!.certificates().filter(({ status }) => status === "restored");
      const isNamed = (one: Credential) =>
        one.kind === "token" || restored.some(({ serial }) => serial === one.serial);
      const hidden = unknown.filter((one) => host.admits(one) && !isNamed(one));
      if (hidden.length > 0)
        throw new Error(`${host.name} accepts a retired certificate, and does not report it`);
    }
  }

  /** Forces any host, also one that lags, and leaves the flag in its configuration. */
  async #force(): Promise<void> {
    const site = this.#site;
    const survivor = this.#absent?.member.id === undefined ? site.random.pick(this.#present) : this.#absent;
    const { member } = survivor;
    this.#note(`on ${survivor.name}`);
    for (const host of site.hosts) site.turnOff(host);

    // A start without the flag has removed the marker.
    const isSecondTime = member.forcesNewCluster && member.hasForceMarker;
    member.hasForceMarker = isSecondTime;
    member.forcesNewCluster = true;
    await this.#growFrom(survivor, { mustRefuse: isSecondTime });
  }

  /**
   * Starts only `survivor`, which has `--force-new-cluster`, and then adds the other hosts without their
   * data.
   */
  async #growFrom(survivor: Host, { mustRefuse }: { readonly mustRefuse: boolean }): Promise<void> {
    const site = this.#site;
    const { member } = survivor;
    const others = site.hosts.filter((host) => host !== survivor);
    site.hosts = [survivor];
    this.#endAbsence();

    const refusalsBefore = member.forceRefusals;
    const hasRefused = () => member.forceRefusals > refusalsBefore;
    await site.until(
      "the forced member serves or exits",
      () => hasRefused() || site.connected.length > 0,
      20_000,
    );
    if (hasRefused() !== mustRefuse)
      throw new Error(`--force-new-cluster has ${hasRefused() ? "not " : ""}acted`);
    if (hasRefused()) member.hasForceMarker = false;

    await this.#write();
    for (const host of others) await this.#add(host);
  }
}
