/** A simulated operator that adds, starts, promotes and removes members. */
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import {
  type Member,
  MemberAddRequestSchema,
  MemberListRequestSchema,
  MemberListResponseSchema,
  MemberPromoteRequestSchema,
  MemberRemoveRequestSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { urlOf } from "../world/sim-cluster.ts";
import { anyMember, type Workload } from "./workload.ts";

const membersMax = 6;
const membersMin = 2;

export class Operator {
  readonly #workload: Workload;
  readonly #everyMs: number;
  readonly #mustKeepPeers: boolean;
  #made = 0;
  #isCalm = false;
  /** The last member list that the operator received. */
  #members: readonly Member[] = [];
  /** A removal without a response may still be committed, also after a later list has shown the member. */
  readonly #maybeRemoved = new Set<bigint>();
  changes = 0;

  /** Without `mustKeepPeers`, removals that overlap can leave fewer than `membersMin` members. */
  constructor(workload: Workload, everyMs: number, mustKeepPeers: boolean) {
    this.#workload = workload;
    this.#everyMs = everyMs;
    this.#mustKeepPeers = mustKeepPeers;
  }

  start(): void {
    const { cluster, random, fail } = this.#workload;
    const again = () => {
      const pauseMs = this.#isCalm ? 300 : random.float() * 2 * this.#everyMs;
      cluster.events.after(pauseMs, () => {
        this.#step().then(again, fail);
      });
    };
    again();
  }

  /** Stops making changes, and only completes those in progress. */
  stopChanges(): void {
    this.#isCalm = true;
  }

  /** Describes what must still happen before the cluster is quiescent; undefined if nothing is pending. */
  get missing(): string | undefined {
    const { members } = this.#workload.cluster;
    if (this.#members.length === 0) return "the operator to receive the member list";
    const left = this.#members.find(
      ({ peerURLs }) => !members.some(({ peerUrl }) => peerUrl === peerURLs[0]),
    );
    if (left) return `${left.peerURLs[0]} to be started`;
    const alien = members.find(
      ({ peerUrl, id, isGone }) => !isGone && id !== undefined && !this.isMember(peerUrl),
    );
    return alien && `${alien.name} to learn that it was removed`;
  }

  /** Whether the operator's member list contains `peerUrl`. */
  isMember(peerUrl: string): boolean {
    return this.#members.some(({ peerURLs }) => peerURLs[0] === peerUrl);
  }

  async #step(): Promise<void> {
    await this.#list();
    if (this.#members.length === 0) return;
    this.#startAdded();
    const { random } = this.#workload;
    if (this.#isCalm) return;
    const learners = this.#members.filter(({ isLearner }) => isLearner);
    const dice = random.below(100);
    if (learners.length > 0 && dice < 50) await this.#promote(random.pick(learners));
    else if (dice < 75 && this.#members.length < membersMax && this.#isVersionKnown)
      await this.#add(random.chance(0.6));
    else if (this.#members.length > membersMin) await this.#remove(random.pick(this.#members));
  }

  /**
   * Whether all running members know the cluster version. As in etcd, no member can join before it is set,
   * and adding voters that cannot join could leave no quorum to set it.
   */
  get #isVersionKnown(): boolean {
    return this.#workload.cluster.running.every(({ server }) => server?.cluster.version !== undefined);
  }

  async #list(): Promise<void> {
    const request = create(MemberListRequestSchema, {
      linearizable: !this.#isCalm || this.#workload.random.chance(0.5),
    });
    const bytes = await this.#call("MemberList", toBinary(MemberListRequestSchema, request));
    if (bytes) this.#members = fromBinary(MemberListResponseSchema, bytes).members;
  }

  async #add(isLearner: boolean): Promise<void> {
    const name = `j${++this.#made}`;
    const request = create(MemberAddRequestSchema, { peerURLs: [urlOf(name)], isLearner });
    const response = await this.#call("MemberAdd", toBinary(MemberAddRequestSchema, request));
    if (response) this.changes++;
  }

  async #promote({ ID }: Member): Promise<void> {
    const request = create(MemberPromoteRequestSchema, { ID });
    if (await this.#call("MemberPromote", toBinary(MemberPromoteRequestSchema, request))) this.changes++;
  }

  async #remove({ ID }: Member): Promise<void> {
    const remaining = this.#members.filter((other) => other.ID !== ID && !this.#maybeRemoved.has(other.ID));
    if (this.#mustKeepPeers && remaining.length < membersMin) return;

    this.#maybeRemoved.add(ID);
    const request = create(MemberRemoveRequestSchema, { ID });
    if (await this.#call("MemberRemove", toBinary(MemberRemoveRequestSchema, request))) this.changes++;
  }

  /** Starts added members, and retries those that failed to join. */
  #startAdded(): void {
    const { cluster } = this.#workload;
    const nameOf = (url: string) => /^http:\/\/(.*):2380$/.exec(url)![1]!;
    const initialCluster = new Map(
      this.#members.map(({ peerURLs }) => [nameOf(peerURLs[0]!), peerURLs] as const),
    );
    for (const [name, [url]] of initialCluster) {
      const known = cluster.members.find(({ peerUrl }) => peerUrl === url);
      const member = known ?? cluster.join(name, initialCluster);
      if (member.id !== undefined) continue;
      member.initialCluster = initialCluster;
      member.start();
    }
  }

  async #call(method: string, request: Uint8Array): Promise<Uint8Array | undefined> {
    const { network } = this.#workload;
    const path = `/etcdserverpb.Cluster/${method}`;
    const result = await network.call(anyMember(this.#workload), path, request);
    return result.kind === "response" ? result.bytes : undefined;
  }
}
