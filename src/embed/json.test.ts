/** The calls that store JSON write what they were given, or nothing. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { runInNewContext } from "node:vm";
import { op } from "../client/entry/client.ts";
import { Etcd } from "./index.ts";

describe("stored JSON", { timeout: 60_000 }, () => {
  let etcd: Etcd;
  before(async () => {
    etcd = await Etcd.start({ memory: true, listenClientUrls: [] });
  });
  after(() => etcd.close());

  const touch = () => etcd.client.kv.updateJson<object>("record", (record) => ({ ...record, seen: true }));

  it("is not updated if another field would change", async () => {
    const { kv } = etcd.client;
    const fields = [
      "9007199254740993",
      "-1234567890123456789",
      "1000000000000000000000",
      "0.1234567890123456789",
      "9007199254740993.0",
      "1e400",
      "1e-400",
      "-0.0",
      '["\\\\", {"deep": [12345678901234567890]}]',
      '{"a": 1, "b": {"a": 2}, "\\u0061": 3}',
    ];
    const values = [...fields.map((field) => `{"f": ${field}}`), '{"f":"\xe9"}'];
    for (const value of values.map((text) => Buffer.from(text, "latin1"))) {
      await kv.put("record", value);
      await assert.rejects(
        touch(),
        { name: "TypeError", message: /"record" has .* Use update\(\)/ },
        `${value}`,
      );
      assert.equal((await kv.updateJson("record", () => undefined)) === undefined, false);
      assert.deepEqual([...(await kv.get("record"))!.valueBytes], [...value]);
    }
  });

  it("is updated if only the spelling changes", async () => {
    const fields = [
      "[1.10, 1.0, 1e21, 15E-1, 0.00, 0e9, 100e-2, 0.000000120, -2.50, 9007199254740992, true, false]",
      '"\\"12345678901234567890: \\u00e9 \\ud800 \uFFFD"',
      '[{"a": 1}, {"a": {"a": 2}, "b": "a"}]',
      JSON.stringify('"'.repeat(500_000)),
      JSON.stringify(Array.from({ length: 600 }, (_, at) => Math.sin(at) * 10 ** (at - 300))),
    ];
    for (const field of fields) {
      await etcd.client.kv.put("record", `{"f": ${field}}`);
      assert.deepEqual(await touch(), { f: JSON.parse(field), seen: true });
    }
  });

  it("rejects values that JSON.stringify would replace, in every call", async () => {
    const { kv } = etcd.client;
    const values: unknown[] = [
      Number.NaN,
      Number.NEGATIVE_INFINITY,
      Object(Number.NaN),
      new Map([[1, 2]]),
      runInNewContext("new Set([1])"),
      new WeakMap(),
      Uint8Array.of(1),
      new ArrayBuffer(1),
      new Date(Number.NaN),
      Object.assign(new Error("lost"), { code: 1 }),
      Promise.resolve(1),
      /lost/,
      Symbol("lost"),
      [undefined],
      [() => 1],
      { toJSON: () => Number.NaN },
    ];
    const expected = { name: "TypeError", message: /serializable as JSON, got .* at value\["field"\]/ };
    for (const field of values) {
      await assert.rejects(kv.putJson("lossy", { field }), expected);
      await assert.rejects(
        kv.updateJson("lossy", () => ({ field })),
        expected,
      );
      assert.throws(() => op.putJson("lossy", { field }), expected);
    }
    await assert.rejects(kv.putJson("lossy", Number.NaN), TypeError);
    assert.equal(await kv.get("lossy"), undefined);
  });

  it("accepts dates, instances and fields without data", async () => {
    class Point {
      x = 1;
      move = () => this.x++;
    }
    const value = {
      at: new Date(0),
      url: new URL("a:b"),
      point: new Point(),
      none: undefined,
      empty: [{}, null],
    };
    await etcd.client.kv.putJson("plain", value);
    assert.equal((await etcd.client.kv.get("plain"))?.value, JSON.stringify(value));
  });
});
