/** A single member whose WAL has a corrupt tail beside an intact database. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { indexAfterBump } from "../../replication/raft/revision-bump.ts";
import { CorruptTailError, readWalTail } from "../../replication/raft/start/wal-tail.ts";
import { hardState } from "../../storage/wal/testing/small-log.ts";
import {
  addition,
  bumpFrame,
  committed,
  corruptAt,
  databaseOf,
  entryOf,
  keysOf,
  logTo,
  peerId,
  put,
} from "../testing/member-log.ts";
import { putOf } from "../testing/request-log.ts";
import { type MemberFiles, StoppedMember } from "../testing/stopped-member.ts";

const tail = { index: 3, mayBeInBackup: false, changesAccess: false };
const truncation = { lossMax: "last writes", truncates: tail } as const;
const operator = { onWarning() {} };

/** The database has entry 2, and the frame of entry 4 is corrupt. */
const memberWith = (changes: MemberFiles = {}) =>
  StoppedMember.with({ wal: corruptAt(logTo(5), 4), applied: logTo(2), check: "intact", ...changes });

/** What a start fails with. */
async function errorOf({ files, database }: StoppedMember, isDatabaseIntact = true) {
  return new CorruptTailError("", (await readWalTail(files, database!))!, isDatabaseIntact);
}

async function findingOf(member: StoppedMember, isDatabaseIntact = true, rebuilder = {}) {
  const found = await member.repair({ corruptTail: await errorOf(member, isDatabaseIntact) }, rebuilder);
  return "tail" in found ? found.tail : undefined;
}

describe("a corrupt tail", () => {
  it("is found without a change, and then dropped without a copy", async () => {
    const member = await memberWith();
    assert.deepEqual(await findingOf(member), tail);
    assert.equal(keysOf(member.database!), "k2");

    const report = await member.repair(truncation);
    assert.equal(await member.outcomeOf(report), "k2 k3, bumped");
    assert.deepEqual([member.copies, member.bumps.length, report.droppedEntries], [0, 1, 1]);
  });

  it("is reported as partly saved if the disk lacks the space for a recovery", async () => {
    const mebibyte = 1024 * 1024;
    const large = entryOf(6, putOf("k6", "v".repeat(2 * mebibyte)));
    const isPartialWith = async (inUseBytes: number) => {
      const member = await memberWith({ wal: [...corruptAt(logTo(5), 4), ...committed([large])] });
      member.files.disk.freeBytes = async () => 20 * mebibyte;
      member.database!.sizes = () => ({ totalBytes: inUseBytes, inUseBytes });

      const { droppedEntries, isCopyPartial = false } = await member.repair(truncation);
      assert.equal(droppedEntries, 2);
      return isCopyPartial;
    };

    assert.equal(await isPartialWith(10 * mebibyte), false);
    assert.equal(await isPartialWith(20 * mebibyte), true);
  });

  it("stays if it shows that the member has had a peer", async () => {
    const vote = { hardState: hardState(2, peerId, 5) };
    for (const evidence of [[vote], committed([addition(6, peerId)])]) {
      const member = await memberWith({ wal: [...corruptAt(logTo(5), 4), ...evidence] });
      assert.equal(await findingOf(member), undefined);

      const { changesAccess } = (await errorOf(member)).tail.corrupt!;
      const step = { ...truncation, truncates: { ...tail, changesAccess } };
      assert.equal(await member.outcomeOf(member.repair(step)), "blocked");
      assert.equal(keysOf(member.database!), "k2");
      assert.equal((await member.log()).endIndex >= 5, true, "the later entries are still readable");
    }
  });

  it("needs a database that the start or a check has found intact", async () => {
    assert.deepEqual(await findingOf(await memberWith(), false), tail);
    assert.deepEqual(await findingOf(await memberWith({ check: "unreadable" }), true), tail);
    assert.equal(await findingOf(await memberWith({ check: "unreadable" }), false), undefined);

    const withoutDatabase = await memberWith({ applied: undefined });
    assert.match((await withoutDatabase.repair(truncation)).reason, /the WAL has changed/);
  });

  it("is searched for without a start only in the first step of an operator", async () => {
    const member = await memberWith();
    assert.deepEqual((await member.repair({}, { operator })).tail, tail);
    assert.equal((await member.repair()).tail, undefined);
    assert.equal(await member.outcomeOf(member.repair({ lossMax: "keys" }, { operator })), "k2 k3, bumped");
  });

  it("is found although the WAL has lost the member's ID, which the database has too", async () => {
    const member = await memberWith({ hasCorruptIds: true });
    assert.equal(await member.outcomeOf(member.repair(truncation)), "k2 k3, bumped");
  });

  it("may be in the backup if that, or the record of the uploads, has a later entry", async () => {
    const member = await memberWith();
    const mayBeInBackup = async (recorded: number, endIndex: () => Promise<number>) => {
      const uploads = { recordedIndex: async () => recorded, endIndex };
      return (await findingOf(member, true, { uploads }))?.mayBeInBackup;
    };
    const offline = () => Promise.reject(new Error("no response"));

    assert.equal(await mayBeInBackup(4, offline), true);
    assert.equal(await mayBeInBackup(0, async () => 4), true);
    assert.equal(await mayBeInBackup(3, async () => 3), false);
    assert.equal(await mayBeInBackup(3, offline), false);
  });

  it("stays if it is not the one that the decision was about", async () => {
    const member = await memberWith();
    for (const other of [{ index: 2 }, { changesAccess: true }]) {
      const step = { ...truncation, truncates: { ...tail, ...other } };
      assert.equal(await member.outcomeOf(member.repair(step)), "blocked");
    }
    assert.equal(await member.start(), "k2 k3");
  });

  it("stays if the database has changed since the start", async () => {
    const member = await memberWith();
    const corruptTail = await errorOf(member);
    await databaseOf([put(3)], member.database);

    assert.equal(await member.outcomeOf(member.repair({ ...truncation, corruptTail })), "blocked");
    assert.equal((await member.log()).endIndex, 5);
  });

  it("stays in a dry run, which reports the same revision", async () => {
    const member = await memberWith();
    const preview = await member.repair(truncation, { isDryRun: true });
    assert.equal(keysOf(member.database!), "k2");
    assert.match(preview.walLoss, /corrupt after entry 3/);
    assert.equal((await member.repair(truncation)).revision, preview.revision);
  });
});

describe("an intact database beside an intact WAL", () => {
  it("gets a bump that only the WAL has, unless it is a dry run", async () => {
    const later = put(indexAfterBump(3) + 1, 2);
    const member = await memberWith({ wal: [...committed(logTo(3)), bumpFrame(3), ...committed([later])] });

    const preview = await member.repair({}, { operator, isDryRun: true });
    assert.equal(keysOf(member.database!), "k2");
    assert.equal(preview.walLoss, undefined);

    assert.equal(await member.outcomeOf(member.repair({}, { operator })), `k${later.index} k2 k3, bumped`);
    assert.deepEqual([member.copies, member.bumps.length], [0, 1]);
    assert.equal(member.database!.position.revision, preview.revision);
  });

  it("is rebuilt if an operator asks for a repair", async () => {
    for (const applied of [logTo(2), logTo(3)]) {
      const member = await memberWith({ wal: committed(logTo(3)), applied, wasClosed: true });
      assert.equal(await member.outcomeOf(member.repair({}, { operator })), "k2 k3");
      assert.equal(member.copies, 1);
    }
  });
});
