import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { type BackupPosition, encodePosition } from "../backup/position.ts";
import { BackupTargetError } from "../backup/target.ts";
import { link, TestBackup } from "../backup/testing/test-backup.ts";
import { configFromObject } from "../config/from-object.ts";
import { inSync } from "../datadir/history-state.ts";
import { names, storesDirOf } from "../datadir/layout.ts";
import type { VoterData } from "../replication/raft/start/bootstrap.ts";
import { compareAtStart } from "./ask-backup.ts";
import { soleVoter } from "./testing/examples.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-ask-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** Resolves with "current", "stale", or the reason why the backup proves nothing. */
async function verdict(
  { target }: TestBackup,
  position: BackupPosition,
  data: Partial<VoterData>,
): Promise<string> {
  const dataDir = mkdtempSync(join(root, "data-"));
  mkdirSync(storesDirOf(dataDir), { recursive: true });
  writeFileSync(join(storesDirOf(dataDir), names.backupPosition), encodePosition(position));

  const query = { config: configFromObject({ dataDir }), target, history: inSync };
  const found = await compareAtStart(query, { ...soleVoter, ...data }, new AbortController().signal);
  if (typeof found === "string") return found;
  return found.staleness === undefined ? "current" : "stale";
}

/** The entries have term 1, and the last one has revision 200. */
function backupTo20() {
  const backup = new TestBackup();
  const timeline = backup.timeline({}, "snapshot 10", "entries 11-20");
  return { backup, timeline, position: { written: link(timeline, 20) } };
}

describe("compareAtStart", () => {
  it("takes an empty target for a missing one only if the member has had a backup", async () => {
    const empty = new TestBackup();
    assert.equal(await verdict(empty, {}, {}), "current");
    assert.equal(await verdict(empty, backupTo20().position, {}), "the target is empty");
    assert.equal(
      await verdict(empty, { generation: { id: "restored", replaces: [] } }, {}),
      "the target is empty",
    );
  });

  it("does not call data current if the end of its history cannot be listed", async () => {
    const { backup, timeline, position } = backupTo20();
    const child = backup.timeline({ parent: link(timeline, 20) }, "entries 21-30");
    assert.equal(await verdict(backup, position, { index: 20, revision: 200 }), "stale");

    const { target } = backup;
    const scan = target.scan.bind(target);
    target.scan = (prefix) => {
      if (prefix.startsWith(child)) throw new BackupTargetError("permission denied");
      return scan(prefix);
    };
    assert.match(await verdict(backup, position, { index: 20, revision: 200 }), /permission denied/);
  });

  it("does not call data current if a history whose metadata is denied may continue it", async () => {
    const { backup, timeline, position } = backupTo20();
    const child = backup.timeline({ parent: link(timeline, 20) }, "snapshot 30");
    backup.target.failReads(`${child}/timeline.json`, new BackupTargetError("permission denied"));
    assert.match(await verdict(backup, position, { index: 20, revision: 200 }), /permission denied/);
  });

  it("does not count the uncommitted entries of an earlier term in a forced start", async () => {
    const { backup, position } = backupTo20();
    const longer = { index: 25, revision: 250, appliedRevision: 150, isForced: true };

    assert.equal(await verdict(backup, position, { ...longer, term: 0 }), "stale");
    assert.equal(await verdict(backup, position, { ...longer, term: 1 }), "current");
  });
});
