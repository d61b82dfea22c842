/** The parts of `@bufbuild/protobuf` and the generated descriptors that `messages.ts` loads on first use. */
import * as auth from "../gen/authpb/auth_pb.ts";
import * as raftInternal from "../gen/etcdserverpb/raft_internal_pb.ts";
import * as rpc from "../gen/etcdserverpb/rpc_pb.ts";
import * as explore from "../gen/etclitepb/explore_pb.ts";
import * as join from "../gen/etclitepb/join_pb.ts";
import * as health from "../gen/grpc/health/v1/health_pb.ts";
import * as reflection from "../gen/grpc/reflection/v1/reflection_pb.ts";
import * as lease from "../gen/leasepb/lease_pb.ts";
import * as membership from "../gen/membershippb/membership_pb.ts";
import * as kv from "../gen/mvccpb/kv_pb.ts";
import * as election from "../gen/v3electionpb/v3election_pb.ts";
import * as lock from "../gen/v3lockpb/v3lock_pb.ts";

export { create, fromBinary, ScalarType, toBinary } from "@bufbuild/protobuf";

/** `Member` is the only message name that two packages share. The one in `rpc` wins. */
export const schemas = {
  ...auth,
  ...election,
  ...explore,
  ...health,
  ...join,
  ...kv,
  ...lease,
  ...lock,
  ...membership,
  ...raftInternal,
  ...reflection,
  ...rpc,
};
