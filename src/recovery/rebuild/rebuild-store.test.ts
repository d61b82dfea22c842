import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Entry } from "../../codec/raftpb/entry.ts";
import { jumpRevisions } from "../../lib/ids.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { bumpTo } from "../../replication/raft/revision-bump.ts";
import { authBuckets, authEnabledKey } from "../../state/auth/auth-state.ts";
import { leaseBucket } from "../../state/lease/lessor.ts";
import { keyCountBucket } from "../../state/mvcc/read/key-count.ts";
import { retiredBucket } from "../../state/mvcc/write/retired-lists.ts";
import { timesBucket } from "../../state/persistence/revision-times.ts";
import { alarmBucket } from "../../state/requests/alarm/alarms.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import { sealBucket } from "../../storage/backend/sqlite/format/seal.ts";
import {
  committed,
  databaseOf,
  enablingAuth,
  entryOf,
  keysOf,
  logTo,
  newBackend,
  put,
  walOf,
} from "../testing/member-log.ts";
import { entriesOf, putOf, type Request, request, updateOf } from "../testing/request-log.ts";
import { type Corruption, salvageOf } from "../testing/stopped-member.ts";
import { rebuildStore, stateOf } from "./rebuild-store.ts";

interface Given extends Corruption {
  /** The entries of the old database. By default, it has "k2" to "k4". */
  readonly applied?: readonly Entry[];
  /** The requests after it. */
  readonly later?: readonly Request[];
  /** The applied entries that the WAL still has. */
  readonly inWal?: readonly Entry[];
  readonly rejected?: readonly number[];
}

async function rebuild(given: Given, target = newBackend()) {
  const { applied = logTo(4), later = [], inWal = [], rejected = [] } = given;
  const salvage = salvageOf(await databaseOf(applied), given);
  const entries = entriesOf(later, applied.length + 1);
  const walFiles = await walOf(committed(inWal));

  const result = await rebuildStore(target, { salvage, entries, walFiles, rejected });
  return {
    ...result,
    ...result.losses,
    keys: keysOf(target),
    lostKeys: result.losses.keys.map(({ key }) => key),
  };
}

const requestPut = (key: string) => ({
  request: { case: "requestPut", value: { key: encodeUtf8(key), value: encodeUtf8("value") } },
});

/** Puts `key` if every key from `from` to before `to`, or only `from`, has a value other than "other". */
function putIfValue(key: string, from: string, to = ""): Request {
  const targetUnion = { case: "value", value: encodeUtf8("other") };
  const compare = { key: encodeUtf8(from), rangeEnd: encodeUtf8(to), target: 3, result: 3, targetUnion };
  return request("txn", "TxnRequest", { compare: [compare], success: [requestPut(key)] });
}

const grant = (ID: bigint) => request("leaseGrant", "LeaseGrantRequest", { ID, TTL: 100n });

