/** Tests the step "repair" of perform.ts and rebuild-member.ts: a database from a member's own files. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { CopyTooLargeError } from "../../datadir/copy-space.ts";
import { jumpRevisions } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { UnknownFormatError } from "../../lib/unknown-format-error.ts";
import { indexAfterBump } from "../../replication/raft/revision-bump.ts";
import { DirInUseError, LockFailedError } from "../../runtime/files/dir-lock.ts";
import { BackendCorruptError, BackendIoError } from "../../storage/backend/errors.ts";
import type { RebaseFailure, RepairFailure } from "../facts.ts";
import type { RepairReport } from "../report.ts";
import {
  addition,
  bumpFrame,
  clusterLogTo,
  committed,
  corruptAt,
  keysOf,
  logTo,
  peerId,
  put,
  puts,
  trimmed,
  uncommitted,
} from "../testing/member-log.ts";
import { clusterWith, type MemberFiles, peerOf, StoppedMember } from "../testing/stopped-member.ts";
import { announce } from "./perform.ts";
import { surveyWal } from "./survey-wal.ts";

const mayLose = { lossMax: "last writes" } as const;
const mayLoseKeys = { lossMax: "keys" } as const;

/** A server has closed the database at entry 4. The WAL has every entry. */
const closed: MemberFiles = { wal: committed(logTo(4)), applied: logTo(4), wasClosed: true };
/** The WAL has only entry 4, which the database lacks. */
const withTrimmedWal: MemberFiles = { wal: trimmed(3, 4), applied: logTo(3), wasClosed: true };

async function outcomeOf(files: MemberFiles, step = {}, rebuilder = {}): Promise<string> {
  const member = await StoppedMember.with(files);
  return member.outcomeOf(member.repair(step, rebuilder));
}

describe("the source of a repair", () => {
  it("is the WAL alone if that has every entry of the database", async () => {
    const stale = { ...closed, doubts: ["keys"] } as const;
    assert.equal(await outcomeOf(stale), "k2 k3 k4");
    assert.equal(await outcomeOf({ ...stale, applied: [] }), "k2 k3 k4");
    assert.equal(await outcomeOf({ ...closed, applied: undefined }), "k2 k3 k4, bumped");
  });

  it("is the database if the WAL starts later, ends earlier or has another entry", async () => {
    assert.equal(await outcomeOf(withTrimmedWal), "k2 k3 k4");
    assert.equal(await outcomeOf({ ...closed, wal: committed(logTo(3)) }, mayLose), "k2 k3 k4, bumped");
    assert.equal(await outcomeOf({ ...closed, wal: undefined }, mayLose), "k2 k3 k4, bumped");

    const otherEntry = { ...put(4, 2), data: put(40).data };
    assert.equal(
      await outcomeOf({ ...closed, applied: [...logTo(3), otherEntry] }, mayLose),
      "k2 k3 k40, bumped",
    );
  });

  it("is the database if a leader's snapshot has replaced the first entries", async () => {
    const wal = [...committed(logTo(4)), ...trimmed(8, 9)];
    assert.equal(await outcomeOf({ ...closed, wal, doubts: ["keys"] }), "loses keys");
  });

  it("is missing if the database is unreadable, and the WAL lacks the first entry", async () => {
    for (const wal of [trimmed(3, 4), [], undefined]) {
      const member = await StoppedMember.with({ wal });
      const { kind, error } = await member.repair(mayLoseKeys);
      assert.deepEqual([kind, error.constructor], ["no result", BackendCorruptError]);
    }
  });

  it("must have the membership", async () => {
    const member = await StoppedMember.with({ wal: committed(puts(1, 2)) });
    assert.match(
      (await member.repair(mayLoseKeys)).reason,
      /neither the database nor the WAL has the cluster's/,
    );
  });

  it("does not replace a database that is only unavailable", async () => {
    for (const failingCall of [1, 2]) {
      const member = await StoppedMember.with(closed);
      const { openOld } = member.site;
      let calls = 0;
      member.overrides.openOld = () =>
        ++calls === failingCall ? Promise.reject(new BackendIoError("store.db", "busy", false)) : openOld();
      assert.equal(await member.outcomeOf(member.repair()), "blocked");
    }
  });
});

