/**
 * The descriptors that most processes never need. They would add about half to the time that `schemas.ts`
 * takes to load.
 */
import * as raftInternal from "./gen/etcdserverpb/raft_internal_pb.ts";
import * as admin from "./gen/etclitepb/admin_pb.ts";
import * as explore from "./gen/etclitepb/explore_pb.ts";
import * as join from "./gen/etclitepb/join_pb.ts";
import * as health from "./gen/grpc/health/v1/health_pb.ts";
import * as reflection from "./gen/grpc/reflection/v1/reflection_pb.ts";
import * as lease from "./gen/leasepb/lease_pb.ts";
import * as membership from "./gen/membershippb/membership_pb.ts";
import * as election from "./gen/v3electionpb/v3election_pb.ts";
import * as lock from "./gen/v3lockpb/v3lock_pb.ts";

export const otherSchemas = {
  ...admin,
  ...election,
  ...explore,
  ...health,
  ...join,
  ...lease,
  ...lock,
  ...membership,
  ...raftInternal,
  ...reflection,
};
