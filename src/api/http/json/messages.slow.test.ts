import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  create,
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonValue,
  toBinary,
  toJson,
} from "@bufbuild/protobuf";
import * as pb from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import {
  LeaseTimeToLiveResponseSchema,
  MemberListResponseSchema,
  RangeRequestSchema,
  RangeResponseSchema,
  TxnRequestSchema,
  TxnResponseSchema,
  WatchRequestSchema,
  WatchResponseSchema,
} from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import { randomMessage } from "../../../codec/testing/random-message.ts";
import { decodeTxnRequest } from "../../../codec/txn-request.ts";
import { finish } from "../../../lib/steps.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import { parseInSteps } from "./parse-in-steps.ts";
import { parseDocument } from "./requests.ts";
import { writeMessage } from "./responses.ts";
import { ValueSplitter } from "./value-splitter.ts";

const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
const parse = (desc: DescMessage, text: string) => parseDocument(desc, encode(text), 4 * 1024 * 1024);
const written = (desc: DescMessage, parts: Uint8Array[]): string => [...writeMessage(desc, parts)].join("");

/** Sample responses that cover every kind of field. */
const responses: readonly (readonly [DescMessage, JsonValue])[] = [
  [RangeResponseSchema, {}],
  [
    RangeResponseSchema,
    {
      header: { cluster_id: "18446744073709551615", member_id: "1", revision: "9223372036854775807" },
      kvs: [
        { key: "AA==", create_revision: "1", mod_revision: "4503599627370496", version: "128", lease: "-1" },
        { key: "YQ==", value: "Yg==" },
        {},
      ],
      more: true,
      count: "3",
    },
  ],
  [LeaseTimeToLiveResponseSchema, { ID: "7", TTL: "-1", keys: ["YQ==", ""] }],
  [
    MemberListResponseSchema,
    { members: [{ ID: "1", name: 'a"\n\u0001é\u{1f600}', peerURLs: ["x", ""], isLearner: true }] },
  ],
  [
    TxnResponseSchema,
    {
      succeeded: true,
      responses: [
        { response_put: {} },
        { response_range: { kvs: [{ key: "YQ==" }] } },
        { response_txn: { responses: [{ response_delete_range: { deleted: "2", prev_kvs: [{}] } }] } },
      ],
    },
  ],
  [
    WatchResponseSchema,
    { watch_id: "-1", canceled: true, events: [{ type: "DELETE", kv: { key: "YQ==" } }, { prev_kv: {} }] },
  ],
];

