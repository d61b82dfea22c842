/**
 * Compares the reference model with a real etcd by sending the same random requests to both, through etcd's
 * JSON gateway. Run it manually when the model changes; see README.md.
 *
 * bun test/framework/model/against-etcd.ts http://127.0.0.1:2379 [seed] [requests]
 *
 * The server must be an empty etcd 3.6, because 3.7.5 omits the lease from a keys-only range.
 * This is not part of the test suite, because the result changes only when the
 * model does.
 */
import assert from "node:assert/strict";
import { EtcdError } from "../../../src/codec/errors/etcd-error.ts";
import type { Compare, KeyValue, RangeRequest, RequestOp, TxnRequest } from "../../../src/codec/kv.ts";
import type { LeaseId } from "../../../src/lib/ids.ts";
import { checkTxn } from "../../../src/state/mvcc/check/check-txn.ts";
import { Random, seedFrom } from "../random.ts";
import { NaiveEtcd } from "./naive-etcd.ts";
import { naiveHash } from "./naive-hash.ts";
import type { Op } from "./random-ops.ts";
import { RandomOps } from "./random-ops.ts";

type Json = { [name: string]: unknown };

const base64 = (bytes: Uint8Array) => Buffer.from(bytes).toString("base64");
const resultNames = ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"];
const targetNames = ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"];
const operandNames = ["version", "create_revision", "mod_revision", "value", "lease"];

function rangeJson(r: RangeRequest): Json {
  return {
    key: base64(r.key),
    range_end: base64(r.rangeEnd),
    limit: r.limit,
    revision: r.revision,
    sort_order: r.sortOrder,
    sort_target: r.sortTarget,
    serializable: r.serializable,
    keys_only: r.keysOnly,
    count_only: r.countOnly,
    min_mod_revision: r.minModRevision,
    max_mod_revision: r.maxModRevision,
    min_create_revision: r.minCreateRevision,
    max_create_revision: r.maxCreateRevision,
  };
}

function compareJson(c: Compare): Json {
  const operand = c.operand instanceof Uint8Array ? base64(c.operand) : String(c.operand);
  return {
    key: base64(c.key),
    range_end: base64(c.rangeEnd),
    result: resultNames[c.result],
    target: targetNames[c.target],
    [operandNames[c.target]!]: operand,
  };
}

function opJson(op: RequestOp): Json {
  if (op.kind === "range") return { request_range: rangeJson(op.range) };
  if (op.kind === "put") return { request_put: requestJson({ kind: "put", request: op.put }) };
  if (op.kind === "txn") return { request_txn: txnJson(op.txn) };
  if (op.kind !== "deleteRange") throw new Error("no operation");
  return { request_delete_range: requestJson({ kind: "deleteRange", request: op.deleteRange }) };
}

function txnJson(txn: TxnRequest): Json {
  return {
    compare: txn.compare.map(compareJson),
    success: txn.success.map(opJson),
    failure: txn.failure.map(opJson),
  };
}

function requestJson(op: Op): Json {
  switch (op.kind) {
    case "range":
      return rangeJson(op.request);
    case "put": {
      const { key, value, lease, prevKv, ignoreValue, ignoreLease } = op.request;
      return {
        key: base64(key),
        value: base64(value),
        lease: String(lease),
        prev_kv: prevKv,
        ignore_value: ignoreValue,
        ignore_lease: ignoreLease,
      };
    }
    case "deleteRange": {
      const { key, rangeEnd, prevKv } = op.request;
      return { key: base64(key), range_end: base64(rangeEnd), prev_kv: prevKv };
    }
    case "txn":
      return txnJson(op.request);
    case "compact":
      return { revision: op.revision, physical: true };
    case "grant":
      return { ID: String(op.lease), TTL: 3600 };
    case "revoke":
      return { ID: String(op.lease) };
  }
}

const paths = {
  range: "/v3/kv/range",
  put: "/v3/kv/put",
  deleteRange: "/v3/kv/deleterange",
  txn: "/v3/kv/txn",
  compact: "/v3/kv/compaction",
  grant: "/v3/lease/grant",
  revoke: "/v3/lease/revoke",
};

/**
 * Both sides are normalized: header revisions as numbers, key-value pairs as text, and zero values omitted.
 */
function kvForm(kv: Json): string {
  const field = (name: string) => String(kv[name] ?? "0");
  return [
    String(kv["key"] ?? ""),
    field("create_revision"),
    field("mod_revision"),
    field("version"),
    String(kv["value"] ?? ""),
    field("lease"),
  ].join(" ");
}

function modelKvForm(kv: KeyValue): string {
  return kvForm({
    key: base64(kv.key),
    create_revision: kv.createRevision,
    mod_revision: kv.modRevision,
    version: kv.version,
    value: base64(kv.value),
    lease: kv.lease,
  });
}

const listOf = (value: unknown) => (value ?? []) as Json[];
const revisionOf = (result: Json) => Number((result["header"] as Json | undefined)?.["revision"] ?? 0);

