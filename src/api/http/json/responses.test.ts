import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { it } from "node:test";
import { PutResponseSchema } from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import { encode } from "../../../codec/messages.ts";
import { writeMessage } from "./responses.ts";

it("converts a large value in small chunks, wherever its message is split", () => {
  for (const length of [500_000, 500_001, 500_002]) {
    const value = randomBytes(length);
    const message = encode("PutResponse", { prev_kv: { value } });
    const parts = [message.subarray(0, 1000), new Uint8Array(0), message.subarray(1000)];
    const chunks = [...writeMessage(PutResponseSchema, parts)];

    assert.equal(JSON.parse(Buffer.concat(chunks).toString()).prev_kv.value, value.toString("base64"));
    assert.ok(chunks.every((chunk) => chunk.length < 100_000));
  }
});