describe("JSON transcoding", () => {
  it("writes the same JSON as the protobuf library, however the input is split", () => {
    const seed = 20_261_121;
    const prng = new Prng(seed);
    for (const [desc, json] of responses) {
      const bytes = toBinary(desc, fromJson(desc, json));
      const expected = JSON.stringify(toJson(desc, fromBinary(desc, bytes), { useProtoFieldName: true }));
      assert.equal(written(desc, [bytes]), expected);
      for (let round = 0; round < 20; round++) {
        const splits = Array.from({ length: 4 }, () => prng.below(bytes.length + 1)).sort((a, b) => a - b);
        const parts = [0, ...splits].map((start, i) => bytes.subarray(start, splits[i]));
        assert.equal(written(desc, parts), expected, `seed ${seed}`);
      }
    }
  });

  const schemasNamed = (suffix: string) =>
    Object.entries(pb).flatMap(([name, desc]) => (name.endsWith(suffix) ? [desc as DescMessage] : []));

  it("writes random responses and values of any length as the library does", () => {
    const seed = 3;
    const prng = new Prng(seed);
    const check = (desc: DescMessage, bytes: Uint8Array) => {
      const expected = JSON.stringify(toJson(desc, fromBinary(desc, bytes)));
      assert.equal([...writeMessage(desc, [bytes], { camelCase: true })].join(""), expected, `seed ${seed}`);
    };
    for (const desc of schemasNamed("ResponseSchema")) {
      check(desc, toBinary(desc, randomMessage(prng, desc, { wide: true, depth: 2 })));
    }
    const checkRange = (init: Parameters<typeof create<typeof RangeResponseSchema>>[1]) =>
      check(RangeResponseSchema, toBinary(RangeResponseSchema, create(RangeResponseSchema, init)));
    for (const length of [1, 8000, 16_384, 16_385, 200_000]) {
      const value = Uint8Array.from({ length }, (_, at) => at * 37);
      checkRange({ kvs: [{ value, lease: 1n }, { value }], count: 2n });
    }
  });

  it("follows protojson where the library differs from it", () => {
    const limitOf = (members: string) =>
      fromBinary(RangeRequestSchema, finish(parse(RangeRequestSchema, `{${members}}`))).limit;
    assert.equal(limitOf('"limit":9223372036854775807'), 2n ** 63n - 1n);
    assert.equal(limitOf('"limit": -9.007199254740993e15'), -(2n ** 53n) - 1n);
    assert.equal(limitOf('"limit":9.223e18'), 9_223_000_000_000_000_000n);
    assert.equal(limitOf('"limit":"120e-1","x":1,"x":2'), 12n);
    const integers = ['""', '" 1"', '"0x10"', '"01"', '"125e-1"', "[1]", "1.00000000000000001", "1e19"];
    const others = ['"key":"YQ="', '"key":"Y Q"', '"key":1234567890123456', '"key":"","key":""'];
    for (const members of [...integers.map((text) => `"limit":${text}`), ...others])
      assert.throws(() => limitOf(members), /invalid JSON request/, members);
    const txn = '{"success":[{"request_put":null,"request_range":{}}]}';
    const { success } = fromBinary(TxnRequestSchema, finish(parse(TxnRequestSchema, txn)));
    assert.equal(success[0]!.request.case, "requestRange");
  });

  it("writes a large message in chunks", () => {
    const kvs = Array.from({ length: 5_000 }, (_, i) => ({
      key: encode(`key ${i}`),
      value: encode("value"),
    }));
    const bytes = toBinary(RangeResponseSchema, create(RangeResponseSchema, { kvs }));
    const chunks = [...writeMessage(RangeResponseSchema, [bytes])];
    assert.ok(chunks.length > 5);
    assert.equal(JSON.parse(chunks.join("")).kvs.length, 5_000);
  });

  it("parses JSON as the protobuf library does", () => {
    const requests: readonly (readonly [DescMessage, JsonValue])[] = [
      [
        RangeRequestSchema,
        { key: "YQ==", rangeEnd: "Yg", limit: "100", sort_order: "DESCEND", sortTarget: 3 },
      ],
      [RangeRequestSchema, { key: "-_8=", revision: -5, serializable: true, keys_only: false, limit: null }],
      [RangeRequestSchema, { key: "+/8", what: { is: ["this", { x: '"}' }, -1.5e3, null] } }],
      [
        TxnRequestSchema,
        {
          compare: [{ key: "YQ==", target: "VERSION", result: "NOT_EQUAL", version: 0 }],
          success: [{ request_put: { key: "YQ==", value: "", lease: "9007199254740993" } }],
          failure: [{ requestTxn: { success: [{ requestRange: {} }] } }],
        },
      ],
      [WatchRequestSchema, { create_request: { filters: ["NODELETE", 0, "NOSUCH"], fragment: true } }],
    ];
    for (const [desc, json] of requests) {
      const actual = fromBinary(desc, finish(parse(desc, JSON.stringify(json))));
      assert.deepEqual(actual, fromJson(desc, json, { ignoreUnknownFields: true }));
    }
  });

  it("parses a message with many fields in steps", () => {
    const json = JSON.stringify({ success: Array(5_000).fill({ requestRange: { key: "YQ==" } }) });
    const steps = parse(TxnRequestSchema, json);
    let count = 0;
    let step = steps.next();
    for (; !step.done; step = steps.next()) count++;
    assert.ok(count > 20, `${count} steps`);
    assert.equal(fromBinary(TxnRequestSchema, step.value).success.length, 5_000);
  });

  it("passes a request with many values to JSON.parse in batches", () => {
    const unknown = Array.from({ length: 10_000 }, (_, i) => `"x${i}":1`);
    const filters = Array.from({ length: 20_000 }, (_, i) => (i % 3 === 0 ? 0 : 1));
    const json = `{"create_request":{${unknown},"filters":[${filters}],"watch_id":9007199254740993}}`;
    const original = JSON.parse;
    let longest = 0;
    JSON.parse = (text, reviver) => {
      longest = Math.max(longest, text.length);
      return original(text, reviver);
    };
    try {
      const { requestUnion } = fromBinary(WatchRequestSchema, finish(parse(WatchRequestSchema, json)));
      const expected = create(pb.WatchCreateRequestSchema, { filters, watchId: 2n ** 53n + 1n });
      assert.deepEqual(requestUnion.value, expected);
    } finally {
      JSON.parse = original;
    }
    assert.ok(longest < 40_000, `${longest} characters`);
  });

  it("accepts and rejects the same text in batches as JSON.parse does at once", () => {
    const seed = 11;
    const prng = new Prng(seed);
    const valid =
      '{"a":[1,[ ],{"b":"]\\",","__proto__":[2,{}]},[[3,4],5]],"7":{"c":null,"c":[true]},"d":{  }}';
    const outcome = (run: () => unknown) => {
      try {
        return JSON.stringify(run());
      } catch {
        return "invalid";
      }
    };
    for (let round = 0; round < 3_000; round++) {
      const at = 1 + prng.below(valid.length - 2);
      const inserted = ["", ",", " ", "[]", "[0,0]", "]", "}", ":", "1"][prng.below(9)];
      const mutated = valid.slice(0, at) + inserted + valid.slice(at + prng.below(2));
      const splitter = new ValueSplitter(1_000);
      const text = new TextDecoder().decode(splitter.push(encode(mutated)).next().value?.bytes);
      assert.equal(
        outcome(() => finish(parseInSteps(text, JSON.parse, 1 + prng.below(12)))),
        outcome(() => JSON.parse(text)),
        `seed ${seed}: ${text}`,
      );
    }
  });

  it("rejects a very long number quickly", () => {
    const zeros = "0".repeat(50_000);
    const json = `{"limit":1.${zeros}1${zeros}}`;
    const start = process.cpuUsage();
    assert.throws(() => finish(parse(RangeRequestSchema, json)), /invalid value for int64 field limit/);
    const { user } = process.cpuUsage(start);
    assert.ok(user < 200_000, `took ${user} us of CPU time`);
  });

  it("rejects excessive nesting", () => {
    const deep = `${'{"success":[{"request_txn":'.repeat(50_000)}{}${"}]}".repeat(50_000)}`;
    const splitter = new ValueSplitter(1e9);
    assert.throws(() => [...splitter.push(encode(deep))], /exceeded max depth/);
    const nested = (depth: number) =>
      finish(
        parse(TxnRequestSchema, `${'{"success":[{"request_txn":'.repeat(depth)}{}${"}]}".repeat(depth)}`),
      );
    decodeTxnRequest(nested(500));
    assert.throws(() => nested(501), { code: 3, message: /exceeded maximum recursion depth/ });
  });
});

describe("ValueSplitter", () => {
  const values = ['{"a":[1,{"b":"}\\"]\\u00e9"}]}', "{}", '{"\\\\":"{"}', '{"é":"😀"}'];

  it("finds the values however the body is chunked", () => {
    const seed = 7;
    const prng = new Prng(seed);
    const body = encode(` ${values.join(" \n")}`);
    for (let round = 0; round < 200; round++) {
      const splitter = new ValueSplitter(1_000);
      const found: string[] = [];
      for (let at = 0; at < body.length;) {
        const end = at + 1 + prng.below(9);
        for (const text of splitter.push(body.slice(at, end)))
          found.push(new TextDecoder().decode(text!.bytes));
        at = end;
      }
      splitter.end();
      assert.deepEqual(found, values, `seed ${seed}`);
    }
  });

  it("rejects an object with too many bytes or values", () => {
    const push = (text: string) => [...new ValueSplitter(64).push(encode(text))];
    assert.throws(() => push(`{"${"a".repeat(64)}`), /larger than 64 bytes/);
    assert.throws(() => push('{"a":[{},{}]}'), /larger than 4 values/);
  });
});
