/** The generated descriptors of the served messages. Importing this file loads `@bufbuild/protobuf`. */
import { createRegistry, type DescMessage } from "@bufbuild/protobuf";
import type { MessageTable } from "../../codec/message-table.ts";
import { file_etcdserverpb_rpc } from "../../gen/etcdserverpb/rpc_pb.ts";
import { file_etclitepb_explore } from "../../gen/etclitepb/explore_pb.ts";
import { file_grpc_health_v1_health } from "../../gen/grpc/health/v1/health_pb.ts";
import { file_grpc_reflection_v1_reflection } from "../../gen/grpc/reflection/v1/reflection_pb.ts";
import { file_v3electionpb_v3election } from "../../gen/v3electionpb/v3election_pb.ts";
import { file_v3lockpb_v3lock } from "../../gen/v3lockpb/v3lock_pb.ts";

const registry = createRegistry(
  file_etcdserverpb_rpc,
  file_etclitepb_explore,
  file_grpc_health_v1_health,
  file_grpc_reflection_v1_reflection,
  file_v3electionpb_v3election,
  file_v3lockpb_v3lock,
);

export const schemaOf = ({ typeName }: MessageTable): DescMessage => registry.getMessage(typeName)!;
