import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type MessageInit, toBinary } from "../../codec/messages.ts";
import type { Entry } from "../../codec/raftpb/entry.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { authBuckets, authEnabledKey } from "../../state/auth/auth-state.ts";
import { alarmBucket } from "../../state/requests/alarm/alarms.ts";
import type { BackendPosition, MetaChange } from "../../storage/backend/backend.ts";
import type { WantedValue } from "../../storage/backend/sqlite/check/salvage.ts";
import { addition, type Frame, peerId, snapshotFrame, walOf } from "../testing/member-log.ts";
import { entriesOf, putOf, type Request, request, updateOf, walWith } from "../testing/request-log.ts";
import { identifyPuts } from "./identify-puts.ts";

interface Changes {
  readonly wanted?: Partial<Record<keyof WantedValue, unknown>>;
  readonly position?: Partial<Record<keyof BackendPosition, number>>;
  readonly rejected?: number[];
  readonly meta?: MetaChange[];
  /** Records between the first batch and the others. */
  readonly between?: Frame[];
}

/**
 * The key "k" has a value of three bytes at revision 50. "early" was last written before that, "late" after.
 */
async function valueIn(batches: Entry[][], changes: Changes = {}): Promise<string | undefined> {
  const { rejected = [], meta = [], between } = changes;
  const metadata = { key: "k", modRevision: 50, sub: 0, createRevision: 10, version: 5, lease: 0n };
  const row = { seq: 50, valueBytes: 3, previousRevision: 40, mayBeSuperseded: false };
  const wanted = { ...metadata, ...row, ...changes.wanted } as WantedValue;
  const seqs: Record<string, number> = { early: 30, k: 50, late: 51 };

  const { index, term } = batches.at(-1)!.at(-1)!;
  const position = { appliedIndex: index, appliedTerm: term, revision: 51, ...changes.position };
  const search = { wanted: [wanted], meta, latestSeqOf: (key: Uint8Array) => seqs[toBinaryKey(key)] };
  const frames = batches.map((entries): Frame => ({ entries })).toSpliced(1, 0, ...(between ?? []));
  const walFiles = await (between ? walOf([snapshotFrame(99), ...frames]) : walWith(...batches));
  const source = { walFiles, rejected };
  const values = await identifyPuts(source, position as BackendPosition, search);
  return values.has(50) ? toBinaryKey(values.get(50)!) : undefined;
}

/** The WAL starts at entry 100. */
const valueAfter = (requests: Request[], changes?: Changes) => valueIn([entriesOf(requests, 100)], changes);

const early = putOf("early", "");
const late = putOf("late", "");
const old = putOf("k", "old");
const current = putOf("k", "new");

/** Puts "old" after a read, if `compare` holds. */
function oldIf(compare: MessageInit<"Compare">): Request {
  const key = encodeUtf8("k");
  const success = [
    { request: { case: "requestRange", value: { key } } },
    { request: { case: "requestPut", value: { key: encodeUtf8("another key") } } },
    { request: { case: "requestPut", value: { key, value: encodeUtf8("old") } } },
  ];
  return request("txn", "TxnRequest", { compare: [{ key, ...compare }], success });
}

