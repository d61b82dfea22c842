/** etcd's methods, as protobuf's own library describes them. */
import * as pb from "../../../src/gen/etcdserverpb/rpc_pb.ts";
import { Election } from "../../../src/gen/v3electionpb/v3election_pb.ts";
import { Lock } from "../../../src/gen/v3lockpb/v3lock_pb.ts";

const services = [pb.KV, pb.Watch, pb.Lease, pb.Cluster, pb.Maintenance, pb.Auth, Lock, Election];

export const methods = services.flatMap((service) =>
  service.methods.map(({ name, input, output }) => ({ path: `/${service.typeName}/${name}`, input, output })),
);
