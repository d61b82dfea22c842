/** Tests the step "rebase" for a member of a cluster, which keeps its log. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { MemberId } from "../../lib/ids.ts";
import { WalIoError } from "../../storage/wal/wal.ts";
import { baseInCluster } from "../decide-copy.ts";
import {
  addition,
  clusterLogTo,
  committed,
  corruptAt,
  keysOf,
  logTo,
  ownId,
  peerId,
  put,
  puts,
  snapshotFrame,
  uncommitted,
} from "../testing/member-log.ts";
import { clusterWith, type MemberFiles, peerOf, StoppedMember, sourceOf } from "../testing/stopped-member.ts";
import { surveyWal } from "./survey-wal.ts";

const peer = clusterWith(peerOf(clusterLogTo(3)));
/** Entries 4 and 5 are committed, and entry 6 is not. */
const wal = [snapshotFrame(3, 1, [ownId, peerId]), ...committed(puts(4, 5)), ...uncommitted([put(6)])];
const closed = { wal, applied: clusterLogTo(5), wasClosed: true };

/** Returns the keys of the new database, those after the rest of its log, and what Raft is told. */
async function outcomeOf(files: MemberFiles, sources = peer, step = {}, rebuilder = {}): Promise<string> {
  const member = await StoppedMember.with(files);
  const result = await member.rebase(sources, { ...baseInCluster(), ...step }, rebuilder);
  if ("kind" in result) return result.kind;

  const { isRecovering, lostEnd } = (await member.log()).hardState!;
  assert.equal(result.isRecovering, isRecovering === true);
  const state = [isRecovering && "recovering", lostEnd && `has had ${lostEnd.index}`].filter(Boolean);
  return [keysOf(member.database!), await member.start(), ...state].join(" | ");
}

