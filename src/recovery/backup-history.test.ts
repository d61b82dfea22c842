import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { DirectoryTarget } from "../backup/directory-target.ts";
import { timelineId } from "../backup/names.ts";
import { encodePosition } from "../backup/position.ts";
import { link } from "../backup/testing/test-backup.ts";
import { configFromObject } from "../config/from-object.ts";
import { type HistoryState, inSync, readHistoryState, writeHistoryState } from "../datadir/history-state.ts";
import { names, storesDirOf } from "../datadir/layout.ts";
import { jumpRevisions } from "../lib/ids.ts";
import type { EtcdServer } from "../server/etcd-server.ts";
import { readPosition } from "./ask-backup.ts";
import { backupHistoryOf } from "./backup-history.ts";
import type { PendingUpload } from "./facts.ts";
import type { MemberHooks } from "./host.ts";
import { uncompared } from "./testing/examples.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-backup-history-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const storesDir = storesDirOf(dir);
const config = { ...configFromObject({}), dataDir: dir };

/** The member is at revision 300, and its backup is empty. */
async function writerIn(state: HistoryState, beforeUpload: MemberHooks["beforeUpload"], voters = [{}]) {
  mkdirSync(storesDir, { recursive: true });
  await writeHistoryState(storesDir, state);

  const position = { appliedIndex: 300, revision: 300 };
  const cluster = { id: 1n, members: () => [], voters: () => voters };
  const history = backupHistoryOf({
    config,
    target: new DirectoryTarget(join(dir, "backup")),
    server: { cluster, store: { position }, leaseRevisions: 0 } as unknown as EtcdServer,
    hooks: { beforeUpload },
  });
  return { history, position };
}

it("the backup writer withdraws the record of a fork only after the bump", async () => {
  const stopping = () => Promise.reject(new Error("the member is stopping"));
  const { history, position } = await writerIn({ kind: "forked", backupRevision: 200 }, stopping);

  // The loop has recorded the fork, and the writer tries again before the member has stopped.
  await assert.rejects(history.beforeUpload(), /stopping/);
  assert.equal((await readHistoryState(storesDir)).kind, "forked");

  position.revision += jumpRevisions;
  assert.equal(await history.beforeUpload(), false);
  assert.equal((await readHistoryState(storesDir)).kind, "in sync");
});

it("the backup writer does not wait for the loop if the member is in sync", async () => {
  const { history } = await writerIn(inSync, () => assert.fail("it has asked the loop"));
  assert.equal(await history.beforeUpload(), false);
});

it("the backup writer starts a generation only if the loop names one", async () => {
  const soleVoters: boolean[] = [];
  for (const [generation, voters] of [
    [undefined, [{}]],
    [{ id: "new", replaces: [] }, [{}, {}]],
  ]) {
    const verdict = async ({ isSoleVoter }: PendingUpload) => {
      soleVoters.push(isSoleVoter);
      return generation;
    };
    const { history } = await writerIn(uncompared, verdict, voters);
    writeFileSync(
      join(storesDir, names.backupPosition),
      encodePosition({ written: link(timelineId(0, 1), 10) }),
    );

    assert.equal(await history.beforeUpload(), generation !== undefined);
    const position = await readPosition(config);
    assert.deepEqual(
      [position.generation?.id, position.written?.index],
      generation ? ["new", undefined] : [undefined, 10],
    );
  }
  assert.deepEqual(soleVoters, [true, false]);
});