describe("the replay of a repair", () => {
  it("applies every entry except those that the server has rejected", async () => {
    const deletion = request("deleteRange", "DeleteRangeRequest", { key: encodeUtf8("k2") });
    const later = [putOf("refused", ""), deletion, putOf("later", "")];

    const { keys, writes, historyBefore } = await rebuild({ later, rejected: [5, 6] });
    assert.deepEqual([keys, writes, historyBefore], ["k2 k3 k4 later", [], undefined]);
  });

  it("drops and reports only the writes that need a lost value", async () => {
    const later = [
      putIfValue("by lost", "k3"),
      putIfValue("by lost range", "k2", "k9"),
      putIfValue("by intact", "k2"),
      putIfValue("by intact range", "k4", "k9"),
    ];
    const { keys, writes } = await rebuild({ corruptKeys: ["k3"], later });
    assert.equal(keys, "by intact by intact range k2 k4");
    assert.deepEqual(
      writes.map((text) => text.slice(0, 12)),
      ["entry 5: txn", "entry 6: txn"],
    );
  });

  it("applies a write that needs only the metadata of a key whose value is lost", async () => {
    const compare = { key: encodeUtf8("k2"), rangeEnd: encodeUtf8("k9"), target: 0, result: 1 };
    const ifAllExist = request("txn", "TxnRequest", { compare: [compare], success: [requestPut("later")] });

    const { keys, writes } = await rebuild({ corruptKeys: ["k3"], later: [ifAllExist] });
    assert.deepEqual([keys, writes], ["k2 k4 later", []]);
  });

  it("fails instead of dropping a write if the new database is unreadable", async () => {
    const target = newBackend();
    target.versionAt = () => {
      throw new BackendCorruptError("store.db", "page 2", "it is corrupt");
    };
    await assert.rejects(rebuild({ later: [putIfValue("later", "k2")] }, target), /page 2/);
  });

  it("copies rows beyond a stale position only if no entry writes them again", async () => {
    const keepsLaterRowsBefore = async (entries: Entry[]) => {
      const salvage = salvageOf(await databaseOf(logTo(2)));
      const withLaterRows = salvageOf(await databaseOf(logTo(4)));
      const copyTo = (target, options) =>
        (options.keepsLaterRows ? withLaterRows : salvage).copyTo(target, options);

      const target = newBackend();
      await rebuildStore(target, {
        salvage: { ...salvage, copyTo },
        entries,
        walFiles: await walOf([]),
        rejected: [],
      });
      return keysOf(target);
    };
    assert.equal(await keepsLaterRowsBefore([]), "k2 k3 k4");
    assert.equal(await keepsLaterRowsBefore([put(3)]), "k2 k3");
  });
});

describe("a corrupt value", () => {
  it("costs its key, and the history", async () => {
    const { keys, lostKeys, historyBefore } = await rebuild({ corruptKeys: ["k3"] });
    assert.deepEqual([keys, lostKeys, historyBefore], ["k2 k4", ["k3"], 6]);
  });

  it("costs no key that a later entry has written", async () => {
    const { keys, lostKeys, lostWrites } = await rebuild({
      corruptKeys: ["k3"],
      later: [putOf("k3", "new")],
    });
    assert.deepEqual([keys, lostKeys, lostWrites.lost], ["k2 k3 k4", [], []]);
  });

  it("is replaced from a put or a transaction in the WAL, among entries of every kind", async () => {
    const range = { request: { case: "requestRange", value: { key: encodeUtf8("k2") } } };
    const afterRange = request("txn", "TxnRequest", {
      success: [range, requestPut("first"), requestPut("k5")],
    });
    const others = [
      { ...put(6), data: new Uint8Array() },
      entryOf(7, request("leaseGrant", "LeaseGrantRequest", { ID: 1n, TTL: 100n })),
      // A request of the v2 API.
      { ...put(8), data: Uint8Array.of(0x12, 0) },
    ];
    const applied = [...logTo(3), entryOf(4, updateOf("k4", "value", 0)), entryOf(5, afterRange), ...others];

    const { keys, historyBefore } = await rebuild({
      applied,
      inWal: applied,
      corruptKeys: ["k3", "k4", "k5"],
    });
    assert.deepEqual([keys, historyBefore], ["first k2 k3 k4 k5", undefined]);
  });

  it("makes a repair useless if that only drops the history", async () => {
    const onlyDrops = async (corruption: Corruption) => (await rebuild(corruption)).onlyDropsHistory;
    assert.equal(await onlyDrops({ hasLostVersions: true, fixesNothing: true }), true);
    assert.equal(await onlyDrops({ hasLostVersions: true, fixesNothing: false }), false);
    assert.equal(await onlyDrops({ fixesNothing: true }), false);
  });
});

