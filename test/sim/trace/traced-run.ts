/**
 * A short traced simulation. It runs complete servers, like every simulation, but with little load and many
 * faults, so that a few hundred lines cover all kinds of events.
 */
import { create, type DescMessage, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import {
  type Member,
  MemberAddRequestSchema,
  MemberListRequestSchema,
  MemberListResponseSchema,
  MemberPromoteRequestSchema,
  MemberRemoveRequestSchema,
  PutRequestSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import { RawNode } from "../../../src/raft/raw-node.ts";
import { isLostData } from "../../../src/recovery/failure.ts";
import { AutoFaults } from "../auto-faults.ts";
import { ClientNetwork } from "../clients/client-network.ts";
import { bytesOf } from "../clients/workload.ts";
import { type FaultKind, Faults } from "../faults.ts";
import type { InjectedBug } from "../injected-bug.ts";
import { healthyNetwork } from "../world/network.ts";
import { SimCluster, urlOf } from "../world/sim-cluster.ts";
import { Trace } from "./trace.ts";
import { makeTracedNode } from "./traced-node.ts";

export interface TracedRunOptions {
  readonly seed: number;
  /** The trace ends shortly after this many lines. */
  readonly linesMax: number;
  readonly bug?: InjectedBug;
  /** Runs with `--initial-cluster-state auto` and the faults in auto-faults.ts. */
  readonly isAuto?: boolean;
  /** Maximum WAL write latency. Default 1 ms. */
  readonly diskMaxMs?: number;
}

/** Upper bound on a run's simulated time. */
const runMs = 60_000;
const membersMax = 5;
/** Faults are frequent because traces are short. */
const autoFaultEveryMs = 1_000;
/** Delay before a process that exited is restarted. */
const restartMs = 500;

const faultKinds: readonly FaultKind[] = [
  "partition",
  "isolate leader",
  "one way",
  "kill",
  "power loss",
  "terminate",
  "freeze",
  "slow disk",
  "transfer",
];

export class TracedRun {
  readonly trace: Trace;
  readonly #random: Prng;
  readonly #cluster: SimCluster;
  readonly #network: ClientNetwork;
  readonly #faults: Faults;
  readonly #autoFaults: AutoFaults | undefined;
  readonly #changesMembers: boolean;
  #puts = 0;
  #joined = 0;
  /** The first fatal error of a member, which indicates a bug. */
  #fatal: Error | undefined;

  constructor({ seed, linesMax, bug, isAuto = false, diskMaxMs = 1 }: TracedRunOptions) {
    this.trace = new Trace(linesMax);
    const random = new Prng(seed, 20);
    this.#random = random;
    this.#changesMembers = random.chance(0.5) && !isAuto;
    this.#cluster = new SimCluster({
      seed,
      size: random.chance(0.8) ? 3 : 5,
      isAuto,
      settings: { snapshotCount: 2 + random.below(8), strictReconfigCheck: false },
      hooks: {
        makeNode: (config, start) =>
          makeTracedNode(bug?.nodeClass ?? RawNode, { ...config, keepEntries: 1 }, start, this.trace),
        wrapWal: (wal, member) => bug?.wrapWal?.(wal, member) ?? wal,
        onExit: (member) => {
          if (isAuto && !member.staysDown) this.#cluster.events.after(restartMs, () => member.start());
        },
        onFatal: (member, error) => {
          if (isAuto && isLostData(error)) return;
          member.crash("kill");
          // A joining member may start too early; `#startAdded` restarts it.
          if (member.id !== undefined) this.#fatal ??= error;
        },
      },
    });
    const { events, network, members } = this.#cluster;
    for (const { diskSpeed } of members) diskSpeed.maxMs = diskMaxMs;
    network.settings = random.chance(0.5)
      ? healthyNetwork
      : {
          ...healthyNetwork,
          lost: random.float() * 0.1,
          late: random.float() * 0.2,
          lateMs: random.below(1_500),
        };
    this.#network = new ClientNetwork(events, new Prng(seed, 21));
    this.#network.timeoutMs = 1_000;
    const weights = new Map<FaultKind, number>([
      ["heal", 3],
      ["restart", 4],
    ]);
    for (const kind of bug?.faults ?? faultKinds) if (bug || random.chance(0.4)) weights.set(kind, 3);
    this.#faults = new Faults(this.#cluster, this.#network, new Prng(seed, 22), {
      everyMs: 200 + random.below(500),
      weights,
    });
    if (isAuto) {
      this.#autoFaults = new AutoFaults(this.#cluster, this.#faults, new Prng(seed, 23), {
        everyMs: autoFaultEveryMs,
      });
    }
  }

  /** Runs until the trace is long enough or must end, or until a member fails; see `fatal`. */
  async run(): Promise<Trace> {
    const { events } = this.#cluster;
    this.#cluster.startAll();
    this.#faults.start();
    this.#autoFaults?.start();
    this.#repeat(200 + this.#random.below(1_000), () => this.#put());
    if (this.#changesMembers) this.#repeat(200 + this.#random.below(500), () => this.#changeMembers());
    while (!this.trace.isFull && events.nowMs < runMs && this.#fatal === undefined) {
      await events.runUntil(events.nowMs + 10);
    }
    return this.trace;
  }

  /** The error of a member that exited unexpectedly. */
  get fatal(): Error | undefined {
    return this.#fatal;
  }

  #repeat(everyMs: number, step: () => Promise<void>): void {
    this.#cluster.events.after(this.#random.float() * 2 * everyMs, () => {
      step().then(
        () => this.#repeat(everyMs, step),
        (error: Error) => {
          this.#fatal ??= error;
        },
      );
    });
  }

  async #put(): Promise<void> {
    await this.#call("KV/Put", PutRequestSchema, { key: bytesOf("a"), value: bytesOf(String(++this.#puts)) });
  }

  async #changeMembers(): Promise<void> {
    const random = this.#random;
    const bytes = await this.#call("Cluster/MemberList", MemberListRequestSchema, { linearizable: true });
    if (bytes === undefined) return;
    const { members } = fromBinary(MemberListResponseSchema, bytes);
    this.#startAdded(members);
    const learner = members.find(({ isLearner }) => isLearner);
    const dice = random.below(10);
    if (learner !== undefined && dice < 6) {
      await this.#call("Cluster/MemberPromote", MemberPromoteRequestSchema, { ID: learner.ID });
    } else if (dice < 7 && members.length < membersMax) {
      const peerURLs = [urlOf(`j${++this.#joined}`)];
      await this.#call("Cluster/MemberAdd", MemberAddRequestSchema, {
        peerURLs,
        isLearner: random.chance(0.6),
      });
    } else if (members.length > 3) {
      await this.#call("Cluster/MemberRemove", MemberRemoveRequestSchema, { ID: random.pick(members).ID });
    }
  }

  #startAdded(members: readonly Member[]): void {
    const cluster = this.#cluster;
    const names = members.map(({ peerURLs }) => /^http:\/\/(.*):2380$/.exec(peerURLs[0]!)![1]!);
    const initialCluster = new Map(names.map((name) => [name, [urlOf(name)]]));
    for (const name of names) {
      const member =
        cluster.members.find((known) => known.name === name) ?? cluster.join(name, initialCluster);
      if (member.id !== undefined) continue;
      member.initialCluster = initialCluster;
      member.start();
    }
  }

  /** Calls a random member that is up. Returns undefined if the call fails. */
  async #call<Schema extends DescMessage>(method: string, schema: Schema, request: MessageInitShape<Schema>) {
    const up = this.#cluster.members.filter(({ isUp }) => isUp);
    if (up.length === 0) return undefined;
    // Includes deposed leaders, so that some entries are later overwritten.
    const leaders = up.filter(({ server }) => server?.isLeader);
    const member = this.#random.pick(leaders.length > 0 && this.#random.chance(0.6) ? leaders : up);
    const bytes = toBinary(schema, create(schema, request));
    const result = await this.#network.call(member, `/etcdserverpb.${method}`, bytes);
    return result.kind === "response" ? result.bytes : undefined;
  }
}
