/** Scenarios around the installation of a leader's snapshot, and the etcd bugs that they detect. */
import { create, toBinary } from "@bufbuild/protobuf";
import { PutRequestSchema } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { MessageInit, MessageName } from "../../../src/codec/messages.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import type { RaftServer } from "../../../src/server/raft-server.ts";
import type { Caller } from "../../../src/state/auth/caller.ts";
import { authEnable } from "../../../src/state/requests/auth/enable.ts";
import { authUserAdd } from "../../../src/state/requests/auth/user-add.ts";
import { authUserGrantRole } from "../../../src/state/requests/auth/user-grant-role.ts";
import { put } from "../../../src/state/requests/kv/put.ts";
import { type MessageKind, proposalOf } from "../../../src/state/requests/message-kind.ts";
import type { ProposedRequest } from "../../../src/state/requests/request-kind.ts";
import { MembersCheck } from "../check/members-check.ts";
import { Truth } from "../check/truth.ts";
import { bytesOf } from "../clients/workload.ts";
import { withOneBehind } from "../scenarios/one-behind.ts";
import type { SimMember } from "../world/sim-member.ts";
import type { EtcdBug } from "./etcd-bug.ts";

type Plant = (server: RaftServer, member: SimMember) => void;

const appliedBy = ({ server }: SimMember): number => server?.machine.appliedIndex ?? 0;

/** Authentication is enabled while a member is partitioned, and then an unauthorized user writes. */
export async function authenticateMeanwhile(seed: number, onServer: Plant = () => {}): Promise<void> {
  const { cluster, client, behind } = await withOneBehind({ seed, hooks: { onServer } });
  const submit = (request: ProposedRequest) => {
    const { server } = cluster.leader!;
    return client.wait(
      new Promise<void>((resolve, reject) => {
        server!.propose(request, (error) => (error ? reject(error) : resolve()));
      }),
    );
  };
  const change = <Name extends MessageName>(
    kind: MessageKind<Name, void>,
    init: MessageInit<Name>,
  ): Promise<void> => submit(proposalOf(kind, init));
  const write = (key: string, caller: Caller | undefined) => {
    const bytes = toBinary(PutRequestSchema, create(PutRequestSchema, { key: bytesOf(key) }));
    return submit({ kind: put, request: put.decode(bytes), bytes, caller });
  };
  for (const name of ["root", "guest"]) {
    await change(authUserAdd, { name, options: { noPassword: true } });
  }
  await change(authUserGrantRole, { user: "root", role: "root" });
  await change(authEnable, {});
  const { auth } = cluster.leader!.server!;
  // Enough writes to trim the auth entries from the log.
  for (let i = 0; i < 100; i++) await write(`m${i}`, auth.asRoot);
  cluster.network.heal();
  await cluster.until("all to be equal", () => appliedBy(behind) === appliedBy(cluster.leader!));
  const guest = { username: "guest", authRevision: auth.state.revision };
  const rejection = await write("guests", guest).catch((error: Error) => error.message);
  if (rejection !== "etcdserver: permission denied") throw new Error(`a guest could write: ${rejection}`);
  await write("last", cluster.leader!.server!.auth.asRoot);
  await cluster.until("all to have applied it", () =>
    cluster.members.every((member) => appliedBy(member) === appliedBy(cluster.leader!)),
  );
  new MembersCheck(new Truth(1), () => 0).compare(cluster.members);
}

/** A snapshot arrives a second time while the first is being received or installed. */
export async function receiveTwice(seed: number, onServer: Plant = () => {}): Promise<void> {
  const { cluster, client, behind } = await withOneBehind({ seed, hooks: { onServer } });
  const random = new Prng(seed, 1);
  Object.assign(behind.diskSpeed, { minMs: 1, maxMs: 20 });
  const { receiveSnapshot } = behind;
  behind.receiveSnapshot = (message, bytes) => {
    cluster.events.after(random.below(150), () => {
      // The duplicate may be rejected.
      receiveSnapshot.call(behind, message, bytes).catch(() => {});
    });
    return receiveSnapshot.call(behind, message, bytes);
  };
  cluster.network.heal();
  await cluster.until("all to be equal", () => appliedBy(behind) === appliedBy(cluster.leader!));
  await client.put(behind, "after", "1");
  new MembersCheck(new Truth(1), () => 0).compare(cluster.members);
}

/** A member's store is defragmented while a snapshot replaces it. */
export async function defragmentMeanwhile(seed: number, onServer: Plant = () => {}): Promise<void> {
  const { cluster, client, behind } = await withOneBehind({ seed, hooks: { onServer } });
  Object.assign(behind.diskSpeed, { minMs: 1, maxMs: 20 });
  const isEqual = () => appliedBy(behind) === appliedBy(cluster.leader!);
  let defragmentations = 0;
  let rejection: Error | undefined;
  const again = () => {
    if (isEqual()) return;
    defragmentations++;
    const onError = (error: Error) => {
      rejection = error;
    };
    behind.server!.machine.defragment().then(() => cluster.events.after(1, again), onError);
  };
  cluster.network.heal();
  again();
  await cluster.until("all to be equal", isEqual);
  if (defragmentations < 2) throw new Error("nothing was defragmented meanwhile");
  const written = await client.put(behind, "after", "1").catch((error: Error) => error);
  // Surfaces the error of any member that has failed.
  await cluster.until("no member to have failed", () => cluster.fatal.length === 0);
  if (written instanceof Error) throw written;
  if (rejection !== undefined) throw rejection;
  new MembersCheck(new Truth(1), () => 0).compare(cluster.members);
}

const keepsUsers: Plant = ({ auth }) => {
  auth.state.load = () => {};
};

const removesFirst: Plant = (server, member) => {
  const { receiveSnapshot } = server.log;
  server.log.receiveSnapshot = async (incoming) => {
    await member.stores?.dropNext();
    await receiveSnapshot.call(server.log, incoming);
  };
};

/**
 * Injected bug: defragmentation closes the current store in order to reopen it with a new file, even if a
 * snapshot has replaced the original store in the meantime.
 */
const closesAnother: Plant = ({ machine }, member) => {
  const { defragment } = machine;
  machine.defragment = async () => {
    const before = member.stores?.current;
    await defragment.call(machine);
    const now = member.stores?.current;
    if (now !== before) await now?.close();
  };
};

export const bugsAfterSnapshots: readonly EtcdBug[] = [
  {
    issue: 14571,
    name: "Enabling auth can lead to inconsistency",
    equivalent: "A member keeps its old users and permissions after installing a snapshot.",
    detector: "comparing members after one missed the enabling of authentication",
    unit: "clusters",
    found: /^equal HashKV/,
    run: (seed) => authenticateMeanwhile(seed, keepsUsers),
  },
  {
    issue: 18055,
    name: "Panic when two snapshots are received in a short period",
    equivalent: "An incoming snapshot deletes the previous one while that is being installed.",
    detector: "sending a member the leader's snapshot twice",
    unit: "clusters",
    found: /there is no next store/,
    firstSeed: 14,
    run: (seed) => receiveTwice(seed, removesFirst),
  },
  {
    issue: 20271,
    name: "Panic from db page expected to be 5",
    equivalent:
      "Defragmentation closes the current store to swap its file, although a snapshot has replaced the store in the meantime.",
    detector: "defragmenting a member while it receives a snapshot",
    unit: "clusters",
    found: /closed/,
    run: (seed) => defragmentMeanwhile(seed, closesAnother),
  },
];
