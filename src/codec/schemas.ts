/** The descriptors of etcd's main API, which `messages.ts` loads on first use. */
import * as auth from "./gen/authpb/auth_pb.ts";
import * as rpc from "./gen/etcdserverpb/rpc_pb.ts";
import * as kv from "./gen/mvccpb/kv_pb.ts";

export const schemas = { ...auth, ...kv, ...rpc };