describe("a repair of a member with peers", () => {
  it("changes nothing, whichever file shows them", async () => {
    const inDatabase = {
      wal: [{ entries: [], ...trimmed(3, 4)[0], isCorrupt: true }],
      applied: clusterLogTo(3),
    };
    assert.equal(await outcomeOf({ wal: committed(clusterLogTo(3)) }, mayLoseKeys), "has peers");
    assert.equal(await outcomeOf(inDatabase, mayLoseKeys), "has peers");
    assert.equal(await outcomeOf({ applied: clusterLogTo(3) }, mayLoseKeys), "has peers");

    const afterGap = corruptAt([...logTo(3), addition(4, peerId)], 3);
    assert.equal(await outcomeOf({ wal: afterGap, applied: logTo(2) }, mayLoseKeys), "has peers");
  });

  it("follows the settings only if the WAL does not show the membership", async () => {
    const listsPeers = { ...mayLose, isListedAlone: false };
    assert.equal(await outcomeOf(closed, listsPeers), "k2 k3 k4");
    assert.equal(await outcomeOf({ ...closed, wal: undefined }, listsPeers), "has peers");

    const surveyWal = () => Promise.reject(new Error("the WAL is unreadable"));
    assert.equal(await outcomeOf(closed, listsPeers, { surveyWal }), "has peers");
  });
});

describe("the end of the WAL", () => {
  it("is confirmed only by a closed database without a stale page", async () => {
    assert.equal(await outcomeOf({ ...closed, check: "intact" }), "k2 k3 k4");
    assert.equal(await outcomeOf({ ...closed, check: "unreadable" }), "k2 k3 k4");
    assert.equal(await outcomeOf({ ...closed, check: "inconsistent" }), "k2 k3 k4, bumped");
    assert.equal(await outcomeOf({ ...closed, wasClosed: false }), "k2 k3 k4, bumped");
  });

  it("is not trusted beside doubtful rows", async () => {
    assert.equal(await outcomeOf({ ...withTrimmedWal, doubts: ["keys"] }), "loses keys");
    assert.equal(await outcomeOf({ ...withTrimmedWal, doubts: ["keys"] }, mayLoseKeys), "k2 k3 k4, bumped");
  });

  it("includes the entries that are not recorded as committed", async () => {
    const wal = [...committed(logTo(2)), ...uncommitted(puts(3, 4))];
    assert.equal(await outcomeOf({ ...closed, wal, applied: logTo(2) }), "k2 k3 k4");
  });

  it("is given up after a gap only if the step may lose writes", async () => {
    const withGap = { ...closed, wal: corruptAt(logTo(5), 4), applied: logTo(2) };
    assert.equal(await outcomeOf(withGap), "loses last writes");
    assert.equal(await outcomeOf(withGap, mayLose), "k2 k3, bumped");
  });

  it("fails the only repair without a copy if it is lost, but not for a gap before the database", async () => {
    const only = { isOnlyRepair: true };
    const copiesAndIndex = async (files: MemberFiles) => {
      const member = await StoppedMember.with({ ...closed, ...files });
      const { kind, result } = await member.repair(only);
      return [kind, member.copies, result.index];
    };

    assert.deepEqual(await copiesAndIndex({ wal: corruptAt(logTo(6), 5) }), ["loses last writes", 0, 4]);
    assert.deepEqual(await copiesAndIndex({ wal: committed(logTo(3)) }), ["loses last writes", 0, 3]);
    assert.equal(await outcomeOf({ ...closed, wal: corruptAt(logTo(5), 3) }, only), "k2 k3 k4 k5");
    assert.equal(await outcomeOf({ wal: corruptAt(logTo(5), 4) }, only), "loses last writes");
  });
});

describe("rejected entries", () => {
  it("stay without effect, from either source, and in a later repair", async () => {
    const cases: [MemberFiles["wal"], boolean, string][] = [
      [committed(logTo(3)), true, "k2 k5"],
      [committed(logTo(3)), false, "k2 k5, bumped"],
      [trimmed(2, 3), true, "k2 k5"],
    ];
    for (const [start, wasClosed, keys] of cases) {
      const wal = [...start!, ...uncommitted(puts(4, 5))];
      const member = await StoppedMember.with({ wal, applied: logTo(2), wasClosed, rejected: [3, 4] });
      assert.equal(await member.outcomeOf(member.repair()), keys);

      member.database = undefined;
      assert.equal(await member.outcomeOf(member.repair(mayLoseKeys)), "no result");
    }
  });
});

