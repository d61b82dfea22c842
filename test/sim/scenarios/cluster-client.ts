/** A client for scripted scenario tests, on a network without faults. */
import { create, type DescMessage, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import type { EtcdError } from "../../../src/codec/errors/etcd-error.ts";
import {
  AuthEnableRequestSchema,
  AuthEnableResponseSchema,
  AuthUserAddRequestSchema,
  AuthUserAddResponseSchema,
  AuthUserDeleteRequestSchema,
  AuthUserDeleteResponseSchema,
  AuthUserGrantRoleRequestSchema,
  AuthUserGrantRoleResponseSchema,
  DeleteRangeRequestSchema,
  DeleteRangeResponseSchema,
  LeaseGrantRequestSchema,
  LeaseGrantResponseSchema,
  LeaseKeepAliveRequestSchema,
  LeaseKeepAliveResponseSchema,
  LeaseLeasesRequestSchema,
  LeaseLeasesResponseSchema,
  LeaseRevokeRequestSchema,
  LeaseRevokeResponseSchema,
  LeaseTimeToLiveRequestSchema,
  LeaseTimeToLiveResponseSchema,
  MemberAddRequestSchema,
  MemberAddResponseSchema,
  MemberListRequestSchema,
  MemberListResponseSchema,
  MemberPromoteRequestSchema,
  MemberPromoteResponseSchema,
  MemberRemoveRequestSchema,
  MemberRemoveResponseSchema,
  MoveLeaderRequestSchema,
  MoveLeaderResponseSchema,
  PutRequestSchema,
  PutResponseSchema,
  RangeRequestSchema,
  RangeResponseSchema,
  RangeStreamResponseSchema,
  StatusRequestSchema,
  StatusResponseSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { toBinaryKey } from "../../../src/lib/binary-key.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import type { Peer } from "../../../src/transport/grpc.ts";
import { ClientNetwork } from "../clients/client-network.ts";
import { bytesOf } from "../clients/workload.ts";
import { SimCluster, type SimClusterOptions } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";

const methods = {
  put: ["KV/Put", PutRequestSchema, PutResponseSchema],
  range: ["KV/Range", RangeRequestSchema, RangeResponseSchema],
  /** Only for responses that fit in one chunk. */
  rangeStream: ["KV/RangeStream", RangeRequestSchema, RangeStreamResponseSchema],
  deleteRange: ["KV/DeleteRange", DeleteRangeRequestSchema, DeleteRangeResponseSchema],
  grant: ["Lease/LeaseGrant", LeaseGrantRequestSchema, LeaseGrantResponseSchema],
  revoke: ["Lease/LeaseRevoke", LeaseRevokeRequestSchema, LeaseRevokeResponseSchema],
  leases: ["Lease/LeaseLeases", LeaseLeasesRequestSchema, LeaseLeasesResponseSchema],
  timeToLive: ["Lease/LeaseTimeToLive", LeaseTimeToLiveRequestSchema, LeaseTimeToLiveResponseSchema],
  memberAdd: ["Cluster/MemberAdd", MemberAddRequestSchema, MemberAddResponseSchema],
  memberRemove: ["Cluster/MemberRemove", MemberRemoveRequestSchema, MemberRemoveResponseSchema],
  memberPromote: ["Cluster/MemberPromote", MemberPromoteRequestSchema, MemberPromoteResponseSchema],
  memberList: ["Cluster/MemberList", MemberListRequestSchema, MemberListResponseSchema],
  moveLeader: ["Maintenance/MoveLeader", MoveLeaderRequestSchema, MoveLeaderResponseSchema],
  status: ["Maintenance/Status", StatusRequestSchema, StatusResponseSchema],
  authEnable: ["Auth/AuthEnable", AuthEnableRequestSchema, AuthEnableResponseSchema],
  userAdd: ["Auth/UserAdd", AuthUserAddRequestSchema, AuthUserAddResponseSchema],
  userDelete: ["Auth/UserDelete", AuthUserDeleteRequestSchema, AuthUserDeleteResponseSchema],
  userGrantRole: ["Auth/UserGrantRole", AuthUserGrantRoleRequestSchema, AuthUserGrantRoleResponseSchema],
} as const satisfies Record<string, readonly [string, DescMessage, DescMessage]>;
type Methods = typeof methods;

export class ClusterClient {
  readonly network: ClientNetwork;
  readonly #cluster: SimCluster;
  readonly #peer: Peer | undefined;

  /** @param peer The connection as the members see it. By default, it has no certificate. */
  constructor(cluster: SimCluster, peer?: Peer) {
    this.#cluster = cluster;
    this.#peer = peer;
    this.network = new ClientNetwork(cluster.events, new Prng(1, 99));
  }

  /**
   * Advances time until the call completes. Rejects with etcd's error, or with the kind of transport failure.
   */
  call<Name extends keyof Methods>(
    member: SimMember,
    name: Name,
    request: MessageInitShape<Methods[Name][1]>,
  ) {
    return this.wait(this.send(member, name, request));
  }

  /** Like `call`, but does not advance time. */
  async send<Name extends keyof Methods>(
    member: SimMember,
    name: Name,
    request: MessageInitShape<Methods[Name][1]>,
  ) {
    const [path, input, output] = methods[name] as Methods[Name];
    const bytes = toBinary(input as DescMessage, create(input as DescMessage, request as never));
    const response = this.network.call(member, `/etcdserverpb.${path}`, bytes, undefined, this.#peer);
    const result = await response;
    if (result.kind === "error") throw result.error;
    if (result.kind !== "response") throw new Error(result.kind);
    return fromBinary(output as Methods[Name][2], result.bytes);
  }

  put(member: SimMember, key: string, value: string) {
    return this.call(member, "put", { key: bytesOf(key), value: bytesOf(value) });
  }

  async get(member: SimMember, key: string, serializable = false): Promise<string | undefined> {
    const { kvs } = await this.call(member, "range", { key: bytesOf(key), serializable });
    return kvs[0] && toBinaryKey(kvs[0].value);
  }

  /** Returns the renewed TTL in seconds. */
  keepAlive(member: SimMember, ID: bigint): Promise<number> {
    return this.wait(
      new Promise<number>((resolve, reject) => {
        const stream = this.network.open(member, "/etcdserverpb.Lease/LeaseKeepAlive", {
          onMessage: (bytes) => {
            resolve(Number(fromBinary(LeaseKeepAliveResponseSchema, bytes).TTL));
            stream.halfClose();
          },
          onEnd: (error) => reject(typeof error === "string" ? new Error(error) : (error as EtcdError)),
        });
        stream.send(toBinary(LeaseKeepAliveRequestSchema, create(LeaseKeepAliveRequestSchema, { ID })));
      }),
    );
  }

  async wait<T>(promise: Promise<T>): Promise<T> {
    let isOver = false;
    const over = () => {
      isOver = true;
    };
    promise.then(over, over);
    await this.#cluster.until("a response", () => isOver, 60_000);
    return promise;
  }
}

/** Starts a cluster, by default of three members, and waits until it is idle. */
export async function startedCluster(options: Partial<SimClusterOptions> = {}) {
  const cluster = new SimCluster({ seed: 1, size: 3, ...options });
  const client = new ClusterClient(cluster);
  cluster.startAll();
  await cluster.until("a leader", () => cluster.leader !== undefined);
  await cluster.run(5_000);
  const leader = cluster.leader!;
  const followers = cluster.members.filter((member) => member !== leader) as [SimMember, SimMember];
  return { cluster, client, leader, followers };
}
