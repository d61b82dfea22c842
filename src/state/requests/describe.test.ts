import assert from "node:assert/strict";
import { it } from "node:test";
import { type RangeRequest, SortOrder, SortTarget, type TxnRequest } from "../../codec/kv.ts";
import type { LeaseId } from "../../lib/ids.ts";
import { requestKinds } from "./all-kinds.ts";
import { textOf } from "./describe.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const put = (key: string, value: string) => ({
  key: bytes(key),
  value: bytes(value),
  lease: 0n as LeaseId,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
});
const range: RangeRequest = {
  key: bytes("a\n\xff"),
  rangeEnd: new Uint8Array([0]),
  limit: 3,
  revision: 0,
  sortOrder: SortOrder.descend,
  sortTarget: SortTarget.mod,
  serializable: true,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
};

it("logs the size of a value instead of the value", () => {
  assert.equal(textOf(requestKinds.put, put("k", "secret")), 'put:<key:"k" value_size:6>');
  const txn: TxnRequest = {
    compare: [{ result: 0, target: 3, key: bytes("k"), rangeEnd: bytes(""), operand: bytes("secret") }],
    success: [{ kind: "put", put: put("k", "secret") }],
    failure: [{ kind: "txn", txn: { compare: [], success: [{ kind: "range", range }], failure: [] } }],
  };
  const inner = textOf(requestKinds.range, range).slice("range:<".length, -1);
  assert.equal(
    textOf(requestKinds.txn, txn),
    'txn:<compare:<target:VALUE key:"k" value_size:6> success:<request_put:<key:"k" value_size:6>> ' +
      `failure:<request_txn:<compare:<> success:<request_range:<${inner}>> failure:<>>>>`,
  );
});

it("uses protobuf field names and omits default values", () => {
  assert.equal(
    textOf(requestKinds.range, range),
    'range:<key:"a\\n\\303\\277" range_end:"\\000" limit:3 sort_order:DESCEND sort_target:MOD serializable:true>',
  );
  assert.equal(
    textOf(requestKinds.leaseGrant, { ttlSeconds: 5, id: 255n }),
    "lease_grant:<ttl:5-second id:00000000000000ff>",
  );
  assert.equal(textOf(requestKinds.alarm, {}), "alarm:<>");
});

it("truncates long texts", () => {
  const text = textOf(requestKinds.put, put("k".repeat(10_000), ""));
  assert.equal(text.length, 4096 + 3);
  const success = Array(100).fill({ kind: "put", put: put("k".repeat(100_000), "") });
  assert.ok(requestKinds.txn.describe({ compare: [], success, failure: [] }).length < 3 * 4096);
});