describe("the WAL after a repair", () => {
  /** Repairs the member, lets it write one more key, and then loses its database. */
  async function secondRepairOf(member: StoppedMember): Promise<string> {
    const { appliedIndex, appliedTerm } = member.database!.position;
    const { wal } = await member.site.openWal(appliedIndex);
    const entries = [{ ...put(appliedIndex + 1, appliedTerm), data: put(9).data }];
    await new Promise((resolve) => wal.save({ entries, mustSync: true }, resolve));
    await wal.close();

    member.database = undefined;
    return member.outcomeOf(member.repair());
  }

  it("serves a second repair if the database is the result of its entries", async () => {
    for (const wasClosed of [true, false]) {
      const member = await StoppedMember.with({ ...closed, wasClosed });
      await member.repair();
      assert.equal(member.installed!.lostNothing, true);
      assert.equal(await secondRepairOf(member), "k2 k3 k4 k9, bumped");
    }
  });

  it("is replaced after a loss of keys, of history or of the last writes", async () => {
    const cases: [MemberFiles, string][] = [
      [{ ...withTrimmedWal, corruptKeys: ["k3"] }, "k2 k4"],
      [{ ...withTrimmedWal, hasLostVersions: true }, "k2 k3 k4"],
      [{ ...withTrimmedWal, unidentified: ["row 1"] }, "k2 k3 k4"],
      [{ wal: corruptAt(logTo(5), 4) }, "k2 k3, bumped"],
    ];
    for (const [files, keys] of cases) {
      const member = await StoppedMember.with(files);
      assert.equal(await member.outcomeOf(member.repair(mayLoseKeys)), keys);
      assert.equal(member.installed!.lostNothing, false);
      assert.deepEqual((await surveyWal(member.files))!.baseIndexes, [
        member.database!.position.appliedIndex,
      ]);
      assert.equal(await secondRepairOf(member), "no result");
    }
  });

  it("is replaced after a bump of the database's rows, or if it cannot be appended to", async () => {
    const fromRows = await StoppedMember.with({ ...withTrimmedWal, wasClosed: false });
    await fromRows.repair();
    assert.notEqual(fromRows.installed!.replacement, undefined);

    const withBadFrame = await StoppedMember.with({
      wal: [...committed(logTo(3)), { ...committed([put(3)])[0], isCorrupt: true }, ...committed([put(4)])],
    });
    assert.equal(await withBadFrame.outcomeOf(withBadFrame.repair()), "k2 k3 k4, bumped");
    assert.equal((await surveyWal(withBadFrame.files))!.isIntact, true);
  });
});

describe("a WAL with bumps", () => {
  const first = indexAfterBump(3);
  const second = indexAfterBump(first + 1);
  const after = (index: number, term: number, key: number) => ({
    ...put(index + 1, term),
    data: put(key).data,
  });
  const wal = [
    ...committed(logTo(2)),
    ...uncommitted([put(3)]),
    { snapshot: bumpFrame(3).snapshot },
    ...committed([after(first, 2, 4)]),
    bumpFrame(first + 1, 3),
    ...committed([after(second, 3, 5)]),
  ];

  it("is replayed through each of them, without its rejected entries", async () => {
    const member = await StoppedMember.with({ wal, rejected: [3] });
    const { recoveredRevision } = await member.repair();
    assert.deepEqual([keysOf(member.database!), recoveredRevision], ["k2 k4 k5", 4 + 2 * jumpRevisions]);
  });

  it("is preferred to a database that ends before, at or between them", async () => {
    for (const [appliedIndex, appliedTerm] of [
      [2, 1],
      [first, 2],
      [first + 1, 2],
    ]) {
      const member = await StoppedMember.with({ wal, applied: logTo(2), doubts: ["keys"] });
      const old = member.database!;
      await old.write({ ...old.position, appliedIndex, appliedTerm, versions: [], meta: [] });
      assert.equal(await member.outcomeOf(member.repair()), "k2 k3 k4 k5, bumped");
    }
  });

  it("rises above a bump that it loses with a gap, and above that of the old database", async () => {
    const withGap = await StoppedMember.with({
      wal: wal.with(1, { ...wal[1], isCorrupt: true }),
      applied: logTo(1),
    });
    assert.ok((await withGap.repair(mayLose)).revision > 3 * jumpRevisions);

    const member = await StoppedMember.with({ wal: committed(logTo(3)), applied: [] });
    const old = member.database!;
    await old.write({ ...old.position, revision: 2 * jumpRevisions, versions: [], meta: [] });
    assert.equal((await member.repair(mayLose)).revision, 3 * jumpRevisions);
  });

  it("skips no entry to reach a bump if the WAL has become corrupt since its survey", async () => {
    const intact = await StoppedMember.with({ wal });
    const member = await StoppedMember.with({ wal: wal.with(1, { ...wal[1], isCorrupt: true }) });
    assert.equal(
      await member.outcomeOf(member.repair({}, { surveyWal: intact.rebuilder.surveyWal })),
      "loses last writes",
    );
  });
});

