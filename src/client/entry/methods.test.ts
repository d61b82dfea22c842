import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as generated from "../../codec/gen/etcdserverpb/rpc_pb.ts";
import { Admin } from "../../codec/gen/etclitepb/admin_pb.ts";
import { Explore } from "../../codec/gen/etclitepb/explore_pb.ts";
import * as methods from "./methods.ts";

/** Hash is a legacy etcd RPC. The others serve only the console. */
const leftOut = [
  "hash",
  "listLevel",
  "findKeys",
  "listRecoveryPoints",
  "defragmentMember",
  "transferLeadership",
];

describe("the exported method descriptors", () => {
  it("match the service definitions", () => {
    const { Auth, Cluster, KV, Lease, Maintenance, Watch } = generated;
    const wanted = [Admin, Auth, Cluster, Explore, KV, Lease, Maintenance, Watch].flatMap((service) =>
      service.methods
        .filter(({ localName }) => !leftOut.includes(localName))
        .map(({ name, localName, methodKind }) => `${localName}: ${methodKind} ${service.typeName}/${name}`),
    );
    const found = Object.values(methods).flatMap((service) =>
      Object.entries(service).map(([name, { path, kind }]) => `${name}: ${kind} ${path.slice(1)}`),
    );
    assert.deepEqual(found.toSorted(), wanted.toSorted());
  });
});
