import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BackendCorruptError, BackendIoError } from "../../storage/backend/errors.ts";
import {
  clusterLogTo,
  committed,
  corruptAt,
  logTo,
  ownId,
  peerId,
  put,
  snapshotFrame,
  trimmed,
} from "../testing/member-log.ts";
import {
  backupWith,
  clusterWith,
  type MemberFiles,
  peerOf,
  StoppedMember,
} from "../testing/stopped-member.ts";
import { repairForOperator } from "./for-operator.ts";
import type { WithSources } from "./perform.ts";

const offline = new Error("no response");
const uploads = { recordedIndex: async () => 0, endIndex: async () => 0 };

/** The value of "k3" is lost, and the WAL has only the entry after it. */
const withLostKey = { wal: trimmed(3, 4), applied: logTo(3), wasClosed: true, corruptKeys: ["k3"] };

interface Sources {
  readonly backup?: WithSources;
  readonly cluster?: WithSources;
}

/** Returns the keys after the repair, and its warnings. */
async function repair(files: MemberFiles, { backup, cluster }: Sources = {}): Promise<string[]> {
  const member = await StoppedMember.with(files);
  const warnings: string[] = [];
  await repairForOperator({
    ...member.rebuilder,
    uploads: backup && uploads,
    sourcesOf: async (hasPeers) => (hasPeers ? cluster! : (backup ?? backupWith())),
    onWarning: (text) => warnings.push(text.slice(0, 17)),
  });
  return [await member.start(), ...warnings];
}

describe("repairForOperator", () => {
  it("takes the member's own files if they lose nothing, and else the backup", async () => {
    assert.deepEqual(await repair({ ...withLostKey, corruptKeys: [] }, { backup: backupWith(offline) }), [
      "k2 k3 k4",
    ]);
    assert.deepEqual(await repair(withLostKey, { backup: backupWith(logTo(3)) }), ["k2 k3 k4"]);
  });

  it("gives up a key only if there is certainly no better copy", async () => {
    assert.deepEqual(await repair(withLostKey), ["k2 k4"]);
    assert.deepEqual(await repair(withLostKey, { backup: backupWith() }), ["k2 k4", "found no database"]);
    await assert.rejects(repair(withLostKey, { backup: backupWith(offline) }), /once the backup can be read/);
  });

  it("gives up nothing if the member's files are unavailable during the search for a base", async () => {
    const obstacle = new BackendIoError("store.db", "busy", false);
    await assert.rejects(repair(withLostKey, { backup: () => Promise.reject(obstacle) }), obstacle);
  });

  it("fails with the error of the repair if there is no copy", async () => {
    const files = { wal: trimmed(3, 4) };
    await assert.rejects(repair(files), BackendCorruptError);
    await assert.rejects(repair(files, { backup: backupWith() }), BackendCorruptError);
  });

  it("counts a member as single unless its files show peers", async () => {
    assert.deepEqual(await repair({ applied: logTo(3) }), ["k2 k3, bumped"]);
  });

  it("gives a member of a cluster only a base", async () => {
    const files = {
      wal: [snapshotFrame(3, 1, [ownId, peerId]), ...committed([put(4)])],
      applied: clusterLogTo(3),
    };
    assert.deepEqual(await repair(files, { cluster: clusterWith(peerOf(clusterLogTo(3))) }), ["k3 k4"]);
    await assert.rejects(repair(files, { cluster: clusterWith(peerOf(offline)) }), /Start the other members/);
  });

  it("continues as for a member of a cluster once a base has shown peers", async () => {
    const sources = { backup: backupWith(clusterLogTo(2)), cluster: clusterWith(peerOf(clusterLogTo(5))) };
    assert.deepEqual(await repair({ wal: corruptAt(clusterLogTo(4), 2) }, sources), ["k3 k4 k5"]);
  });
});
