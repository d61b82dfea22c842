import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decode, encode } from "../../../../codec/messages.ts";
import { nestedTxn } from "../../../../codec/testing/nested-txn.ts";
import { ProxyNamespace } from "./namespace.ts";
import { rangeRequest, txnRequest } from "./shapes.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");
const text = (value: Uint8Array | undefined): string => Buffer.from(value ?? []).toString("latin1");

describe("ProxyNamespace", () => {
  it("prefixes keys and limits open ranges to the namespace", () => {
    // The prefix, the input key and range end, and the expected key and range end.
    const cases: [prefix: string, key: string, end: string, key: string, end: string][] = [
      ["pfx/", "a", "", "pfx/a", ""],
      ["pfx/", "abc", "def", "pfx/abc", "pfx/def"],
      ["pfx/", "abc", "\0", "pfx/abc", "pfx0"],
      ["\x7f", "abc", "\0", "\x7fabc", "\x80"],
    ];
    for (const [prefix, key, end, expectedKey, expectedEnd] of cases) {
      const message = encode("RangeRequest", { key: bytes(key), range_end: bytes(end), limit: 7n });
      const edited = decode("RangeRequest", new ProxyNamespace(prefix).edit(message, rangeRequest));
      assert.deepEqual(
        [text(edited.key), text(edited.range_end), edited.limit],
        [expectedKey, expectedEnd, 7n],
      );
    }
  });

  it("pauses in a nested transaction whose lists are all short", () => {
    const message = encode(
      "TxnRequest",
      nestedTxn(10_000, () => ({ request_txn: {} })),
    );
    const pauses = [...new ProxyNamespace("p").editLarge(message, txnRequest)];
    assert.ok(pauses.length >= 40, `${pauses.length} pauses`);
  });

  it("preserves unknown fields", () => {
    // Field 100, a varint, before and after the key.
    const unknown = Uint8Array.of(0xa0, 0x06, 0x05);
    const message = Buffer.concat([unknown, encode("RangeRequest", { key: bytes("k") }), unknown]);
    const edited = new ProxyNamespace("p").edit(message, rangeRequest);
    assert.equal(text(edited), text(Buffer.concat([unknown, bytes("\x0a\x02pk"), unknown])));
  });
});
