import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { ClusterId, MemberId } from "../lib/ids.ts";
import { MetadataSchema } from "./gen/etcdserverpb/etcdserver_pb.ts";
import { decodeLogMetadata, encodeLogMetadata } from "./log-metadata.ts";

describe("WAL metadata", () => {
  const numbers = [0n, 1n, 127n, 128n, 2n ** 32n, 2n ** 53n + 1n, 2n ** 63n, 2n ** 64n - 1n];
  for (const NodeID of numbers) {
    it(`matches the generated code: member ${NodeID}`, () => {
      for (const ClusterID of numbers) {
        const expected = toBinary(MetadataSchema, create(MetadataSchema, { NodeID, ClusterID }));
        const ids = { nodeId: NodeID as MemberId, clusterId: ClusterID as ClusterId };
        assert.deepEqual(encodeLogMetadata(ids), expected);
        assert.deepEqual(decodeLogMetadata(expected), ids);
        assert.equal(fromBinary(MetadataSchema, encodeLogMetadata(ids)).ClusterID, ClusterID);
      }
    });
  }

  it("decodes absent IDs as zero", () => {
    assert.deepEqual(decodeLogMetadata(Uint8Array.of(0x1a, 1, 7)), { nodeId: 0n, clusterId: 0n });
  });
});
