import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decodeRaftRequest } from "./raft-internal.ts";
import { encodeV2Request } from "./testing/v2-request.ts";

const request = { method: "PUT", path: "/0/version", value: "3.5.0" };

describe("a v2 API request", () => {
  for (const method of ["PUT", "POST", "DELETE", "QGET", "SYNC"]) {
    it(`is recognized as a bare entry (${method})`, () => {
      const v2 = { ...request, method };
      assert.deepEqual(decodeRaftRequest(encodeV2Request(v2)).body, { kind: "v2", v2 });
    });
  }

  it("is recognized as a field of an InternalRaftRequest", () => {
    const inner = encodeV2Request(request);
    const entry = Uint8Array.of(0x08, 1, 0x12, inner.length, ...inner);
    assert.deepEqual(decodeRaftRequest(entry).body, { kind: "v2", v2: request });
  });
});
