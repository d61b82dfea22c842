import { isDeepStrictEqual } from "node:util";
import { Permission_Type } from "../../../src/codec/gen/authpb/auth_pb.ts";
import { Auth, Lease } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import type { TestClient } from "../../framework/test-client.ts";
import type { Nemesis, NemesisContext, QuorumTime } from "../../robustness/faults/faults.ts";
import { ViolationError } from "../../robustness/faults/revisions.ts";
import { agreedState } from "../state.ts";
import { prepareStartOf } from "./downgrade-step.ts";

/** Number of entries between snapshots. */
export const snapshotCount = 40;
/** The message that a member logs for a Raft entry with a request that its version does not support. */
const unknownRequest = "ignored a request that this version does not know";
const missedMax = 100 * snapshotCount;
/** Time between two steps, during which clients write. */
const pauseMs = 3_000;

export class RollingUpgrade implements Nemesis {
  readonly counts = new Map<string, number>();
  readonly quorumTimes: QuorumTime[] = [{ fromMs: performance.now(), toMs: Number.POSITIVE_INFINITY }];
  readonly #context: NemesisContext;
  readonly #binaries: ReadonlyMap<string, string>;
  #stopped = false;

  /** `binaries` maps each target version to its binary, in the order in which they are rolled out. */
  constructor(context: NemesisContext, binaries: ReadonlyMap<string, string>) {
    this.#context = context;
    this.#binaries = binaries;
  }

  stop(): void {
    this.#stopped = true;
  }

  async run(): Promise<void> {
    const { cluster, log } = this.#context;
    await this.#checkOtherRequests();
    for (const [version, binary] of this.#binaries) {
      for (const member of cluster.members) {
        if (this.#stopped) return;
        await pause(pauseMs);
        log(`${member.name} switches to ${version}`);
        await this.#restart(member, version, binary);
        await this.#checkOtherRequests();
        this.#count(`to ${version}`);
      }
    }
    for (const { name, server } of cluster.members) {
      const line = server!
        .log()
        .split("\n")
        .find((text) => text.includes(unknownRequest));
      if (line !== undefined) throw new ViolationError(`${name} logged: ${line}`);
    }
  }

  /**
   * Restarts a member with another binary, keeping it down until it needs a snapshot, which a different
   * version may have to send. If the peers had not yet compacted the entries that it missed, this is repeated
   * with a longer downtime.
   */
  async #restart(member: ClusterMember, version: string, binary: string): Promise<void> {
    const { cluster } = this.#context;
    const other = cluster.members.find((one) => one !== member)!;
    const before = snapshotsOf(member);
    for (let entries = 3 * snapshotCount; snapshotsOf(member) === before; entries *= 2) {
      if (entries > missedMax)
        throw new Error(`${member.name} missed ${entries / 2} entries and needed no snapshot`);
      await member.server!.stop();
      // The leader retains the member's missing entries until it considers the member inactive, which takes
      // at most two election timeouts.
      await pause(2_500);
      const target = (await revisionOf(other)) + entries;
      await eventually(
        `the other members reach revision ${target}`,
        async () => (await revisionOf(other)) > target,
      );
      member.binary = binary;
      prepareStartOf(version, member.dataDir);
      await cluster.startMember(member);
      await member.server!.ready();
      await this.#waitForCatchUp(member);
    }
    this.#count("snapshot applied");
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  /** Waits until the member reaches the highest revision that any member has now. */
  async #waitForCatchUp(member: ClusterMember): Promise<void> {
    const target = Math.max(...(await Promise.all(this.#context.cluster.members.map(revisionOf))));
    await eventually(
      `${member.name} reaches revision ${target}`,
      async () => (await revisionOf(member)) >= target,
    );
  }

  /**
   * Sends lease and auth requests, which the workload does not cover, through each member, and checks that
   * all members end up in the same state.
   */
  async #checkOtherRequests(): Promise<void> {
    const clients = this.#context.cluster.members.map(({ client }) => client);
    for (const client of clients) await leaseAndUser(client);
    const [first, ...others] = await Promise.all(clients.map(agreedState));
    const other = others.find((state) => !isDeepStrictEqual(state, first));
    if (other)
      throw new ViolationError(`members differ:\n${JSON.stringify(first)}\n${JSON.stringify(other)}`);
  }
}

let userCount = 0;

async function leaseAndUser(client: TestClient): Promise<void> {
  const name = `u${++userCount}`;
  const { ID } = await client.call(Lease.method.leaseGrant, { TTL: 600n });
  if (userCount % 2 === 0) await client.call(Lease.method.leaseRevoke, { ID });
  await client.call(Auth.method.roleAdd, { name });
  const perm = { permType: Permission_Type.READ, key: new TextEncoder().encode(name) };
  await client.call(Auth.method.roleGrantPermission, { name, perm });
  await client.call(Auth.method.userAdd, { name, password: name });
  await client.call(Auth.method.userGrantRole, { user: name, role: name });
  if (userCount % 2 === 0) await client.call(Auth.method.userDelete, { name });
}

const revisionOf = async ({ client }: ClusterMember): Promise<number> => (await client.status()).revision;

const snapshotsOf = ({ server }: ClusterMember): number => server!.log().split('"applied snapshot"').length;

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
