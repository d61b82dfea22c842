import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { DirectoryTarget } from "../backup/directory-target.ts";
import { configFromObject } from "../config/from-object.ts";
import { readHistoryState, writeHistoryState } from "../datadir/history-state.ts";
import { storesDirOf } from "../datadir/layout.ts";
import { jumpRevisions } from "../lib/ids.ts";
import type { EtcdServer } from "../server/etcd-server.ts";
import { backupHistoryOf } from "./backup-history.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-backup-history-"));
after(() => rmSync(dir, { recursive: true, force: true }));

it("the backup writer withdraws the record of a fork only after the bump", async () => {
  const storesDir = storesDirOf(dir);
  mkdirSync(storesDir, { recursive: true });
  await writeHistoryState(storesDir, { kind: "forked", backupRevision: 200 });

  const position = { appliedIndex: 300, revision: 300 };
  const cluster = { id: 1n, members: () => [], voters: () => [{}] };
  const history = backupHistoryOf({
    config: { ...configFromObject({}), dataDir: dir },
    target: new DirectoryTarget(join(dir, "backup")),
    server: { cluster, store: { position }, leaseRevisions: 0 } as unknown as EtcdServer,
    hooks: { beforeUpload: () => Promise.reject(new Error("the member is stopping")) },
  });

  // The loop has recorded the fork, and the writer tries again before the member has stopped.
  await assert.rejects(history.beforeUpload(), /stopping/);
  assert.equal((await readHistoryState(storesDir)).kind, "forked");

  position.revision += jumpRevisions;
  await history.beforeUpload();
  assert.equal((await readHistoryState(storesDir)).kind, "in sync");
});
