import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { encodeRaftRequest } from "../../codec/raft-internal.ts";
import { type Entry, EntryType, emptyConfState } from "../../codec/raftpb/entry.ts";
import { type LeaseId, newWitnessId, noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { bootstrapEntries, initialMembers } from "../../replication/initial-members.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { checkpointRequest } from "../../state/requests/lease/lease-checkpoint.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { HistoryBuilder } from "../../storage/backend/testing/history-builder.ts";
import { readEtcdLog } from "../../storage/etcd-wal/read-log.ts";
import { createWal } from "../create-wal.ts";
import { snapDirIn, walDirIn } from "../etcd-guard-file.ts";
import { memberDirOf, names, resolveDataPaths } from "../layout.ts";
import { etcdMetadata } from "../testing/etcd-dir.ts";
import { exportToEtcd } from "./export-etcd.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-export-"));
after(() => rmSync(dir, { recursive: true, force: true }));

/** Exports a member. It has a hard state only if it has an `unapplied` entry. */
async function exportOf(name: string, voters: readonly bigint[], unapplied?: Entry): Promise<void> {
  const dataDir = join(dir, `${name}-etclite`);
  const backend = await openBackend({
    kind: "sqlite",
    dir: join(dataDir, "member", "snap", "etclite", "store"),
  });
  const history = new HistoryBuilder().put("a", "1").meta("meta", "confState", `{"voters":[${voters}]}`);
  await backend.write({ ...history.memtable(), appliedIndex: 5 as RaftIndex, appliedTerm: 2 as Term });
  await backend.close();
  const snapshot = { index: 5 as RaftIndex, term: 2 as Term, confState: emptyConfState };
  const hardState = unapplied && { term: unapplied.term, vote: noMember, commit: unapplied.index };
  const contents = { metadata: etcdMetadata, snapshot, entries: unapplied ? [unapplied] : [], hardState };
  await createWal(join(dataDir, "member", "wal"), contents);
  await exportToEtcd({ dataDir, walDir: undefined, to: join(dir, name) }, silentLogger);
}

describe("an export to etcd", () => {
  it("is marked as incomplete if it fails", async () => {
    // The missing hard state is detected only after the database has been written.
    await assert.rejects(exportOf("etcds", [42n]), /has no hard state/);
    const to = join(dir, "etcds");
    // etcd fails on this file, and would start empty without it.
    assert.match(readFileSync(join(to, "member", "snap", "db"), "utf8"), /data directory is incomplete/);
    assert.deepEqual(readdirSync(join(to, "member.exporting")), ["lock"]);
  });

  it("leaves no lease checkpoint in the WAL, because etcd would never reset it", async () => {
    const checkpointOf = (remainingTtlSeconds: number) => {
      const { kind, bytes } = checkpointRequest([{ id: 7n as LeaseId, remainingTtlSeconds }]);
      return encodeRaftRequest({ id: 1n, username: "", authRevision: 0 }, kind.field, bytes);
    };
    const entry = { type: EntryType.normal, index: 6 as RaftIndex, term: 2 as Term, data: checkpointOf(8) };
    await exportOf("crashed", [42n], entry);

    const { entries } = await readEtcdLog(nodeDisk, join(dir, "crashed", "member", "wal"), 5 as RaftIndex);
    assert.deepEqual([...entries[0]!.data], [...checkpointOf(0)]);
  });

  it("has the entire log, and no snapshot, if the member was killed before its first flush", async () => {
    const [dataDir, to] = [join(dir, "young-etclite"), join(dir, "young")];
    const { stores, log } = await resolveDataPaths(dataDir, undefined);
    await (await openBackend({ kind: "sqlite", dir: join(stores, names.database) })).close();
    const entries = bootstrapEntries(initialMembers(new Map([["a", ["http://a:2380"]]]), "token"));
    const hardState = { term: 2 as Term, vote: noMember, commit: 1 as RaftIndex };
    await createWal(log, { metadata: etcdMetadata, snapshot: undefined, entries, hardState });
    await exportToEtcd({ dataDir, walDir: undefined, to }, silentLogger);

    const exported = await readEtcdLog(nodeDisk, walDirIn(memberDirOf(to)), 0 as RaftIndex);
    assert.deepEqual([exported.entries.map(({ index }) => index), exported.hardState], [[1], hardState]);
    assert.deepEqual(readdirSync(snapDirIn(memberDirOf(to))), ["db"]);
  });

  it("is rejected while the cluster has a witness", async () => {
    await assert.rejects(exportOf("pair", [42n, 43n, newWitnessId(1n)]), /ctl witness remove/);
  });
});
