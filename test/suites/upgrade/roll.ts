/** Takes the members of a cluster from one version to another and back, one by one, while clients use them. */
import { isDeepStrictEqual } from "node:util";
import { Permission_Type } from "../../../src/gen/authpb/auth_pb.ts";
import { Auth, Lease } from "../../../src/gen/etcdserverpb/rpc_pb.ts";
import { Caller } from "../../release/caller.ts";
import { agreedState } from "../../release/state.ts";
import { status } from "../../support/cluster/calls.ts";
import type { ClusterMember } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/report.ts";
import type { Nemesis, NemesisContext, QuorumTime } from "../faults/faults.ts";
import { ViolationError } from "../faults/revisions.ts";

/** Entries between two snapshots of a member. */
export const snapshotCount = 40;
/** What a member logs that finds a request in its log that its version does not have. */
const unknownRequest = "ignored a request that this version does not know";
const missedMax = 100 * snapshotCount;
/** Clients write for so long between two steps. */
const pauseMs = 3_000;

export class Roll implements Nemesis {
  readonly counts = new Map<string, number>();
  readonly quorumTimes: QuorumTime[] = [{ fromMs: performance.now(), toMs: Number.POSITIVE_INFINITY }];
  readonly #stage: NemesisContext;
  readonly #programs: ReadonlyMap<string, string>;
  #stopped = false;

  /** `programs` are the versions to go to, in this order, each with its path. */
  constructor(stage: NemesisContext, programs: ReadonlyMap<string, string>) {
    this.#stage = stage;
    this.#programs = programs;
  }

  stop(): void {
    this.#stopped = true;
  }

  async run(): Promise<void> {
    const { cluster, log } = this.#stage;
    await this.#everyKind();
    for (const [version, binary] of this.#programs) {
      for (const member of cluster.members) {
        if (this.#stopped) return;
        await pause(pauseMs);
        log(`${member.name} goes to ${version}`);
        await this.#restart(member, binary);
        await this.#everyKind();
        this.#count(`to ${version}`);
      }
    }
    for (const { name, server } of cluster.members) {
      const line = server!
        .log()
        .split("\n")
        .find((text) => text.includes(unknownRequest));
      if (line !== undefined) throw new ViolationError(`${name} said: ${line}`);
    }
  }

  /**
   * It stays away until it needs a snapshot, which another version may have to send. The others let go of what it missed when
   * they come to it: if they had not yet, it stays away for longer.
   */
  async #restart(member: ClusterMember, binary: string): Promise<void> {
    const { cluster } = this.#stage;
    const other = cluster.members.find((one) => one !== member)!;
    const before = snapshotsOf(member);
    for (let entries = 3 * snapshotCount; snapshotsOf(member) === before; entries *= 2) {
      if (entries > missedMax)
        throw new Error(`${member.name} missed ${entries / 2} entries and needed no snapshot`);
      await member.server!.stop();
      // Until the leader takes it for gone, after two election timeouts at most, it keeps what the member misses.
      await pause(2_500);
      const newest = (await revisionOf(other.url)) + entries;
      await eventually(`the others are at ${newest}`, async () => (await revisionOf(other.url)) > newest);
      member.binary = binary;
      await cluster.startMember(member);
      await member.server!.ready();
      await this.#caughtUp(member);
    }
    this.#count("snapshot applied");
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  /** Until it has what the others had when it was asked for. */
  async #caughtUp(member: ClusterMember): Promise<void> {
    const newest = Math.max(...(await Promise.all(this.#stage.cluster.urls.map(revisionOf))));
    await eventually(`${member.name} is at ${newest}`, async () => (await revisionOf(member.url)) >= newest);
  }

  /** Requests that the clients of the run do not make, through each member: all members have to make the same of them. */
  async #everyKind(): Promise<void> {
    const callers = this.#stage.cluster.urls.map((url) => new Caller(url));
    try {
      for (const caller of callers) await leaseAndUser(caller);
      const [first, ...others] = await Promise.all(callers.map(agreedState));
      const other = others.find((state) => !isDeepStrictEqual(state, first));
      if (other)
        throw new ViolationError(`members differ:\n${JSON.stringify(first)}\n${JSON.stringify(other)}`);
    } finally {
      for (const caller of callers) caller.close();
    }
  }
}

let made = 0;

async function leaseAndUser(caller: Caller): Promise<void> {
  const name = `u${++made}`;
  const { ID } = await caller.call(Lease.method.leaseGrant, { TTL: 600n });
  if (made % 2 === 0) await caller.call(Lease.method.leaseRevoke, { ID });
  await caller.call(Auth.method.roleAdd, { name });
  const perm = { permType: Permission_Type.READ, key: new TextEncoder().encode(name) };
  await caller.call(Auth.method.roleGrantPermission, { name, perm });
  await caller.call(Auth.method.userAdd, { name, password: name });
  await caller.call(Auth.method.userGrantRole, { user: name, role: name });
  if (made % 2 === 0) await caller.call(Auth.method.userDelete, { name });
}

const revisionOf = async (url: string): Promise<number> => (await status(url)).revision;

const snapshotsOf = ({ server }: ClusterMember): number => server!.log().split('"applied snapshot"').length;

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
