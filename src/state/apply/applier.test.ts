import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import { PutRequestSchema, TxnRequestSchema } from "../../codec/gen/etcdserverpb/rpc_pb.ts";
import type { TxnResponse } from "../../codec/kv.ts";
import { decodePutRequest } from "../../codec/put.ts";
import { encodeRaftRequest } from "../../codec/raft-internal.ts";
import { EntryType } from "../../codec/raftpb/entry.ts";
import { decodeTxnRequest } from "../../codec/txn-request.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { MvccStore } from "../mvcc/store.ts";
import { Alarms } from "../requests/alarm/alarms.ts";
import { deleteRange } from "../requests/kv/delete-range.ts";
import { put } from "../requests/kv/put.ts";
import { txn } from "../requests/kv/txn.ts";
import { Applier } from "./applier.ts";
import type { ApplyContext } from "./apply-context.ts";
import { Proposals } from "./proposal.ts";

const utf8 = (text: string) => new TextEncoder().encode(text);
const putBytes = (key: string) => toBinary(PutRequestSchema, create(PutRequestSchema, { key: utf8(key) }));

function createApplier() {
  const store = new MvccStore({ backend: new MemoryBackend({}), leases: { has: () => false } });
  const proposals = new Proposals(0x1234n as MemberId, 0n);
  const context = {
    store,
    proposals,
    alarms: new Alarms(),
    auth: { state: { enabled: false } },
    hasSpaceFor: () => true,
    onApplied: () => {},
  };
  return { store, proposals, applier: new Applier(context as unknown as ApplyContext) };
}

describe("a transaction that writes and reads", () => {
  const request = decodeTxnRequest(
    toBinary(
      TxnRequestSchema,
      create(TxnRequestSchema, {
        success: [
          { request: { case: "requestPut", value: { key: utf8("a"), value: utf8("1") } } },
          { request: { case: "requestRange", value: { key: utf8("a") } } },
        ],
      }),
    ),
  );

  /** Applies the transaction and returns whether it wrote and how many keys its range read. */
  function applyTxn(cancelled: boolean): { written: boolean; read: number } {
    const { store, proposals, applier } = createApplier();
    let read = -1;
    const proposed = { kind: txn, bytes: new Uint8Array(0), request, origin: { cancelled } as never };
    const entry = proposals.entry(proposed, 0, (_error, result) => {
      const response = (result as TxnResponse).responses[1];
      if (response?.kind === "range") read = response.range.rows;
    });
    assert.equal(applier.apply({ ...entry, term: 1 as Term, index: 1 as RaftIndex }), undefined);
    return { written: store.get(utf8("a")) !== undefined, read };
  }

  it("skips the read if the client has cancelled", () => {
    assert.deepEqual(applyTxn(false), { written: true, read: 1 });
    assert.deepEqual(applyTxn(true), { written: true, read: 0 });
  });
});

describe("an entry that must be decoded", () => {
  const entryOf = (id: bigint, { field }: { readonly field: number }, body: Uint8Array) => ({
    type: EntryType.normal,
    term: 1 as Term,
    index: 1 as RaftIndex,
    data: encodeRaftRequest({ id, username: "", authRevision: 0 }, field, body),
  });

  it("is applied from its own data even if a pending proposal has the same ID", () => {
    const { store, proposals, applier } = createApplier();
    const results: unknown[] = [];
    const bytes = putBytes("mine");
    const proposed = { kind: put, bytes, request: decodePutRequest(bytes) };
    proposals.entry(proposed, 0, (error) => results.push(error));
    const id = (0x1234n << 48n) | 1n;
    assert.ok(proposals.find(id));
    applier.apply(entryOf(id, put, putBytes("theirs")));
    assert.equal(store.get(utf8("mine")), undefined);
    assert.ok(store.get(utf8("theirs")));
    assert.deepEqual(results, [undefined]);
  });

  it("does not complete a pending proposal of a different request type", () => {
    const { proposals, applier } = createApplier();
    const results: unknown[] = [];
    const bytes = putBytes("mine");
    const proposed = { kind: put, bytes, request: decodePutRequest(bytes) };
    proposals.entry(proposed, 0, (error) => results.push(error));
    applier.apply(entryOf((0x1234n << 48n) | 1n, deleteRange, putBytes("k")));
    assert.deepEqual(results, []);
    assert.equal(proposals.count, 1);
  });
});