describe("identifyPuts", () => {
  it("takes the last put that cannot have failed", async () => {
    assert.equal(await valueAfter([old, current, late]), "new");
    assert.equal(await valueAfter([old, putOf("k", "longer")]), undefined);
  });

  it("skips rejected entries, and those after the database", async () => {
    assert.equal(await valueAfter([current, old], { rejected: [101] }), "new");
    assert.equal(await valueAfter([current, old], { position: { appliedIndex: 100 } }), "new");
  });

  it("does not choose between puts that may both have written the version", async () => {
    assert.equal(await valueAfter([old, updateOf("k", "new", 40)]), undefined);
    assert.equal(await valueAfter([early, updateOf("k", "old", 40), updateOf("k", "new", 40)]), undefined);
    assert.equal(await valueAfter([early, putOf("k", "any", { ignoreValue: true })]), undefined);
  });

  it("rules out a put by its length, its lease or its condition", async () => {
    const others = [updateOf("k", "longer", 40), putOf("k", "old", { lease: 1n }), updateOf("k", "old", 0)];
    assert.equal(await valueAfter([current, ...others]), "new");
    assert.equal(await valueAfter([early, updateOf("k", "old", 35), updateOf("k", "new", 40)]), "new");
  });

  it("ignores the conditions if the transaction has written before", async () => {
    assert.equal(await valueAfter([old, updateOf("k", "new", 35)], { wanted: { sub: 1 } }), undefined);
  });

  it("takes a put that may have failed only if the right one cannot have been trimmed", async () => {
    const update = updateOf("k", "new", 40);
    assert.equal(await valueAfter([early, update]), "new");
    assert.equal(await valueAfter([update]), undefined);
    assert.equal(await valueAfter([update, late]), undefined);
    assert.equal(await valueAfter([putOf("k", "new", { lease: 1n })], { wanted: { lease: 1n } }), undefined);
  });

  it("uses no entry before a gap, of another leader, or of a WAL that ends early", async () => {
    assert.equal(await valueIn([entriesOf([old], 100), entriesOf([late], 102)]), undefined);
    assert.equal(await valueIn([entriesOf([old], 100), entriesOf([late], 100, 2)]), undefined);
    assert.equal(await valueAfter([old], { position: { appliedIndex: 101 } }), undefined);
    assert.equal(await valueAfter([old], { position: { appliedTerm: 2 } }), undefined);
  });

  it("does not rely on a put that an alarm or authentication may have denied", async () => {
    const alarm = (action: 0 | 2) => request("alarm", "AlarmRequest", { action });
    assert.equal(await valueAfter([old, alarm(2)]), undefined);
    assert.equal(await valueAfter([current, alarm(0)]), "new");
    assert.equal(await valueAfter([old, request("authDisable", "AuthDisableRequest", {})]), undefined);

    const value = Uint8Array.of(1);
    assert.equal(await valueAfter([old], { meta: [{ bucket: alarmBucket, key: "a", value }] }), undefined);
    const meta = [{ bucket: authBuckets.auth, key: authEnabledKey, value }];
    assert.equal(await valueAfter([old], { meta }), undefined);
  });

  it("relies on a permitted put, unless the permissions have changed since", async () => {
    const bytes = toBinary("User", { name: encodeUtf8("root"), roles: ["root"] });
    const meta = [
      { bucket: authBuckets.auth, key: authEnabledKey, value: Uint8Array.of(1) },
      { bucket: authBuckets.users, key: "root", value: bytes },
    ];
    const byRoot = { ...current, caller: { username: "root", authRevision: 1 } };
    assert.equal(await valueAfter([byRoot], { meta }), "new");

    const ofUsers = ["Add", "Delete", "ChangePassword", "GrantRole", "RevokeRole"].map(
      (name) => `User${name}`,
    );
    const ofRoles = ["Add", "Delete", "GrantPermission", "RevokePermission"].map((name) => `Role${name}`);
    for (const name of ["Enable", ...ofUsers, ...ofRoles]) {
      const change = request(`auth${name}`, `Auth${name}Request`, {});
      assert.equal(await valueAfter([byRoot, change], { meta }), undefined, name);
      assert.equal(await valueAfter([current, change]), "new", `${name}, without authentication`);
    }
  });

  it("needs the exact revision of a put in the compacted history", async () => {
    const wanted = { mayBeSuperseded: true };
    assert.equal(await valueAfter([current, late], { wanted }), "new");
    assert.equal(await valueAfter([old, current], { wanted }), undefined);
  });

  it("does not take a put that may have failed for the one in the compacted history", async () => {
    const changes = { wanted: { mayBeSuperseded: true }, position: { revision: 50 } };
    assert.equal(await valueAfter([updateOf("k", "new", 40)], changes), undefined);
  });

  it("continues a run in a new term, unless a record before it may have replaced entries", async () => {
    const valueAround = (between: Frame[], term = 2) =>
      valueIn([entriesOf([current], 100), entriesOf([late], 101, term)], { between });
    const corrupt = { ...snapshotFrame(100), isCorrupt: true };

    assert.equal(await valueAround([]), "new");
    assert.equal(await valueAround([snapshotFrame(100, 1)]), "new");
    assert.equal(await valueAround([snapshotFrame(100, 2)]), undefined);
    assert.equal(await valueAround([corrupt]), undefined);
    assert.equal(await valueAround([corrupt], 1), "new");
  });

  it("continues a run after a snapshot of an earlier entry", async () => {
    const between = [{ snapshot: snapshotFrame(99).snapshot }];
    assert.equal(
      await valueIn([entriesOf([current], 100, 2), entriesOf([late], 101, 3)], { between }),
      "new",
    );
  });

  it("continues a run in a new segment only if that starts where the run ends", async () => {
    const overfilling = putOf("other", "".padEnd(9000));
    const valueAround = (...between: Frame[]) =>
      valueIn([entriesOf([current], 100, 2), entriesOf([overfilling], 101, 4)], { between });

    assert.equal(await valueAround(), "new");
    assert.equal(await valueAround({ entries: entriesOf([late], 100, 3), isCorrupt: true }), undefined);
    assert.equal(await valueAround({ entries: entriesOf([late], 101, 2), isCorrupt: true }), undefined);
  });

  it("passes over entries without a put", async () => {
    const [first, empty, ofV2Api] = entriesOf([current, late, late], 100);
    const others = [
      { ...empty, data: new Uint8Array() },
      { ...ofV2Api, data: Uint8Array.of(0x12, 0) },
    ];
    const deletion = request("deleteRange", "DeleteRangeRequest", { key: encodeUtf8("other") });
    assert.equal(
      await valueIn([[first, ...others, addition(103, peerId), ...entriesOf([deletion], 104)]]),
      "new",
    );
  });

  it("considers a put that keeps the value or the lease, unless the version has created its key", async () => {
    const keepsValue = putOf("k", "", { ignoreValue: true });
    const keepsLease = putOf("k", "old", { ignoreLease: true });
    const created = { wanted: { version: 1 } };

    for (const keeping of [keepsValue, keepsLease]) {
      assert.equal(await valueAfter([current, keeping]), undefined);
      assert.equal(await valueAfter([current, keeping, updateOf("k", "new", 40)]), undefined);
      assert.equal(await valueAfter([current, keeping], created), "new");
    }
    assert.equal(await valueAfter([early, keepsLease], { wanted: { lease: 1n } }), "old");
  });

  it("takes a put that may have failed, beside others that are of no interest", async () => {
    const leased = [putOf("other", "", { lease: 1n }), putOf("k", "new", { lease: 1n })];
    assert.equal(await valueAfter([early, ...leased], { wanted: { lease: 1n } }), "new");
  });

  it("does not count a put without a key, which has failed", async () => {
    assert.equal(await valueAfter([old, putOf("", "")], { wanted: { mayBeSuperseded: true } }), undefined);
  });

  it("rules out a transaction only by a condition that was certainly false", async () => {
    const is = (name: string, target: number) => (value: number) => ({
      target,
      targetUnion: { case: name, value: BigInt(value) },
    });
    const [version, create, mod] = [is("version", 0), is("createRevision", 1), is("modRevision", 2)];
    const created = { version: 1, createRevision: 50 };
    const unknown = { previousRevision: undefined };

    const certainlyFalse = [[version(5)], [create(0)], [create(50), created], [mod(0), unknown]];
    const mayHold = [
      [version(4)],
      [create(10)],
      [create(0), created],
      [mod(35), unknown],
      [{ ...mod(35), result: 1 }],
      [{ ...mod(35), key: encodeUtf8("another key") }],
      [{ ...mod(35), rangeEnd: encodeUtf8("z") }],
      [{ target: 4, targetUnion: { case: "lease", value: 1n } }],
    ];
    for (const [compare, wanted] of certainlyFalse)
      assert.equal(await valueAfter([current, oldIf(compare)], { wanted }), "new");
    for (const [compare, wanted] of mayHold)
      assert.equal(await valueAfter([current, oldIf(compare)], { wanted }), undefined);
  });
});