function responseForm(result: Json, isTxn: boolean, nested: boolean): unknown {
  const header = nested ? { revision: revisionOf(result) } : {};
  if (isTxn) {
    const responses = listOf(result["responses"]).map((response) => {
      const [[name, inner]] = Object.entries(response) as [[string, Json]];
      return responseForm(inner, name === "response_txn", true);
    });
    return { ...header, succeeded: result["succeeded"] ?? false, responses };
  }
  return {
    ...header,
    kvs: listOf(result["kvs"]).map(kvForm),
    prevKvs: listOf(result["prev_kvs"]).map(kvForm),
    prevKv: result["prev_kv"] === undefined ? "" : kvForm(result["prev_kv"] as Json),
    more: result["more"] ?? false,
    count: Number(result["count"] ?? 0),
    deleted: Number(result["deleted"] ?? 0),
  };
}

type OpResult = {
  kvs?: readonly KeyValue[];
  prevKvs?: readonly KeyValue[];
  prevKv?: KeyValue | undefined;
  more?: boolean;
  count?: number;
  deleted?: number;
};

function modelForm(result: OpResult, header: Json): unknown {
  return {
    ...header,
    kvs: (result.kvs ?? []).map(modelKvForm),
    prevKvs: (result.prevKvs ?? []).map(modelKvForm),
    prevKv: result.prevKv === undefined ? "" : modelKvForm(result.prevKv),
    more: result.more ?? false,
    count: result.count ?? 0,
    deleted: result.deleted ?? 0,
  };
}

function modelTxnForm(result: ReturnType<NaiveEtcd["txn"]>, nested: boolean): unknown {
  const responses = result.responses.map((op) => {
    if (op.kind === "txn") return modelTxnForm(op.txn, true);
    const inner = op.kind === "range" ? op.range : op.kind === "put" ? op.put : op.deleteRange;
    return modelForm(inner, { revision: op.revision });
  });
  return { ...(nested ? { revision: 0 } : {}), succeeded: result.succeeded, responses };
}

function runOnModel(model: NaiveEtcd, op: Op): unknown {
  switch (op.kind) {
    case "range":
      return modelForm(model.range(op.request), {});
    case "put":
      return modelForm(model.put(op.request), {});
    case "deleteRange":
      return modelForm(model.deleteRange(op.request), {});
    case "txn":
      checkTxn(op.request, 128);
      return modelTxnForm(model.txn(op.request), false);
    case "compact":
      model.compact(op.revision);
      return modelForm({}, {});
    case "grant":
      model.grant(op.lease);
      return modelForm({}, {});
    case "revoke":
      model.revoke(op.lease);
      return modelForm({}, {});
  }
}

const [endpoint, seedText, countText] = process.argv.slice(2);
if (endpoint === undefined) throw new Error("missing argument: the server's URL");
const random = new Random(seedFrom(seedText));
const model = new NaiveEtcd();
const generator = new RandomOps(random);
let skipped = 0;
const tally: Record<string, number> = {};

async function post(path: string, body: Json): Promise<{ ok: boolean; result: Json }> {
  const response = await fetch(endpoint + path, { method: "POST", body: JSON.stringify(body) });
  return { ok: response.ok, result: (await response.json()) as Json };
}

for (let i = 0; i < Number(countText ?? 2000); i++) {
  const op = generator.next(model);
  let expected: unknown;
  try {
    expected = runOnModel(model, op);
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    expected = { error: error.message };
  }
  if (model.panicsAvoided > skipped) {
    skipped = model.panicsAvoided;
    continue;
  }
  const { ok, result } = await post(paths[op.kind], requestJson(op));
  const got = ok ? responseForm(result, op.kind === "txn", false) : { error: result["message"] };
  const context = () => `seed ${random.seed}, request ${i}: ${JSON.stringify(requestJson(op))}`;
  assert.deepEqual(got, expected, context());
  const outcome = ok ? op.kind : `${op.kind}: ${String(result["message"])}`;
  tally[outcome] = (tally[outcome] ?? 0) + 1;
  if (ok) assert.equal(revisionOf(result), model.revision, context());
  if (i % 7 === 0) {
    const revision = random.between(Math.max(model.compactRevision, 1), model.revision);
    const { result: hash } = await post("/v3/maintenance/hashkv", { revision });
    // For a compaction revision, etcd may return the hash computed during that compaction, which is relative
    // to the previous one.
    const compacted = Number(hash["compact_revision"]);
    if (compacted !== model.compactRevision) tally["hash of a compaction"] ??= 0;
    if (compacted !== model.compactRevision) tally["hash of a compaction"]!++;
    assert.equal(hash["hash"], naiveHash(model, revision, compacted), `hash at ${revision}, ${context()}`);
  }
  if (i % 20 === 0 && model.leases.size > 0) {
    const lease = random.pick([...model.leases]);
    const { result: times } = await post("/v3/lease/timetolive", { ID: String(lease), keys: true });
    const keys = ((times["keys"] ?? []) as string[]).sort();
    const known = model
      .keysOfLease(lease as LeaseId)
      .map((key) => Buffer.from(key, "latin1").toString("base64"));
    assert.deepEqual(keys, known.sort(), context());
  }
}
console.log(`seed ${random.seed}: agreed`, tally);