describe("the base of a cluster member", () => {
  it("gets the committed entries, and leaves the others to Raft", async () => {
    assert.equal(await outcomeOf(closed), "k3 k4 k5 | k3 k4 k5 k6");
  });

  it("starts as recovering unless its old database confirms the end of the WAL", async () => {
    assert.equal(await outcomeOf({ wal }), "k3 k4 k5 | k3 k4 k5 k6 | recovering");

    const ahead = { ...closed, applied: clusterLogTo(7), seal: "differs" } as const;
    assert.equal(await outcomeOf(ahead), "k3 k4 k5 | k3 k4 k5 k6 | recovering | has had 7");
  });

  it("starts as recovering if it gives up entries, although the end is confirmed", async () => {
    const files = {
      ...closed,
      wal: corruptAt(clusterLogTo(6), 5),
      applied: clusterLogTo(6),
      seal: "differs",
    } as const;
    assert.equal(await outcomeOf(files), "k3 | k3 k4 | recovering | has had 6");
  });

  it("is installed only if the WAL has recorded that the member is recovering", async () => {
    const member = await StoppedMember.with({ wal });
    member.files.disk.hook = ({ kind }) => (kind.startsWith("write") ? { code: "ENOSPC" } : undefined);

    assert.equal(await member.outcomeOf(member.rebase(peer, baseInCluster())), "blocked");
    assert.equal(member.database, undefined);
  });

  it("empties rejected entries in the WAL", async () => {
    assert.equal(await outcomeOf({ ...closed, rejected: [4, 6] }), "k3 | k3 k5");
  });

  it("leaves an intact WAL in place, and replaces one that is corrupt before the base", async () => {
    const baseIndexesAfter = async (frames: MemberFiles["wal"], openWal?: () => Promise<never>) => {
      const member = await StoppedMember.with({ wal: frames });
      if (openWal) member.overrides = { openWal };

      const result = await member.rebase(clusterWith(peerOf(clusterLogTo(4))), baseInCluster());
      if ("kind" in result) return result.kind;

      assert.equal(await member.start(), "k3 k4 k5");
      return (await surveyWal(member.files))!.baseIndexes;
    };
    const failing = (code: string) => () =>
      Promise.reject(new WalIoError("read", "", Object.assign(new Error(), { code })));

    assert.deepEqual(await baseIndexesAfter(committed(clusterLogTo(5))), [0]);
    assert.deepEqual(await baseIndexesAfter(corruptAt(clusterLogTo(5), 3)), [4]);
    assert.deepEqual(await baseIndexesAfter(committed(clusterLogTo(5)), failing("EIO")), [5]);
    assert.equal(await baseIndexesAfter(committed(clusterLogTo(5)), failing("EACCES")), "blocked");
  });

  it("replaces a WAL that ends before the base", async () => {
    const member = await StoppedMember.with({ wal: committed(clusterLogTo(2)) });
    assert.equal(await member.outcomeOf(member.rebase(peer, baseInCluster())), "k3");
    assert.equal((await member.log()).isComplete, true);
  });

  it("drops uncommitted entries that another leader has replaced", async () => {
    const member = await StoppedMember.with({
      wal: [...committed(clusterLogTo(3)), ...uncommitted(puts(4, 5))],
    });
    const base = [...clusterLogTo(3), { ...put(4, 2), data: put(40).data }];
    assert.equal(await member.outcomeOf(member.rebase(clusterWith(peerOf(base)), baseInCluster())), "k3 k40");
    assert.deepEqual((await surveyWal(member.files))!.end, { index: 4, term: 2 });
    assert.equal(member.installed!.isAutomatic, true);
  });

  it("may come from the backup if it may lose nothing, and the WAL is complete", async () => {
    const backup = clusterWith(sourceOf("the backup", clusterLogTo(3)));
    assert.equal(
      await outcomeOf({ wal }, backup, { mustBeLossless: true }),
      "k3 k4 k5 | k3 k4 k5 k6 | recovering",
    );
  });

  it("must have the member's ID, as a voter or as a learner", async () => {
    const files = { wal: committed(puts(4, 4)).toSpliced(0, 0, snapshotFrame(3, 1, [ownId, peerId])) };
    const baseWith = (id: bigint, isLearner = false) =>
      clusterWith(peerOf([addition(1, peerId), addition(2, id as MemberId, isLearner), put(3)]));

    assert.equal(await outcomeOf(files, baseWith(ownId, true)), "k3 k4 | k3 k4 | recovering");
    assert.equal(await outcomeOf(files, baseWith(9n)), "unfit");
    assert.equal(await outcomeOf({ ...files, hasCorruptIds: true }), "unfit");
  });

  it("makes the member single only for an operator", async () => {
    const single = clusterWith(sourceOf("the backup", logTo(3)));
    assert.equal(await outcomeOf({ wal }, single), "unfit");

    const member = await StoppedMember.with({ wal });
    const rebase = member.rebase(single, baseInCluster(), { operator: {} });
    assert.equal(await member.outcomeOf(rebase), "k2 k3 k4 k5 k6, bumped");
    assert.equal(member.installed!.isAutomatic, false);
  });

  it("gives up the entries after a gap only for a peer's database, if it may lose nothing", async () => {
    const files = { wal: corruptAt(clusterLogTo(6), 5) };
    const lossless = { mustBeLossless: true };
    assert.equal(await outcomeOf(files, peer, lossless), "k3 | k3 k4 | recovering | has had 6");
    assert.equal(
      await outcomeOf(files, clusterWith(sourceOf("the backup", clusterLogTo(3))), lossless),
      "unfit",
    );
  });

  it("is left for a rejoin if the member would then wait for a silent voter", async () => {
    const besideSilentVoter = clusterWith(peerOf(clusterLogTo(3)), true);
    const mayRejoin = { mayRejoin: true };

    assert.equal(await outcomeOf({ wal }, besideSilentVoter, mayRejoin), "blocked");
    assert.match(await outcomeOf(closed, besideSilentVoter, mayRejoin), /^k3 k4 k5/);
    assert.match(await outcomeOf({ wal }, besideSilentVoter), /^k3 k4 k5/);
    assert.match(await outcomeOf({ wal }, peer, mayRejoin), /^k3 k4 k5/);
  });
});
