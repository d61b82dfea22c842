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
import type { MessageTable } from "../../codec/message-table.ts";
import { randomMessage } from "../../codec/testing/random-message.ts";
import * as pb from "../../gen/etcdserverpb/rpc_pb.ts";
import {
  LeaseTimeToLiveResponseSchema,
  MemberListResponseSchema,
  RangeRequestSchema,
  RangeResponseSchema,
  TxnRequestSchema,
  TxnResponseSchema,
  WatchRequestSchema,
  WatchResponseSchema,
} from "../../gen/etcdserverpb/rpc_pb.ts";
import * as tables from "../../gen/tables/etcdserverpb/rpc.ts";
import { Prng } from "../../lib/prng.ts";
import { finish } from "../../lib/steps.ts";
import { parseCommon } from "./parse-common.ts";
import { parseDocument, parseMessage } from "./parse-message.ts";
import { ValueSplitter } from "./value-splitter.ts";
import { messageJson, writeMessage } from "./write-message.ts";

const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
const tableOf = (desc: DescMessage): MessageTable =>
  (tables as unknown as Record<string, MessageTable>)[`${desc.name}Schema`]!;
const written = (desc: DescMessage, parts: Uint8Array[]): string =>
  [...writeMessage(tableOf(desc), parts)].join("");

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

  it("writes random responses, integers of any size and values of any length as the library does", () => {
    const seed = 3;
    const prng = new Prng(seed);
    const check = (desc: DescMessage, bytes: Uint8Array) => {
      const expected = JSON.stringify(toJson(desc, fromBinary(desc, bytes)));
      const options = { camelCase: true };
      assert.equal(`${messageJson(tableOf(desc), [bytes], options)}`, expected, `seed ${seed}`);
      assert.equal([...writeMessage(tableOf(desc), [bytes], options)].join(""), expected, `seed ${seed}`);
    };
    for (const desc of schemasNamed("ResponseSchema")) {
      check(desc, toBinary(desc, randomMessage(prng, desc, { wide: true, depth: 2 })));
    }
    const checkRange = (init: Parameters<typeof create<typeof RangeResponseSchema>>[1]) =>
      check(RangeResponseSchema, toBinary(RangeResponseSchema, create(RangeResponseSchema, init)));
    for (let exponent = 0n; exponent < 64n; exponent++) {
      for (const value of [2n ** exponent, 10n ** (exponent % 20n)].flatMap((power) => [power - 1n, power])) {
        checkRange({ header: { clusterId: value, revision: BigInt.asIntN(64, -value) } });
      }
    }
    for (const length of [1, 2, 3, 1023, 1024, 1025, 73_700, 200_000]) {
      const value = Uint8Array.from({ length }, (_, at) => at * 37);
      checkRange({ kvs: [{ value, lease: 1n }, { value }], count: 2n });
    }
  });

  it("parses common JSON in one pass to the same bytes, and accepts nothing that is invalid", () => {
    const seed = 5;
    const prng = new Prng(seed);
    const isAccepted = (desc: DescMessage, text: string): boolean => {
      const actual = parseCommon(tableOf(desc), encode(text));
      if (actual === undefined) return false;
      assert.deepEqual(actual, finish(parseDocument(tableOf(desc), encode(text))), `${text} (seed ${seed})`);
      return true;
    };
    const put = { key: "YQ==", value: "QUJD".repeat(60), lease: "9223372036854775807", prev_kv: false };
    const common: readonly (readonly [DescMessage, JsonValue])[] = [
      [RangeRequestSchema, { key: "YWI=", rangeEnd: "", limit: 0, sort_order: "DESCEND", sortTarget: 0 }],
      [TxnRequestSchema, { compare: [{ version: "0" }, {}], success: [{ request_put: put }], failure: [] }],
      [WatchRequestSchema, { create_request: { filters: ["NODELETE", 0], fragment: true, watch_id: 12 } }],
      [pb.MemberAddRequestSchema, { peerURLs: ["http://a", ""] }],
      [pb.MemberRemoveRequestSchema, { ID: "18446744073709551615" }],
    ];
    const edits = [
      "",
      "",
      " ",
      ...'{}[],:"\\=019-.e_é\n\0',
      "null",
      '"key":"",',
      '"lease":1,',
      '"value":"",',
    ];
    for (const [desc, json] of common) {
      assert.ok(isAccepted(desc, JSON.stringify(json, undefined, 1)), desc.name);
      const text = JSON.stringify(json);
      for (let round = 0; round < 1_500; round++) {
        const at = prng.below(text.length + 1);
        isAccepted(
          desc,
          text.slice(0, at) + edits[prng.below(edits.length)] + text.slice(at + prng.below(2)),
        );
      }
    }
    for (const text of [
      '{"key":"","key":""}',
      '{"range_end":"","rangeEnd":""}',
      '{"limit":9223372036854775808}',
    ]) {
      assert.equal(isAccepted(RangeRequestSchema, text), false);
    }
    assert.equal(isAccepted(TxnRequestSchema, '{"compare":[{"version":1,"lease":1}]}'), false);
    for (const desc of schemasNamed("RequestSchema")) {
      isAccepted(desc, JSON.stringify(toJson(desc, randomMessage(prng, desc, { wide: false, depth: 2 }))));
    }
  });

  it("writes a large message in chunks", () => {
    const kvs = Array.from({ length: 5_000 }, (_, i) => ({
      key: encode(`key ${i}`),
      value: encode("value"),
    }));
    const bytes = toBinary(RangeResponseSchema, create(RangeResponseSchema, { kvs }));
    const chunks = [...writeMessage(tables.RangeResponseSchema, [bytes])];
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
      const actual = fromBinary(desc, finish(parseMessage(tableOf(desc), encode(JSON.stringify(json)))));
      assert.deepEqual(actual, fromJson(desc, json, { ignoreUnknownFields: true }));
    }
  });

  it("parses a message with many fields in steps", () => {
    const json = encode(JSON.stringify({ success: Array(5_000).fill({ requestRange: { key: "YQ==" } }) }));
    const steps = parseMessage(tables.TxnRequestSchema, json);
    let count = 0;
    let step = steps.next();
    for (; !step.done; step = steps.next()) count++;
    assert.ok(count > 20, `${count} steps`);
    assert.equal(fromBinary(TxnRequestSchema, step.value).success.length, 5_000);
  });

  it("rejects a very long number quickly", () => {
    const zeros = "0".repeat(50_000);
    const json = encode(`{"limit":1.${zeros}1${zeros}}`);
    const start = process.cpuUsage();
    assert.throws(
      () => finish(parseMessage(tables.RangeRequestSchema, json)),
      /invalid value for int64 field limit/,
    );
    const { user } = process.cpuUsage(start);
    assert.ok(user < 200_000, `took ${user} us of CPU time`);
  });

  it("rejects excessive nesting", () => {
    const deep = `${'{"success":[{"request_txn":'.repeat(50_000)}{}${"}]}".repeat(50_000)}`;
    const splitter = new ValueSplitter(1e9);
    assert.throws(() => [...splitter.push(encode(deep))], /exceeded max depth/);
  });
});