describe("the failure of a repair", () => {
  const systemError = (code: string, syscall: string, errno = 0) =>
    Object.assign(new Error(code), { code, syscall, errno });

  /** The first `count` attempts fail with `error`. */
  async function outcomeAfter(error: Error, count = Number.POSITIVE_INFINITY): Promise<string> {
    const member = await StoppedMember.with(closed);
    let attempts = 0;
    const withSite = (work) => (attempts++ < count ? Promise.reject(error) : work(member.site));
    return member.outcomeOf(member.repair({}, { withSite }));
  }

  it("does not lead to another copy if it says nothing about the data", async () => {
    const obstacles = [DirInUseError, LockFailedError, CopyTooLargeError, BackendIoError, UnknownFormatError];
    const errors = obstacles.map(({ prototype }) =>
      Object.setPrototypeOf(new Error("an obstacle"), prototype),
    );
    for (const error of [...errors, systemError("EACCES", "read"), systemError("EIO", "write")])
      assert.equal(await outcomeAfter(error, 1), "blocked", error.constructor.name);
  });

  it("shows that there is no result if a file is lost", async () => {
    const errors = [new Error("corrupt"), systemError("EIO", "read"), systemError("ENOENT", "open")];
    if (process.platform === "linux") errors.push(systemError("EUCLEAN", "open", -117));
    for (const error of errors) assert.equal(await outcomeAfter(error), "no result", error.message);
  });

  it("counts only if it happens twice", async () => {
    const unconfirmed = Object.assign(new BackendIoError("store.db", "the rows differ", false), {
      isUnconfirmed: true,
    });
    assert.equal(await outcomeAfter(new Error("corrupt"), 1), "k2 k3 k4");
    assert.equal(await outcomeAfter(unconfirmed, 1), "k2 k3 k4");
  });

  /** The first salvage loses a key. */
  async function outcomeAfterBadRead(step: object, readError?: "in the survey" | "in the copy") {
    const member = await StoppedMember.with(withTrimmedWal);
    const bad = await StoppedMember.with({ ...withTrimmedWal, corruptKeys: ["k3"] });
    const survey = { ...(await surveyWal(member.files)), hasReadErrors: readError === "in the survey" };

    const faults = readError === "in the copy" ? [{ code: "EIO" }] : [];
    bad.files.disk.hook = ({ kind }) => (kind === "read" ? faults.pop() : undefined);
    const sites = [bad.site];
    const withSite = (work) => work(sites.pop() ?? member.site);
    return member.outcomeOf(member.repair(step, { withSite, surveyWal: async () => survey }));
  }

  it("is confirmed by a second copy, unless the member can serve and no read has failed", async () => {
    const canServe = { canServe: true };
    assert.equal(await outcomeAfterBadRead({}), "k2 k3 k4");
    assert.equal(await outcomeAfterBadRead(canServe), "loses keys");
    assert.equal(await outcomeAfterBadRead(canServe, "in the survey"), "k2 k3 k4");
    assert.equal(await outcomeAfterBadRead(canServe, "in the copy"), "k2 k3 k4");
  });
});

describe("the installation of a repair", () => {
  it("is left out in a dry run, and recorded as automatic without an operator", async () => {
    const member = await StoppedMember.with({ wal: committed(logTo(3)) });
    await member.repair({}, { isDryRun: true });
    assert.equal(member.database, undefined);

    await member.repair();
    assert.equal(member.installed!.isAutomatic, true);
    await member.repair(mayLoseKeys, { operator: {} });
    assert.equal(member.installed!.isAutomatic, false);
  });
});

describe("the announcement of a new database", () => {
  async function announcementOf(
    result: Promise<RepairReport | RepairFailure | RebaseFailure>,
  ): Promise<string> {
    const calls: string[] = [];
    const [onLoss, onRepair] = [() => calls.push("loss"), () => calls.push("repair")];
    return announce(await result, { logger: silentLogger, onLoss, onRepair })?.kind ?? calls.join();
  }

  it("reports a loss unless the member has every write, or its peers may have them", async () => {
    const withGap = { wal: corruptAt(logTo(5), 4), applied: logTo(3), check: "intact" } as const;
    const truncation = { ...mayLose, truncates: { index: 3, mayBeInBackup: false, changesAccess: false } };
    const afterRepair = async (files: MemberFiles, step = {}) =>
      announcementOf((await StoppedMember.with(files)).repair(step));

    assert.equal(await afterRepair(closed), "repair");
    assert.equal(await afterRepair(withGap), "loses last writes");
    assert.equal(await afterRepair(withGap, mayLose), "loss");
    assert.equal(await afterRepair(withGap, truncation), "loss");

    const member = await StoppedMember.with({ wal: corruptAt(clusterLogTo(5), 4) });
    assert.equal(
      await announcementOf(member.rebase(clusterWith(peerOf(clusterLogTo(3))), { isSingle: false })),
      "repair",
    );
  });
});
