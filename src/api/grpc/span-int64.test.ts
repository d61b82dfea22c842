import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Attributes } from "@opentelemetry/api";
import { ProtobufTraceSerializer } from "@opentelemetry/otlp-transformer";
import { type ReadableSpan, TracerProvider } from "@opentelemetry/sdk-trace";
import { joinInt64s, splitInt64 } from "./span-int64.ts";

/** Returns the SDK's export request for one span. Only the attributes vary between calls. */
function requestWith(attributes: Attributes): Buffer {
  const idGenerator = { generateTraceId: () => "1".repeat(32), generateSpanId: () => "2".repeat(16) };
  const tracer = new TracerProvider({ idGenerator }).getTracer("test");
  const span = tracer.startSpan("lease_revoke", { attributes, startTime: [1, 0] });
  span.end([2, 0]);
  return Buffer.from(ProtobufTraceSerializer.serializeRequest([span as unknown as ReadableSpan])!);
}

function joinedRequestWith(id: bigint): Buffer {
  const request = requestWith({ key: "k", id: splitInt64(id), ttl: 5, read_only: true });
  return Buffer.from(joinInt64s(request));
}

describe("64-bit span attributes", () => {
  for (const id of [0n, 1234n, -1n, 2n ** 31n, 2n ** 32n, -(2n ** 63n)]) {
    it(`encodes ${id} as the SDK encodes that number, and changes nothing else`, () => {
      const expected = requestWith({ key: "k", id: Number(id), ttl: 5, read_only: true });
      assert.deepEqual(joinedRequestWith(id), expected);
    });
  }

  it("does not round an integer that a double cannot hold", () => {
    const intValueField = "18" + "ffffffffffffffff7f";
    assert.ok(joinedRequestWith(2n ** 63n - 1n).includes(intValueField, 0, "hex"));
  });
});
