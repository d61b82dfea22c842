/** All gRPC methods of the server, with their @bufbuild/protobuf descriptors. */
import assert from "node:assert/strict";
import { methods as served } from "../../src/api/grpc/services.ts";
import * as pb from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Admin } from "../../src/codec/gen/etclitepb/admin_pb.ts";
import { Explore } from "../../src/codec/gen/etclitepb/explore_pb.ts";
import { Health } from "../../src/codec/gen/grpc/health/v1/health_pb.ts";
import { ServerReflection } from "../../src/codec/gen/grpc/reflection/v1/reflection_pb.ts";
import { ServerReflection as AlphaReflection } from "../../src/codec/gen/grpc/reflection/v1alpha/reflection_pb.ts";
import { Election } from "../../src/codec/gen/v3electionpb/v3election_pb.ts";
import { Lock } from "../../src/codec/gen/v3lockpb/v3lock_pb.ts";

const services = [
  pb.KV,
  pb.Watch,
  pb.Lease,
  pb.Cluster,
  pb.Maintenance,
  pb.Auth,
  Lock,
  Election,
  Health,
  Explore,
  Admin,
  ServerReflection,
  AlphaReflection,
];

export const methods = services.flatMap((service) =>
  service.methods.map(({ name, input, output, methodKind }) => ({
    path: `/${service.typeName}/${name}`,
    input,
    output,
    isUnary: methodKind === "unary",
  })),
);

const pathsOf = (list: readonly { readonly path: string }[]) => list.map(({ path }) => path).sort();
assert.deepEqual(pathsOf(methods), pathsOf(served), "the fuzzer must cover every method of the server");
