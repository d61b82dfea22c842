import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { emptyConfState } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { HistoryBuilder } from "../../storage/backend/testing/history-builder.ts";
import { createWal } from "./create-wal.ts";
import { exportToEtcd } from "./export-etcd.ts";
import { etcdMetadata } from "./testing/etcd-dir.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-export-"));
after(() => rmSync(dir, { recursive: true, force: true }));

describe("an export to etcd", () => {
  it("is marked as incomplete if it fails", async () => {
    const dataDir = join(dir, "etclite");
    const backend = await openBackend({ kind: "sqlite", dir: join(dataDir, "member", "store") });
    const history = new HistoryBuilder().put("a", "1").meta("meta", "confState", '{"voters":[42]}');
    await backend.write({ ...history.memtable(), appliedIndex: 5 as RaftIndex, appliedTerm: 2 as Term });
    await backend.close();
    // The missing hard state is detected only after the database has been written.
    const snapshot = { index: 5 as RaftIndex, term: 2 as Term, confState: emptyConfState };
    const contents = { metadata: etcdMetadata, snapshot, entries: [], hardState: undefined };
    await createWal(join(dataDir, "member", "log"), contents);
    const to = join(dir, "etcds");
    const exporting = exportToEtcd({ dataDir, walDir: undefined, to }, silentLogger);
    await assert.rejects(exporting, /has no hard state/);
    // etcd fails on this file, and would start empty without it.
    assert.match(readFileSync(join(to, "member", "snap", "db"), "utf8"), /data directory is incomplete/);
    assert.deepEqual(readdirSync(join(to, "member.exporting")), ["lock"]);
  });
});