describe("ValueSplitter", () => {
  const values = [
    '{"a":[1,{"b":"}\\"]\\u00e9"}]}',
    "[]",
    '"x"',
    "-12.5e+3",
    "true",
    "null",
    "0",
    '{"é":"😀"}',
  ];

  it("finds the values however the body is chunked", () => {
    const seed = 7;
    const prng = new Prng(seed);
    const body = encode(` ${values.join(" \n")}`);
    for (let round = 0; round < 200; round++) {
      const splitter = new ValueSplitter(1_000);
      const found: string[] = [];
      for (let at = 0; at < body.length; ) {
        const end = at + 1 + prng.below(9);
        for (const value of splitter.push(body.slice(at, end))) found.push(new TextDecoder().decode(value));
        at = end;
      }
      const last = splitter.end();
      if (last) found.push(new TextDecoder().decode(last));
      assert.deepEqual(found, values, `seed ${seed}`);
    }
  });

  it("agrees with JSON.parse on what is valid", () => {
    const seed = 11;
    const prng = new Prng(seed);
    const alphabet = [
      "{",
      "}",
      "[",
      "]",
      ",",
      ":",
      '"',
      "a",
      "\\",
      "n",
      "u0041",
      "0",
      "1",
      "-",
      ".",
      "e",
      " ",
      "true",
      "null",
    ];
    for (let round = 0; round < 30_000; round++) {
      const text = Array.from(
        { length: 1 + prng.below(8) },
        () => alphabet[prng.below(alphabet.length)],
      ).join("");
      let isJson = true;
      try {
        JSON.parse(text);
      } catch {
        isJson = false;
      }
      let found: Uint8Array[] | undefined;
      try {
        const splitter = new ValueSplitter(1_000);
        found = [...splitter.push(encode(text))];
        const last = splitter.end();
        if (last) found.push(last);
      } catch {
        found = undefined;
      }
      if (isJson) assert.equal(found?.length, 1, `${text} (seed ${seed})`);
      else for (const value of found ?? []) JSON.parse(new TextDecoder().decode(value));
    }
  });

  it("rejects an oversized value", () => {
    const splitter = new ValueSplitter(10);
    assert.throws(() => [...splitter.push(encode('"0123456789'))], /larger than 10 bytes/);
  });
});