describe("the weight of lost writes", () => {
  it("counts the latest readable writes, but no lost one", async () => {
    const { lostWrites } = await rebuild({ applied: logTo(9), corruptKeys: ["k2", "k8"] });
    assert.deepEqual(lostWrites, { lost: [2, 8], latestReadable: [9, 7], compactRevision: 0 });
  });

  it("does not count a revision bump as a write", async () => {
    const old = await databaseOf(logTo(3));
    await bumpTo(old, { index: jumpRevisions, term: 2 });

    const salvage = salvageOf(old, { corruptKeys: ["k2"] });
    const source = { salvage, entries: [], walFiles: await walOf([]), rejected: [] };
    assert.deepEqual((await rebuildStore(newBackend(), source)).lostWrites.latestReadable, [3]);
  });
});

describe("lost or doubtful metadata", () => {
  const applied = [...logTo(2), ...entriesOf([grant(1n), putOf("leased", "", { lease: 1n })], 3)];
  const revoke = request("leaseRevoke", "LeaseRevokeRequest", { ID: 1n });

  it("lets a key expire with its lease, whether that is lost or not", async () => {
    const lost = await rebuild({ applied, incompleteBuckets: [leaseBucket], later: [revoke] });
    assert.deepEqual([lost.keys, lost.recreatedLeases], ["k2", [1n]]);

    const kept = await rebuild({ applied, doubts: ["keys"], later: [revoke] });
    assert.deepEqual([kept.keys, kept.recreatedLeases], ["k2", []]);
  });

  it("recreates a lease that a stale page lacks, also behind a full batch of keys", async () => {
    const old = await databaseOf(applied);
    const { position } = old;
    const revision = position.revision + 1;
    const [version] = old.history({ revision: 0, sub: 0 }, 1, 1000);
    const versions = Array.from({ length: 1000 }, (_, sub) => ({
      ...version,
      key: `a${sub}`,
      modRevision: revision,
      sub,
    }));
    const meta = old
      .meta(leaseBucket, undefined, 1)
      .map(({ key }) => ({ bucket: leaseBucket, key, value: undefined }));
    await old.write({ ...position, revision, versions, meta });

    const target = newBackend();
    const source = { entries: entriesOf([revoke], 5), walFiles: await walOf([]), rejected: [] };
    await rebuildStore(target, { ...source, salvage: salvageOf(old, { doubts: ["metadata"] }) });
    assert.match(keysOf(target), / a999 k2$/);
  });

  it("discards the history of doubtful rows, above every revision that a client may have seen", async () => {
    const { keys, historyBefore } = await rebuild({ doubts: ["keys"], later: [putOf("later", "")] });
    assert.deepEqual([keys, historyBefore], ["k2 k3 k4 later", 7]);
  });

  it("does not stop a repair unless members or users are lost, and is reported unless it is derived", async () => {
    const reported = [leaseBucket, alarmBucket, timesBucket, retiredBucket];
    const { keys, incompleteBuckets } = await rebuild({
      incompleteBuckets: [...reported, keyCountBucket, sealBucket],
    });
    assert.deepEqual([keys, incompleteBuckets], ["k2 k3 k4", reported]);

    await assert.rejects(rebuild({ incompleteBuckets: [authBuckets.users] }), BackendCorruptError);
  });
});

describe("stateOf", () => {
  it("calls a database loadable if its seal agrees, and it lacks only derived rows", async () => {
    const namesake = request("authUserAdd", "AuthUserAddRequest", {
      name: authEnabledKey,
      options: { noPassword: true },
    });
    const old = await databaseOf([...logTo(1), entryOf(2, namesake), ...enablingAuth(3)]);
    const isLoadable = async (corruption: Corruption) =>
      (await stateOf(salvageOf(old, corruption))).isLoadable;

    assert.equal(await isLoadable({ incompleteBuckets: [timesBucket] }), true);
    assert.equal(await isLoadable({ incompleteBuckets: [timesBucket, leaseBucket] }), false);
    assert.equal(await isLoadable({ seal: "differs" }), false);
    assert.equal((await stateOf(salvageOf(old))).auth.isEnabled, true);
  });
});
