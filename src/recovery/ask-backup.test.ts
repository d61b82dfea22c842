import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { timelineId } from "../backup/names.ts";
import { type BackupPosition, encodePosition } from "../backup/position.ts";
import { BackupTargetError } from "../backup/target.ts";
import { link, TestBackup } from "../backup/testing/test-backup.ts";
import { configFromObject } from "../config/from-object.ts";
import { inSync, newGeneration } from "../datadir/history-state.ts";
import { names, storesDirOf } from "../datadir/layout.ts";
import { tokenDigest } from "../replication/raft/auto/protocol.ts";
import type { VoterData } from "../replication/raft/start/bootstrap.ts";
import { type BackupQuery, compareAtStart, compareBeforeUpload } from "./ask-backup.ts";
import type { Comparison } from "./facts.ts";
import { soleVoter, uncompared } from "./testing/examples.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-ask-"));
after(() => rmSync(root, { recursive: true, force: true }));

function queryOf(
  { target }: TestBackup,
  position: BackupPosition,
  history = inSync,
  settings = {},
): BackupQuery {
  const dataDir = mkdtempSync(join(root, "data-"));
  mkdirSync(storesDirOf(dataDir), { recursive: true });
  writeFileSync(join(storesDirOf(dataDir), names.backupPosition), encodePosition(position));
  return { config: { ...configFromObject({ dataDir }), ...settings }, target, history };
}

const compare = (query: BackupQuery, data: Partial<VoterData> = {}) =>
  compareAtStart(query, { ...soleVoter, ...data }, new AbortController().signal);

/** Resolves with "current", "stale", or the reason why the backup proves nothing. */
async function verdict(
  backup: TestBackup,
  position: BackupPosition,
  data: Partial<VoterData>,
  settings = {},
): Promise<string> {
  const found = await compare(queryOf(backup, position, inSync, settings), data);
  if (typeof found === "string") return found;
  return found.staleness === undefined ? "current" : "stale";
}

/** The entries have term 1, and the last one has revision 200. */
function backupTo20() {
  const backup = new TestBackup();
  const timeline = backup.timeline({}, "snapshot 10", "entries 11-20");
  return { backup, timeline, position: { written: link(timeline, 20) } };
}

function denyListing({ target }: TestBackup, timeline: string): void {
  const scan = target.scan.bind(target);
  target.scan = (prefix) => {
    if (prefix.startsWith(timeline)) throw new BackupTargetError("permission denied");
    return scan(prefix);
  };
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

    denyListing(backup, child);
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

  it("counts the uncommitted entries of any other start", async () => {
    const { backup, position } = backupTo20();
    assert.equal(
      await verdict(backup, position, { index: 25, revision: 250, appliedRevision: 150, term: 0 }),
      "current",
    );
  });

  it("takes a later fork of the cluster for a proof only in a forced start", async () => {
    const { backup, position } = backupTo20();
    backup.timeline({ memberName: "a", tokenDigest: tokenDigest("backup", "etcd-cluster") }, "snapshot 30");
    const data = { index: 20, revision: 200, appliedRevision: 200 };

    assert.equal(await verdict(backup, position, data), "current");
    assert.equal(await verdict(backup, position, { ...data, isForced: true }), "stale");
  });

  it("compares a forced start with a history that has no entry", async () => {
    const backup = new TestBackup();
    const position = { written: link(backup.timeline({}, "snapshot 10"), 10) };
    assert.equal(await verdict(backup, position, { isForced: true }), "current");
  });

  it("ignores that another cluster's history cannot be listed", async () => {
    const { backup, position } = backupTo20();
    denyListing(backup, backup.timeline({ clusterId: "2" }, "snapshot 30"));
    assert.equal(await verdict(backup, position, { index: 20, revision: 200 }), "current");
  });

  it("recognizes its history by the cluster's ID only with auto, which makes that unique", async () => {
    const { backup } = backupTo20();
    assert.equal(await verdict(backup, {}, {}), "current");
    assert.equal(await verdict(backup, {}, {}, { initialClusterState: "auto" }), "stale");
  });
});

describe("the writes that stale data lacks", () => {
  const isOwnUpload = async (backup: TestBackup, position: BackupPosition, data = {}, history = inSync) => {
    const found = (await compare(queryOf(backup, position, history), data)) as Comparison;
    assert.notEqual(found.staleness, undefined);
    return found.isOwnUpload;
  };

  it("are the member's own uploads only if its own record covers all of them", async () => {
    const { backup, timeline, position } = backupTo20();
    assert.equal(await isOwnUpload(backup, position), true);
    assert.equal(await isOwnUpload(backup, { written: link(timeline, 19) }), false);
    assert.equal(await isOwnUpload(backup, { ...position, isFromPeer: true }), false);

    backup.timeline({ parent: link(timeline, 20) }, "entries 21-30");
    assert.equal(await isOwnUpload(backup, { written: link(timeline, 30) }), false);
  });

  it("are not its own if it has no record of them, or has other entries in their place", async () => {
    const { backup, position } = backupTo20();
    assert.equal(await isOwnUpload(backup, position, { index: 20 }), false);
    assert.equal(await isOwnUpload(backup, position, { index: 20 }, uncompared), true);

    const generation = { id: "restored", replaces: [] };
    backup.timeline({ generation }, "snapshot 30");
    assert.equal(await isOwnUpload(backup, { generation }), false);

    backup.timeline({ memberName: "a", tokenDigest: tokenDigest("backup", "etcd-cluster") }, "snapshot 40");
    assert.equal(await isOwnUpload(backup, { written: link(timelineId(0, 1), 50) }), false);
  });

  it("are not its own if another history has replaced its uploads", async () => {
    const { backup, timeline, position } = backupTo20();
    backup.timeline({ generation: { id: "restored", replaces: [link(timeline, 20)] } }, "snapshot 30");
    assert.equal(await isOwnUpload(backup, position), false);
  });
});

describe("compareBeforeUpload", () => {
  it("finds every history that a generation must replace, also one from which another has forked", async () => {
    const backup = new TestBackup();
    const site = { memberName: "a", tokenDigest: tokenDigest("backup", "etcd-cluster") };
    const parent = backup.timeline(site, "snapshot 10", "entries 11-15", "entries 16-20");
    backup.timeline({ ...site, parent: link(parent, 15), log: "b" }, "entries 16-30");

    const { ofCluster } = await compareBeforeUpload(queryOf(backup, {}, newGeneration("new")), soleVoter);
    assert.deepEqual(ofCluster.map(({ revision }) => revision).sort(), [200, 300]);
  });
});
