import assert from "node:assert/strict";
import { appendFileSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { ConfChangeType } from "../../codec/conf-change.ts";
import { encodeConfChange } from "../../codec/conf-change-wire.ts";
import { encodeKeyValue } from "../../codec/key-value.ts";
import { type Entry, EntryType, emptyConfState, type SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import { attributesRequest, encodeV2Request } from "../../codec/testing/v2-request.ts";
import { type MemberId, noLease, noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { memberFromJson } from "../../state/membership/member.ts";
import { membersToV2Store } from "../../state/membership/v2-store.ts";
import { encodeNumber, encodeRevisionKey } from "../../state/snapshot/revision-key.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { databaseBytes } from "../../storage/bbolt/testing/random-database.ts";
import { readFrames } from "../../storage/etcd-wal/read-frames.ts";
import { encodeFrame, nextCrc, RecordType } from "../../storage/etcd-wal/record.ts";
import { segmentName } from "../../storage/etcd-wal/segment-names.ts";
import { writeSnapshotFile } from "../../storage/etcd-wal/snapshot-file.ts";
import { encodeSnapshotRecord } from "../../storage/etcd-wal/snapshot-record.ts";
import { writeEtcdLog } from "../../storage/etcd-wal/write-log.ts";
import { openWal } from "../../storage/wal/open.ts";
import { importEtcd } from "./import-etcd.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-import-"));
after(() => rmSync(dir, { recursive: true, force: true }));

/** Each import performs several fsyncs. */
const timeout = 60_000;

const utf8 = (text: string) => new TextEncoder().encode(text);
const id = (value: number) => BigInt(value) as MemberId;
const term = 3 as Term;

/** Returns consecutive entries starting at index `first`. */
const logOf = (first: number, ...made: Omit<Entry, "index" | "term">[]): Entry[] =>
  made.map((entry, at) => ({ ...entry, term, index: (first + at) as RaftIndex }));
const change = (type: ConfChangeType, node: number, context: unknown) => ({
  type: EntryType.confChange,
  data: encodeConfChange({ id: 0n, type, nodeId: id(node), context: utf8(JSON.stringify(context)) }),
});
const add = (node: number, url: string) => change(ConfChangeType.addNode, node, { peerURLs: [url] });
const nothing = { type: EntryType.normal, data: new Uint8Array(0) };
const attributes = {
  type: EntryType.normal,
  data: encodeV2Request(attributesRequest("2a", "first", "http://a:2379")),
};

interface OldEtcd {
  /** The database's rows, by bucket. */
  readonly rows: Readonly<Record<string, Readonly<Record<string, string | Uint8Array>>>>;
  readonly entries: readonly Entry[];
}

/** Creates an etcd data directory with one key and only the given metadata rows. */
async function oldEtcd(name: string, { rows, entries }: OldEtcd) {
  const member = join(dir, name, "member");
  const snap = join(member, "snap");
  mkdirSync(snap, { recursive: true });
  const buckets = Object.entries(rows).map(([bucket, values]) => ({
    name: bucket,
    rows: Object.entries(values).map(([key, value]) => ({
      key: utf8(key),
      value: typeof value === "string" ? utf8(value) : value,
    })),
  }));
  const kv = {
    key: utf8("k"),
    value: utf8("v"),
    createRevision: 2,
    modRevision: 2,
    version: 1,
    lease: noLease,
  };
  const keys = { name: "key", rows: [{ key: encodeRevisionKey(2, 0), value: encodeKeyValue(kv) }] };
  const hasKeys = rows["meta"]?.["consistent_index"] !== undefined;
  const all = [...buckets, ...(hasKeys ? [keys] : [])].sort((a, b) => (a.name < b.name ? -1 : 1));
  writeFileSync(join(snap, "db"), databaseBytes(all));
  const first = entries[0]!.index - 1;
  await writeEtcdLog(nodeDisk, join(member, "wal"), {
    metadata: Uint8Array.of(8, 0x2a, 16, 7),
    hardState: { term, vote: id(0x2a), commit: entries.at(-1)!.index },
    snapshot: { index: first as RaftIndex, term, confState: emptyConfState },
    entries,
  });
  return { member, wal: join(member, "wal"), snap };
}

async function appendSnapshotRecord(wal: string, snapshot: SnapshotMetadata): Promise<void> {
  const path = join(wal, segmentName(0, 0));
  const file = await nodeDisk.open(path, "read");
  let crc = 0;
  for await (const frames of readFrames(file, path, true)) crc = frames.at(-1)?.record.crc ?? crc;
  await file.close();

  const data = encodeSnapshotRecord(snapshot);
  appendFileSync(path, encodeFrame(RecordType.snapshot, nextCrc(crc, data), data));
}

/** Imports the directory and summarizes the result. */
async function imported(name: string, from: { readonly member: string; readonly wal: string }) {
  const to = { store: join(dir, name, "store"), log: join(dir, name, "log") };
  await importEtcd(from, to, silentLogger);
  const backend = await openBackend({ kind: "sqlite", dir: to.store });
  const { appliedIndex, appliedTerm, revision } = backend.position;
  const read = (bucket: string) =>
    backend
      .meta(bucket, undefined, 100)
      .map(({ key, value }) => [key, new TextDecoder().decode(value)] as const);
  const members = read("members").map(([key, value]) => {
    const { peerUrls, clientUrls, isLearner, name: own } = memberFromJson(noMember, value);
    return [key, own, ...peerUrls, ...clientUrls, isLearner ? "learner" : "voter"].join(" ");
  });
  const removed = read("members_removed").map(([key]) => key);
  const confState = Object.fromEntries(read("meta"))["confState"];
  await backend.close();
  const { wal, contents } = await openWal({ dir: to.log, metadata: new Uint8Array(0) }, appliedIndex);
  await wal.close();
  const entries = contents.entries.map(({ index }) => Number(index));
  const position = [appliedIndex, appliedTerm, revision].map(Number);
  return { position, members, removed, confState, entries, mark: contents.snapshot };
}

const consistentIndex = (index: number) => ({ consistent_index: encodeNumber(index) });

describe("importing an older etcd database", () => {
  it("derives members, voters and term from the WAL", async () => {
    const from = await oldEtcd("stale", {
      // etcd 3.5 keeps member rows as they were when the members were added.
      rows: {
        meta: consistentIndex(9),
        members: { "2a": '{"peerURLs":["http://a"]}', "2b": '{"isLearner":true}' },
      },
      entries: logOf(
        1,
        add(0x2a, "http://a"),
        attributes,
        change(ConfChangeType.addLearnerNode, 0x2b, { peerURLs: ["http://b"], isLearner: true }),
        // A second learner is rejected.
        change(ConfChangeType.addLearnerNode, 0x2c, { peerURLs: ["http://c"], isLearner: true }),
        change(ConfChangeType.addNode, 0x2b, { isPromote: true }),
        change(ConfChangeType.updateNode, 0x2a, { peerURLs: ["https://a"] }),
        add(0x2d, "http://d"),
        change(ConfChangeType.removeNode, 0x2d, {}),
        nothing,
        // Not yet applied to the database.
        change(ConfChangeType.removeNode, 0x2b, {}),
      ),
    });
    const found = await imported("stale", from);
    assert.deepEqual(found.position, [9, 3, 2]);
    assert.deepEqual(found.members, ["2a first https://a http://a:2379 voter", "2b  http://b voter"]);
    assert.deepEqual(found.removed, ["2d"]);
    assert.equal(found.confState, '{"voters":[42,43],"auto_leave":false}');
    assert.deepEqual(found.entries, [10]);
    assert.deepEqual(found.mark?.confState.voters, [42n, 43n]);
  });

  it("derives them from a Raft snapshot and the following entries", async () => {
    const from = await oldEtcd("snapshot", {
      rows: { meta: consistentIndex(102) },
      entries: logOf(101, attributes, add(0x2b, "http://b"), nothing),
    });
    const first = { id: id(0x2a), peerUrls: ["http://a"], isLearner: false, name: "", clientUrls: [] };
    const data = utf8(membersToV2Store({ members: [first], removed: [id(1)], version: undefined }));
    const snapshot = (index: number, voters: MemberId[]) => ({
      metadata: { index: index as RaftIndex, term, confState: { ...emptyConfState, voters } },
      data,
    });
    await writeSnapshotFile(nodeDisk, from.snap, snapshot(100, [id(0x2a)]));
    // This snapshot is newer than the database and must be ignored.
    await writeSnapshotFile(nodeDisk, from.snap, snapshot(103, [id(9)]));
    const found = await imported("snapshot", from);
    assert.deepEqual(found.members, ["2a first http://a http://a:2379 voter", "2b  http://b voter"]);
    assert.deepEqual([found.removed, found.confState], [["1"], '{"voters":[42,43],"auto_leave":false}']);
    assert.deepEqual([found.position, found.entries], [[102, 3, 2], [103]]);
  });

  it("ignores the old cluster's voters in a restored snapshot", { timeout }, async () => {
    const old = '{"voters":[42],"auto_leave":false}';
    const rows = { meta: { confState: old, ...consistentIndex(4), storageVersion: "3.6.0" } };
    const three = { ...emptyConfState, voters: [id(0x2a), id(0x2b), id(0x2c)] };
    const restored = async (name: string, ...entries: Omit<Entry, "index" | "term">[]) => {
      const from = await oldEtcd(name, { rows, entries: logOf(2, ...entries) });
      const metadata = { index: 1 as RaftIndex, term, confState: three };
      const members = three.voters.map((voter) => memberFromJson(voter, `{"peerURLs":["http://${voter}"]}`));
      const data = utf8(membersToV2Store({ members, removed: [], version: undefined }));
      await writeSnapshotFile(nodeDisk, from.snap, { metadata, data });
      return imported(name, from);
    };
    const found = await restored("restored", nothing, nothing, nothing, add(0x2d, "http://d"));
    assert.equal(found.confState, '{"voters":[42,43,44],"auto_leave":false}');
    assert.deepEqual(found.mark?.confState, three);
    // After a membership change, the row describes the current cluster.
    const remove = (node: number) => change(ConfChangeType.removeNode, node, {});
    const changed = await restored("changed", remove(0x2b), nothing, nothing);
    assert.equal(changed.confState, old);
    // Rejected changes are also in the log.
    const rejected = await restored("rejected", remove(0x2e), nothing, nothing);
    assert.equal(rejected.confState, found.confState);
  });

  it("accepts a joining member and rejects another member's database", { timeout }, async () => {
    const entries = logOf(1, add(0x2b, "http://b"), nothing, nothing);
    const at = (index: number) => ({ rows: { meta: consistentIndex(index) }, entries });
    const found = await imported("joining", await oldEtcd("joining", at(3)));
    assert.deepEqual([found.position, found.members], [[3, 3, 2], ["2b  http://b voter"]]);
    const other = /the log ends at entry 3, but the database holds entries up to 4/;
    await assert.rejects(imported("other", await oldEtcd("other", at(4))), other);
  });

  it("rejects a newer storage version", async () => {
    const rows = { meta: { confState: "{}", ...consistentIndex(2), storageVersion: "3.8.0" } };
    const from = await oldEtcd("newer", { rows, entries: logOf(2, nothing) });
    const metadata = { index: 1 as RaftIndex, term, confState: emptyConfState };
    await writeSnapshotFile(nodeDisk, from.snap, { metadata, data: new Uint8Array(0) });
    await assert.rejects(imported("newer", from), /3\.8/);
  });

  it("accepts a database with no applied entries", async () => {
    const from = await oldEtcd("young", {
      // etcd 3.4 writes a member's row before the consistent index.
      rows: { meta: {}, members: { "2a": '{"peerURLs":["http://a"]}' } },
      entries: logOf(1, add(0x2a, "http://a"), nothing, attributes),
    });
    const found = await imported("young", from);
    const none = { members: [], removed: [], confState: undefined, mark: undefined };
    assert.deepEqual(found, { ...none, position: [0, 0, 1], entries: [1, 2, 3] });
  });

  const initialMembers = [add(0x2a, "http://a"), add(0x2b, "http://b")];
  const ofVersion = (version: string, index: number) => ({
    cluster: { clusterVersion: version },
    meta: consistentIndex(index),
  });

  it("rejects a cluster that may still have etcd 3.4 members", { timeout }, async () => {
    const entries = logOf(1, ...initialMembers, nothing);
    const old = await oldEtcd("old", { rows: ofVersion("3.4.0", 2), entries });
    await assert.rejects(imported("old", old), /etcd 3\.4 members, .*upgrade all members to etcd 3\.5 first/);
    for (const version of ["3.5.0", "3.0.0"])
      await imported(version, await oldEtcd(version, { rows: ofVersion(version, 3), entries }));
  });

  it("rejects a newer cluster version, which `etcdutl migrate` leaves", { timeout }, async () => {
    const migrated = { rows: ofVersion("3.8.0", 2), entries: logOf(1, initialMembers[0]!, nothing) };
    const result = imported("migrated", await oldEtcd("migrated", migrated));
    await assert.rejects(result, /invalid downgrade; .*etcdctl downgrade enable 3\.7/);
  });

  it("accepts etcd 3.4 data of a single member or a restored snapshot", {
    timeout,
  }, async () => {
    const single = { rows: ofVersion("3.4.0", 2), entries: logOf(1, initialMembers[0]!, nothing) };
    await imported("alone", await oldEtcd("alone", single));
    // A snapshot does not reveal the version of the new cluster's members.
    const restored = { rows: ofVersion("3.4.0", 2), entries: logOf(1, ...initialMembers) };
    await imported("restored-old", await oldEtcd("restored-old", restored));
  });
});

describe("importing a directory without .snap files", () => {
  const voter = (name: string) => `{"peerURLs":["http://${name}"]}`;
  const members = { "2a": voter("a"), "2b": voter("b"), "2c": '{"peerURLs":["http://c"],"isLearner":true}' };
  const listed = '{"voters":[42,43],"learners":[44],"auto_leave":false}';
  /** The row that a restore leaves from a cluster with one member. */
  const confState = '{"voters":[42],"auto_leave":false}';

  const rowsOf = (index: number, clusterVersion: string, storageVersion?: string) => ({
    cluster: { clusterVersion },
    members,
    meta: { confState, ...consistentIndex(index), ...(storageVersion && { storageVersion }) },
  });

  it("takes the voters from the member rows if the WAL starts late", { timeout }, async () => {
    // A cluster has neither version until all of its members have started once.
    const versions = [["3.7.0", "3.7.0"], ["3.6.0", "3.6.0"], ["3.0.0"]] as const;
    for (const [clusterVersion, storageVersion] of versions) {
      const name = `aged-${clusterVersion}`;
      const rows = rowsOf(101, clusterVersion, storageVersion);
      const found = await imported(
        name,
        await oldEtcd(name, { rows, entries: logOf(101, nothing, nothing) }),
      );
      assert.deepEqual([found.confState, found.position, found.entries], [listed, [101, 3, 2], [102]]);
      assert.deepEqual(found.mark?.confState.voters, [42n, 43n]);
    }
  });

  it("rejects member rows that may be stale, and a database without any", { timeout }, async () => {
    const entries = logOf(101, nothing);
    const remedy = /has none that the WAL continues: put it back, replace this member, or restore/;
    const old = await oldEtcd("aged-3.5", { rows: rowsOf(101, "3.5.0"), entries });
    await assert.rejects(imported("aged-3.5", old), remedy);

    const rows = { ...rowsOf(101, "3.7.0", "3.7.0"), members: {} };
    await assert.rejects(imported("unlisted", await oldEtcd("unlisted", { rows, entries })), remedy);
  });

  it("ignores the old cluster's voters in a restored snapshot", { timeout }, async () => {
    for (const version of ["3.7.0", "3.6.0"]) {
      const name = `restored-${version}`;
      const rows = { ...rowsOf(2, version, version), members: { "2a": voter("a"), "2b": voter("b") } };
      const entries = logOf(1, add(0x2a, "http://a"), add(0x2b, "http://b"));
      const from = await oldEtcd(name, { rows, entries });

      // etcdutl writes the record after the entries.
      const snapshot = {
        index: 2 as RaftIndex,
        term,
        confState: { ...emptyConfState, voters: [42, 43].map(id) },
      };
      await appendSnapshotRecord(from.wal, snapshot);
      assert.equal((await imported(name, from)).confState, '{"voters":[42,43],"auto_leave":false}');
    }
  });

  it("accepts a joining member that the rows do not list yet", { timeout }, async () => {
    const rows = { ...rowsOf(3, "3.7.0", "3.7.0"), members: { "2b": voter("b") } };
    const from = await oldEtcd("joining-3.7", {
      rows,
      entries: logOf(1, add(0x2b, "http://b"), nothing, nothing),
    });
    assert.deepEqual((await imported("joining-3.7", from)).mark?.confState.voters, [43n]);
  });

  /** Returns the directory of a new member that has crashed before it replaced its empty database. */
  async function crashedInInstallation(name: string) {
    const entries = logOf(101, nothing);
    const from = await oldEtcd(name, { rows: rowsOf(100, "3.7.0", "3.7.0"), entries });
    const received = join(from.snap, "0000000000000064.snap.db");
    renameSync(join(from.snap, "db"), received);
    writeFileSync(join(from.snap, "db"), databaseBytes([{ name: "meta", rows: [] }]));
    return { from, received };
  }

  it("installs a leader's snapshot that etcd had received", { timeout }, async () => {
    const found = await imported("received", (await crashedInInstallation("received")).from);
    assert.deepEqual([found.confState, found.position, found.entries], [listed, [100, 3, 2], [101]]);
  });

  it("never takes an empty database for that snapshot", { timeout }, async () => {
    const { from, received } = await crashedInInstallation("empty");
    const metadata = { index: 100 as RaftIndex, term, confState: { ...emptyConfState, voters: [id(0x2a)] } };
    const data = utf8(membersToV2Store({ members: [], removed: [], version: undefined }));
    await writeSnapshotFile(nodeDisk, from.snap, { metadata, data });
    assert.deepEqual((await imported("empty", from)).position, [100, 3, 2]);

    rmSync(received);
    await assert.rejects(imported("lost", from), /64\.snap\.db is missing: replace this member/);
  });
});
