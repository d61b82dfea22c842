import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as library from "@bufbuild/protobuf";
import { concatBytes } from "../lib/bytes.ts";
import { finish } from "../lib/steps.ts";
import { Prng } from "../lib/testing/prng.ts";
import { encodeCompactionRequest } from "./compaction.ts";
import {
  decode,
  encode,
  fromBinary,
  type MessageName,
  schemaOf,
  toBinary,
  toBinaryChunks,
} from "./messages.ts";
import { otherSchemas } from "./other-schemas.ts";
import { DecodeError } from "./protowire-read.ts";
import { schemas } from "./schemas.ts";
import type { PlainName } from "./services.ts";
import { forSeeds, randomBytes, randomMessage } from "./testing/random-message.ts";

/** Every message except the one with a map, which is never decoded. */
const names = Object.values({ ...otherSchemas, ...schemas })
  .flatMap((desc) => ("kind" in desc && desc.kind === "message" ? [desc.name as MessageName] : []))
  .filter((name) => name !== "HealthListResponse");

const randomEncoding = (random: Prng, name: MessageName): Uint8Array =>
  library.toBinary(schemaOf(name), randomMessage(random, schemaOf(name), { wide: true, depth: 2 }));

describe("messages", () => {
  it("round-trip whole, in chunks and as plain objects", () => {
    assert.ok(names.length > 120, `${names.length}`);
    forSeeds(4, (random) => {
      for (const name of names) {
        const bytes = randomEncoding(random, name);
        const message = fromBinary(name, bytes);
        assert.deepEqual(toBinary(name, message), bytes, name);
        assert.deepEqual(concatBytes(finish(toBinaryChunks(name, message))), bytes, name);
        assert.deepEqual(encode(name as PlainName, decode(name as PlainName, bytes)), bytes, name);
      }
    });
  });

  it("have .proto field names as plain objects, and the members of a oneof as fields", () => {
    const bytes = encode("WatchRequest", { cancel_request: { watch_id: 2n ** 64n - 1n } });
    assert.deepEqual(decode("WatchRequest", bytes), { cancel_request: { watch_id: -1n } });
  });

  it("reject a value of the wrong type, which an untyped caller can pass", () => {
    const cases: [PlainName, object, RegExp][] = [
      ["DeleteRangeRequest", { range_end: "b" }, /DeleteRangeRequest.range_end must be a Uint8Array/],
      ["RangeRequest", { sort_order: "DESCEND" }, /sort_order must be a number/],
      ["RangeRequest", { keys_only: "false" }, /keys_only must be a boolean/],
      ["MemberAddRequest", { peerURLs: "http://a" }, /peerURLs must be an array/],
      ["TxnRequest", { compare: ["a"] }, /compare must be an array, each item an object/],
    ];
    for (const [name, message, error] of cases) assert.throws(() => encode(name, message), error);
    assert.equal(encode("RangeRequest", { key: null } as object).length, 0);
  });

  it("truncate an integer that is too wide for its field", () => {
    const bytes = toBinary("HashKVResponse", {
      hash: -1,
      hashRevision: 2n ** 63n,
      header: { memberId: -1n },
    });
    const { hash, hashRevision, header } = fromBinary("HashKVResponse", bytes);
    assert.deepEqual([hash, hashRevision, header?.memberId], [2 ** 32 - 1, -(2n ** 63n), 2n ** 64n - 1n]);
  });

  it("encode long lists in chunks and enforce the element limit when decoding", () => {
    const name = "LeaseTimeToLiveResponse";
    const init = { ID: 7n, keys: Array.from({ length: 4_000 }, (_, i) => Uint8Array.of(i)) };
    const chunks = finish(toBinaryChunks(name, init));
    assert.ok(chunks.length > 3, `${chunks.length} chunks`);
    assert.deepEqual(concatBytes(chunks), toBinary(name, init));
    assert.equal(fromBinary(name, concatBytes(chunks), 4_000).keys.length, 4_000);
    assert.throws(() => fromBinary(name, concatBytes(chunks), 3_999), /keys has more than 3999 elements/);
  });

  it("merge concatenated encodings and skip unknown fields", () => {
    forSeeds(3, (random) => {
      for (const name of names) {
        const unknown = Uint8Array.of(0xfa, 0xff, 0x7f, 3, 1, 2, 3);
        const bytes = concatBytes([randomEncoding(random, name), unknown, randomEncoding(random, name)]);
        const expected = library.fromBinary(schemaOf(name), new Uint8Array(bytes), {
          readUnknownFields: false,
        });
        assert.deepEqual(fromBinary(name, bytes), expected, name);
      }
    });
  });

  it("skip a field with the wrong wire type and keep within a nested message, as protobuf-go does", () => {
    assert.equal(
      fromBinary("AuthRoleGrantPermissionRequest", Uint8Array.of(0x08, 0x02, 0x18, 0x01)).name,
      "",
    );
    const overrun = Uint8Array.of(0x12, 0x02, 0x12, 0x02, 0x18, 0x01);
    assert.throws(() => fromBinary("AuthRoleGrantPermissionRequest", overrun), DecodeError);
  });

  it("either decode or throw DecodeError for arbitrary input", () => {
    const random = new Prng(7);
    let rejected = 0;
    for (let round = 0; round < 20; round++) {
      for (const name of names) {
        try {
          toBinary(name, fromBinary(name, randomBytes(random, random.below(40))));
        } catch (error) {
          assert.ok(error instanceof DecodeError, `${name}: ${error}`);
          rejected++;
        }
      }
    }
    assert.ok(rejected > 100);
  });

  it("encode a map as the library does", () => {
    const init = { statuses: { "": { status: 0 }, kv: { status: 1 } } } as const;
    const desc = schemaOf("HealthListResponse");
    assert.deepEqual(
      toBinary("HealthListResponse", init),
      library.toBinary(desc, library.create(desc, init)),
    );
  });

  it("equal those of the hand-written codec for compaction", () => {
    assert.deepEqual(
      encodeCompactionRequest(2 ** 40),
      toBinary("CompactionRequest", { revision: 2n ** 40n }),
    );
  });
});
