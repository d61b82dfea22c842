/** A cluster of simulated members, with its event queue and network. */

import { createLogger, type LogFields, type Logger } from "../../../src/lib/logger.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import { silentLogger } from "../../../src/lib/testing/silent-logger.ts";
import { RawNode } from "../../../src/raft/raw-node.ts";
import { isLostData } from "../../../src/recovery/failure.ts";
import type { RaftServerSettings } from "../../../src/server/raft-server.ts";
import { Events } from "./events.ts";
import { Network } from "./network.ts";
import { type MemberHooks, SimMember, type SimServer } from "./sim-member.ts";
import { SimWitness } from "./sim-witness.ts";

export interface SimClusterOptions {
  readonly seed: number;
  /** The initial cluster size. */
  readonly size: number;
  /** `--initial-cluster-state auto`. */
  readonly isAuto?: boolean;
  /** `--witness`. */
  readonly hasWitness?: boolean;
  readonly settings?: Partial<RaftServerSettings>;
  readonly hooks?: Partial<MemberHooks>;
  readonly log?: (line: string) => void;
}

export class SimCluster {
  readonly events = new Events();
  readonly random: Prng;
  readonly network: Network;
  readonly witness: SimWitness | undefined;
  readonly members: SimMember[] = [];
  /** The failures of members, unless a hook receives them. */
  readonly fatal: { readonly member: SimMember; readonly error: Error }[] = [];
  /** How often each message has been logged. The messages mark the states that the members have reached. */
  readonly messages = new Map<string, number>();
  /** Called for each message, so that a fault can follow it. */
  onMessage: (member: SimMember, message: string, fields?: LogFields) => void = () => {};
  readonly #options: SimClusterOptions;

  constructor(options: SimClusterOptions) {
    this.#options = options;
    this.random = new Prng(options.seed);
    this.network = new Network(this.events, new Prng(options.seed, 7));
    this.witness = options.hasWitness ? new SimWitness(this.events, new Prng(options.seed, 21)) : undefined;
    const founders = Array.from({ length: options.size }, (_, i) => `m${i + 1}`);
    const initialCluster = new Map(founders.map((name) => [name, [urlOf(name)]]));
    const state = options.isAuto ? "auto" : "new";
    for (const name of founders) this.#make(name, state, initialCluster);
  }

  startAll(): void {
    for (const member of this.members) member.start();
  }

  /**
   * Adds a member to an `auto` cluster. All members use the new `--initial-cluster` from their next start.
   */
  grow(name: string): SimMember {
    const initialCluster = new Map(
      this.members.filter(({ isGone }) => !isGone).map((one) => [one.name, [one.peerUrl]]),
    );
    initialCluster.set(name, [urlOf(name)]);
    const member = this.#make(name, "auto", initialCluster);
    for (const other of this.members) other.initialCluster = initialCluster;
    return member;
  }

  /** Creates another host with a member's name and flags, but its own address. */
  twin({ name, initialCluster }: SimMember, address: string): SimMember {
    const member = this.#make(name, "auto", new Map([...initialCluster, [name, [address]]]));
    member.peerUrl = address;
    return member;
  }

  /** Creates an `auto` member with its own `--initial-cluster`. The other members' flags do not list it. */
  outsider(name: string, initialCluster: ReadonlyMap<string, readonly string[]>): SimMember {
    return this.#make(name, "auto", initialCluster);
  }

  /** Changes the addresses of all members, which must be down. */
  moveAll(urlsByName: ReadonlyMap<string, string>): void {
    const initialCluster = new Map([...urlsByName].map(([name, url]) => [name, [url]]));
    for (const member of this.members) {
      member.peerUrl = urlsByName.get(member.name) ?? member.peerUrl;
      // A host always lists itself in its flags, even if no other member does.
      member.initialCluster = new Map([...initialCluster, [member.name, [member.peerUrl]]]);
    }
  }

