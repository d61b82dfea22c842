/** Three simulated hosts with a cluster secret, and the calls with which an operator reaches them. */
import { MemoryTarget } from "../../../src/backup/testing/memory-target.ts";
import { backupRecords } from "../../../src/backup/trust-records.ts";
import { fromBinary, type MessageInit, type MessageName, toBinary } from "../../../src/codec/messages.ts";
import { concatBytes } from "../../../src/lib/bytes.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import type { TrustRecords } from "../../../src/server/trust/trust-record.ts";
import {
  generateSecret,
  parseSecretFile,
  type SecretFile,
} from "../../../src/transport/tls/cluster-secret.ts";
import { type CallResult, ClientNetwork } from "../clients/client-network.ts";
import { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { forceRefusalText } from "../world/sim-recovery-host.ts";
import type { OperatorBug } from "./bugs.ts";
import { type Credential, ctlPeer, Host } from "./host.ts";

export interface SimHostsOptions {
  readonly seed: number;
  readonly bug?: OperatorBug | undefined;
  readonly log?: ((line: string) => void) | undefined;
}

/** The path of a method, and its request. */
export type Request = readonly [path: string, bytes: Uint8Array];

export const requestOf = <Name extends MessageName>(
  path: string,
  schema: Name,
  init: MessageInit<Name>,
): Request => [path, toBinary(schema, init)];

const stepMs = 100;

export class SimHosts {
  readonly cluster: SimCluster;
  readonly random: Prng;
  /** The honest hosts. */
  hosts: Host[];
  readonly target = new MemoryTarget();
  /** Undefined without `--backup-to`. */
  readonly backup: TrustRecords | undefined;
  /** Called after every step of simulated time. */
  onStep = (): void => {};
  readonly #options: SimHostsOptions;
  readonly #network: ClientNetwork;
  readonly #hostsByMember = new Map<object, Host>();

  constructor(options: SimHostsOptions) {
    const { seed, log } = options;
    this.#options = options;
    this.random = new Prng(seed, 31);
    this.backup = this.random.chance(0.5) ? backupRecords(this.target) : undefined;
    this.cluster = new SimCluster({
      seed,
      size: 3,
      ...(log && { log }),
      hooks: {
        extendOptions: (member, serverOptions) => this.#hostOf(member).withTrust(serverOptions),
        onServer: (server, member) => this.#hostOf(member).onServer(server),
      },
    });
    this.#network = new ClientNetwork(this.cluster.events, new Prng(seed, 32));
    this.cluster.network.admits = (from, to) => {
      const sender = this.#hostOf(from);
      const receiver = this.#hostOf(to);
      return receiver.admitsPeer(sender) && sender.admitsPeer(receiver);
    };

    const file = parseSecretFile(generateSecret(), "the first secret");
    this.hosts = this.cluster.members.map((member) => this.newHost(member, file));
  }

  /** A host that has only its token. */
  newHost(member: SimMember, file: SecretFile): Host {
    const host = new Host({ file, member, backup: this.backup, bug: this.#options.bug });
    this.#hostsByMember.set(member, host);
    return host;
  }

  /** Gives `host` an empty data directory, for a cluster of the members in `names`. */
  wipe(host: Host, names: readonly string[] = this.hosts.map(({ name }) => name)): void {
    this.turnOff(host);
    const urlsByName = new Map(names.map((name) => [name, [`http://${name}:2380`]]));
    host.member = this.cluster.join(host.name, urlsByName);
    this.#hostsByMember.set(host.member, host);
  }

  turnOff(host: Host): void {
    host.isOn = false;
    host.member.crash("kill");
  }

  cutOff(host: Host): void {
    for (const other of this.hosts.filter((one) => one !== host)) {
      this.cluster.network.cut(host.member, other.member);
      this.cluster.network.cut(other.member, host.member);
    }
  }

  /** The hosts that have a leader and serve. */
  get connected(): Host[] {
    const { network } = this.cluster;
    const isReachable = (host: Host) =>
      this.hosts.length === 1 ||
      this.hosts.some((other) => other !== host && !network.isCut(host.member, other.member));
    return this.hosts.filter(
      (host) => host.member.isServing && host.member.server!.hasLeader && isReachable(host),
    );
  }

  async run(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += stepMs) {
      for (const { isOn, member } of this.hosts) if (isOn) member.start();
      await this.cluster.run(stepMs);

      const fatal = this.cluster.fatal.find(({ error }) => error.message !== forceRefusalText);
      if (fatal !== undefined) throw new Error(`${fatal.member.name} has failed: ${fatal.error.stack}`);
      this.onStep();
    }
  }

  async until(what: string, isTrue: () => boolean, limitMs = 60_000): Promise<void> {
    const endMs = this.cluster.events.nowMs + limitMs;
    while (!isTrue()) {
      if (this.cluster.events.nowMs >= endMs) throw new Error(`not within ${limitMs} ms: ${what}`);
      await this.run(stepMs);
    }
  }

  /** Advances time until `promise` resolves. */
  async wait<T>(promise: Promise<T>): Promise<T> {
    let isDone = false;
    void promise.then(() => {
      isDone = true;
    });
    await this.until("a response", () => isDone);
    return promise;
  }

  /** Sends a request with a client's credential, without advancing time. */
  send(host: Host, credential: Credential, [path, bytes]: Request): Promise<CallResult> {
    const peer = host.connect(credential);
    if (peer === undefined) return Promise.resolve({ kind: "refused" });

    const metadata = new Map(credential.kind === "token" ? [["token", credential.token]] : []);
    return this.#network.call(host.member, path, bytes, metadata, peer);
  }

  /**
   * Repeats a request of `etclite ctl` on the connected hosts until it succeeds, or fails with an error that
   * `isDone` matches.
   */
  async ctl([path, bytes]: Request, isDone?: RegExp): Promise<Uint8Array> {
    let result: CallResult | undefined;
    for (let attempt = 0; attempt < 60; attempt++) {
      await this.until(`a leader for ${path}`, () => this.connected.length > 0);
      const { member } = this.random.pick(this.connected);
      result = await this.wait(this.#network.call(member, path, bytes, undefined, ctlPeer));

      if (result.kind === "response") return result.bytes;
      if (result.kind === "error" && isDone?.test(result.error.message)) return new Uint8Array(0);
      await this.run(500);
    }
    throw new Error(
      `not within 60 attempts: ${path}: ${result?.kind === "error" ? result.error.message : result?.kind}`,
    );
  }

  /** Resolves with undefined if the transfer fails. */
  saveSnapshot(host: Host): Promise<Uint8Array | undefined> {
    const { promise, resolve } = Promise.withResolvers<Uint8Array | undefined>();
    const blobs: Uint8Array[] = [];
    const ends = {
      onMessage: (bytes: Uint8Array) => void blobs.push(fromBinary("SnapshotResponse", bytes).blob),
      // The last message is the file's hash.
      onEnd: (error: unknown) => resolve(error ? undefined : concatBytes(blobs.slice(0, -1))),
    };
    this.#network
      .open(host.member, "/etcdserverpb.Maintenance/Snapshot", ends, undefined, ctlPeer)
      .send(new Uint8Array(0));
    return this.wait(promise);
  }

  #hostOf(member: object): Host {
    return this.#hostsByMember.get(member)!;
  }
}
