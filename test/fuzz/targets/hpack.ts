/** HPACK header blocks of one connection, each prefixed with a one-byte length. */
import assert from "node:assert/strict";
import { HpackDecoder } from "../../../src/transport/hpack/decoder.ts";
import { encodeFields, type Field } from "../../../src/transport/hpack/encoder.ts";
import { HpackError } from "../../../src/transport/hpack/huffman.ts";
import { StreamError } from "../../../src/transport/http2/protocol.ts";
import { parseRequestHead } from "../../../src/transport/http2/request-head.ts";
import { grpcFields } from "../../../src/transport/testing/raw-client.ts";
import { catchExpected, type Target } from "../target.ts";

const options = { tableBytes: 4096, maxListBytes: 64 * 1024 };

function withLength(block: Uint8Array): Uint8Array {
  return Uint8Array.of(block.length, ...block);
}

export function open(): Target {
  const call = encodeFields(grpcFields("/etcdserverpb.KV/Range"));
  // RFC 7541, C.4: Huffman coding and the dynamic table.
  const remembered = Buffer.from("828684418cf1e3c2e5f23a6ba0ab90f4ff", "hex");
  const again = Buffer.from("828684be5886a8eb10649cbf", "hex");
  const timeout = encodeFields([...grpcFields("/a/b"), ["grpc-timeout", "5S"], ["authorization", "token"]]);
  return {
    seeds: [
      withLength(call),
      withLength(timeout),
      Buffer.concat([withLength(remembered), withLength(again)]),
      Buffer.concat([withLength(Uint8Array.of(0x3f, 0xe1, 0x1f)), withLength(call)]),
    ],
    dictionary: [Uint8Array.of(0x20), Uint8Array.of(0x3f, 0xe1, 0x1f), Uint8Array.of(0xbe), ":path", "te"],
    run(input) {
      const decoder = new HpackDecoder(options);
      const block = Buffer.from(input);
      for (let at = 0; at < block.length;) {
        const end = Math.min(at + 1 + block[at]!, block.length);
        const list = catchExpected([HpackError], () => decoder.decode(block, at + 1, end));
        if (list === undefined) return;
        at = end;
        const { table } = decoder;
        assert.ok(table.sizeBytes <= table.limitBytes, "the dynamic table exceeds its limit");
        assert.ok(list.fields.every((text) => typeof text === "string"));
        catchExpected([StreamError], () => parseRequestHead(1, list.fields));
        checkEncoder(list.fields);
      }
    },
  };
}

/** Checks that decoded fields survive an encoding round trip. */
function checkEncoder(fields: readonly string[]): void {
  const pairs: Field[] = [];
  for (let at = 0; at < fields.length; at += 2) pairs.push([fields[at]!, fields[at + 1]!]);
  const block = Buffer.from(encodeFields(pairs));
  assert.deepEqual(new HpackDecoder(options).decode(block, 0, block.length).fields, fields);
}