  /** Creates a member that joins `initialCluster`. */
  join(name: string, initialCluster: ReadonlyMap<string, readonly string[]>): SimMember {
    return this.#make(name, "existing", initialCluster);
  }

  #make(
    name: string,
    initialClusterState: "new" | "existing" | "auto",
    initialCluster: ReadonlyMap<string, readonly string[]>,
  ): SimMember {
    const { seed, settings = {}, hooks, log } = this.#options;
    const member: SimMember = new SimMember(
      {
        name,
        peerUrl: urlOf(name),
        seed: seed * 1009 + this.members.length + 1,
        events: this.events,
        network: this.network,
        witness: this.witness,
        logger: observed(log === undefined ? silentLogger : this.#loggerOf(name, log), (message, fields) =>
          this.#onLog(member, message, fields),
        ),
        settings,
        initialClusterState,
        hooks: {
          makeNode: (config, start) => new RawNode(config, start),
          wrapWal: (wal) => wal,
          onStore() {},
          onServer() {},
          onRemoved() {},
          onFatal: (at, error) => {
            const rejoinsAtStart = initialClusterState === "auto" && !at.isUp && isLostData(error);
            if (!rejoinsAtStart) this.fatal.push({ member: at, error });
          },
          findByUrl: (url) => this.members.find((other) => other.peerUrl === url && other.isUp),
          others: (one) => this.members.filter((other) => other !== one),
          ...hooks,
        },
      },
      initialCluster,
    );
    this.members.push(member);
    return member;
  }

  #onLog(member: SimMember, message: string, fields: LogFields | undefined): void {
    this.messages.set(message, (this.messages.get(message) ?? 0) + 1);
    this.onMessage(member, message, fields);
  }

  #loggerOf(name: string, log: (line: string) => void): Logger {
    const sink = {
      write: (line: string) => log(`${this.events.nowMs.toFixed(1)} ${name} ${line.trim()}`),
      flush() {},
    };
    return createLogger({ sink, wallMs: () => this.events.nowMs, level: "debug" } as never);
  }

  get running(): SimMember[] {
    return this.members.filter(({ isRunning }) => isRunning);
  }

  get servers(): SimServer[] {
    return this.members.flatMap(({ server }) => (server === undefined ? [] : [server]));
  }

  /** The member that considers itself the leader; of several, the one with the highest term. */
  get leader(): SimMember | undefined {
    const leading = this.members.filter(({ server }) => server?.isLeader);
    leading.sort((a, b) => b.server!.log.term - a.server!.log.term);
    return leading[0];
  }

  async run(ms: number): Promise<void> {
    await this.events.runUntil(this.events.nowMs + ms);
  }

  /** Advances time until `isTrue` holds. Throws after `limitMs`. */
  async until(what: string, isTrue: () => boolean, limitMs = 30_000): Promise<void> {
    const endMs = this.events.nowMs + limitMs;
    while (!isTrue()) {
      if (this.fatal.length > 0)
        throw new Error(`${this.fatal[0]!.member.name}: ${this.fatal[0]!.error.stack}`);
      if (this.events.nowMs >= endMs) throw new Error(`not within ${limitMs} ms: ${what}`);
      await this.run(10);
    }
  }
}

/** Returns `logger`, and passes each of its messages to `onMessage`, whatever its level. */
function observed(logger: Logger, onMessage: (message: string, fields?: LogFields) => void): Logger {
  const at =
    (level: "debug" | "info" | "warn" | "error" | "fatal") => (message: string, fields?: LogFields) => {
      logger[level](message, fields);
      onMessage(message, fields);
    };
  return {
    enabled: (level) => logger.enabled(level),
    debug: at("debug"),
    info: at("info"),
    warn: at("warn"),
    error: at("error"),
    fatal: at("fatal"),
    at: (caller) => observed(logger.at(caller), onMessage),
    named: (name) => observed(logger.named(name), onMessage),
  };
}

export const urlOf = (name: string): string => `http://${name}:2380`;
