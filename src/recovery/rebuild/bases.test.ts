/** Tests the step "rebase" of perform.ts and rebuild-member.ts: a base that the member's WAL continues. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { CopyTooLargeError } from "../../datadir/copy-space.ts";
import { indexAfterBump } from "../../replication/raft/revision-bump.ts";
import { BackendCorruptError, BackendIoError } from "../../storage/backend/errors.ts";
import { WalIoError } from "../../storage/wal/wal.ts";
import { ownResult } from "../testing/examples.ts";
import {
  addition,
  bumpFrame,
  clusterLogTo,
  committed,
  corruptAt,
  enablingAuth,
  logTo,
  peerId,
  put,
  puts,
  snapshotFrame,
  trimmed,
  uncommitted,
} from "../testing/member-log.ts";
import { backupWith, type MemberFiles, peerOf, StoppedMember, sourceOf } from "../testing/stopped-member.ts";
import { UnfitBaseError } from "./base-source.ts";
import type { WithSources } from "./perform.ts";
import { clusterSources, singleSources } from "./rebuild-member.ts";

const offline = new Error("no response");
const operator = { onWarning() {} };
const withoutAuth = { isEnabled: false, revision: 0 };

async function outcomeOf(
  files: MemberFiles,
  sources: WithSources,
  step = {},
  rebuilder = {},
): Promise<string> {
  const member = await StoppedMember.with(files);
  return member.outcomeOf(member.rebase(sources, step, rebuilder));
}

describe("the base of a single member", () => {
  const whole = { wal: committed(logTo(3)) };
  /** Entries 3 and 5 are lost. */
  const withGaps = { wal: corruptAt(logTo(6), 3, 5) };

  it("is continued with the WAL, without its rejected entries", async () => {
    const wal = [...trimmed(2, 4), ...uncommitted(puts(5, 6))];
    assert.equal(await outcomeOf({ wal, rejected: [3, 5] }, backupWith(logTo(2))), "k2 k4 k6, bumped");
  });

  it("is a local one, unless the backup may have entries that the WAL lacks", async () => {
    const sourcesWith =
      (backup: Parameters<typeof sourceOf>[1], isWalComplete: boolean): WithSources =>
      (_, use) =>
        use(singleSources([sourceOf("the backup", backup)], [sourceOf("a file", logTo(2))], isWalComplete));

    const files = { wal: trimmed(2, 4) };
    assert.equal(await outcomeOf(files, sourcesWith(offline, true)), "k2 k3 k4, bumped");
    assert.equal(await outcomeOf(files, sourcesWith(logTo(5), false)), "k2 k3 k4 k5, bumped");
    assert.equal(await outcomeOf(files, sourcesWith(offline, false)), "blocked");
  });

  it("needs no bump if the old database confirms the end of the WAL", async () => {
    const files = { wal: trimmed(2, 4), applied: logTo(4), wasClosed: true };
    assert.equal(await outcomeOf(files, backupWith(logTo(2))), "k2 k3 k4");
  });

  it("is bumped if the old database confirms an end that the base does not reach", async () => {
    const files = {
      wal: corruptAt(logTo(5), 4),
      applied: logTo(5),
      wasClosed: true,
      seal: "differs",
    } as const;
    assert.equal(await outcomeOf(files, backupWith(logTo(2))), "k2 k3, bumped");
  });

  it("comes from the backup, which may reach beyond the WAL, before it is empty", async () => {
    assert.equal(await outcomeOf(whole, backupWith(logTo(4))), "k2 k3 k4, bumped");
    assert.equal(await outcomeOf(whole, backupWith()), "k2 k3, bumped");
    assert.equal(await outcomeOf(whole, backupWith(offline)), "blocked");
  });

  it("is empty only if the WAL starts at the first entry, and no later one is required", async () => {
    assert.equal(await outcomeOf({ wal: trimmed(2, 3) }, backupWith()), "unfit");
    assert.equal(await outcomeOf(whole, backupWith(), { indexMin: 1 }), "unfit");

    const later = { ...put(indexAfterBump(3) + 1, 2), data: put(4).data };
    const wal = [...whole.wal, bumpFrame(3), ...committed([later])];
    assert.equal(await outcomeOf({ wal, rejected: [2] }, backupWith()), "k3 k4, bumped");
  });

  it("bridges as many gaps as it can", async () => {
    assert.equal(
      await outcomeOf(withGaps, backupWith(logTo(2), logTo(3), logTo(5))),
      "k2 k3 k4 k5 k6, bumped",
    );
    assert.equal(await outcomeOf(withGaps, backupWith(logTo(2), logTo(3))), "k2 k3 k4, bumped");
    assert.equal(await outcomeOf(withGaps, backupWith()), "k2, bumped");
  });

  it("gives up no entry while a source that has failed may bridge the gap, unless a loss follows", async () => {
    const failsAtFirst = backupWith(logTo(3), offline);
    assert.equal(await outcomeOf(withGaps, failsAtFirst), "blocked");
    assert.equal(await outcomeOf(withGaps, failsAtFirst, { precedesLoss: true }), "k2 k3 k4, bumped");
    assert.equal(await outcomeOf(withGaps, failsAtFirst, {}, { operator }), "k2 k3 k4, bumped");
  });

  it("is not empty after a failure of the backup, whatever that responds before or afterwards", async () => {
    const unfit = new UnfitBaseError("it has none");
    for (const errors of [
      [offline, unfit, unfit],
      [unfit, offline, unfit],
    ]) {
      const backup = { name: "the backup", fetch: () => Promise.reject(errors.shift()) };
      const sources: WithSources = (wal, use) => backupWith()(wal, ([, empty]) => use([backup, empty!]));
      assert.equal(await outcomeOf(withGaps, sources, { precedesLoss: true }), "blocked");
    }
  });

  it("is installed without a loss only, if the settings say so", async () => {
    const lossless = { mustBeLossless: true };
    assert.equal(await outcomeOf(withGaps, backupWith(logTo(3)), lossless), "unfit");
    assert.equal(await outcomeOf(withGaps, backupWith(logTo(5)), lossless), "k2 k3 k4 k5 k6, bumped");
  });

  it("is not installed if it shows peers, or in a dry run", async () => {
    const member = await StoppedMember.with({ wal: corruptAt(clusterLogTo(3), 2) });
    const { hasPeers, hasCopied } = await member.rebase(backupWith(clusterLogTo(2)));
    assert.deepEqual([hasPeers, hasCopied, member.database], [true, true, undefined]);

    const single = await StoppedMember.with(whole);
    assert.equal((await single.rebase(backupWith(), {}, { isDryRun: true })).recoveredIndex, 3);
    assert.equal(single.database, undefined);
  });

  it("records a bump as that of a recovery point only if the WAL has added nothing to that", async () => {
    const isRecoveryPoint = async (files: MemberFiles, sources?: WithSources) => {
      const member = await StoppedMember.with(files);
      await (sources ? member.rebase(sources) : member.repair({ lossMax: "last writes" }));
      return member.bumps[0]!.isRecoveryPoint;
    };
    assert.equal(await isRecoveryPoint(whole, backupWith(logTo(4))), true);
    assert.equal(await isRecoveryPoint(whole, backupWith(logTo(2))), undefined);
    assert.equal(await isRecoveryPoint({ ...whole, applied: logTo(4) }), undefined);
  });
});

describe("a base instead of the result of a repair", () => {
  const own = { ...ownResult, index: 3, auth: withoutAuth };

  it("may be one that the WAL does not continue, if it reaches the revision", async () => {
    const files = { wal: trimmed(5, 6) };
    const backup = backupWith(logTo(2), logTo(3));
    assert.equal(await outcomeOf(files, backup, { own, revisionMin: 3 }), "k2 k3, bumped");
    assert.equal(await outcomeOf(files, backup, { own, revisionMin: 4 }), "unfit");
    assert.equal(await outcomeOf(files, backup, { revisionMin: 3 }), "unfit");
  });

  it("needs no WAL, unlike any other base", async () => {
    assert.equal(await outcomeOf({}, backupWith(logTo(3)), { own }), "k2 k3, bumped");
    assert.equal(await outcomeOf({}, backupWith(logTo(3))), "unfit");
  });

  it("may end where the repair does, if the gap there holds no entry", async () => {
    const vote = { hardState: committed([put(3, 2)])[0]!.hardState, isCorrupt: true };
    const files = { wal: [...committed(logTo(3)), vote, ...committed([put(4, 2)])] };
    const further = { own, indexMin: 4 };

    assert.equal(await outcomeOf(files, backupWith(logTo(3)), further), "k2 k3 k4, bumped");
    assert.equal(await outcomeOf(files, backupWith(logTo(3)), { indexMin: 4 }), "unfit");
    assert.equal(await outcomeOf(files, backupWith(logTo(3)), { own, indexMin: 5 }), "unfit");
    assert.equal(await outcomeOf({ wal: [snapshotFrame(3)] }, backupWith(logTo(3)), further), "unfit");
  });

  it("tells its source that it would replace rows", async () => {
    const replacesRows = async (step: object) => {
      const found: unknown[] = [];
      const fetch = (wanted) => Promise.reject(found.push(wanted.replacesRows));
      await outcomeOf({ wal: trimmed(2, 3) }, (_, use) => use([{ name: "", fetch }]), step);
      return found[0];
    };
    assert.deepEqual([await replacesRows({ own }), await replacesRows({})], [true, false]);
  });
});

describe("a base beside an old database that a start could load", () => {
  /** The database has an entry that neither the WAL nor the base has. */
  const ahead = { wal: trimmed(2, 3), applied: logTo(4) };
  const backup = backupWith(logTo(2));

  it("must reach that, unless its rows are inconsistent", async () => {
    assert.equal(await outcomeOf(ahead, backup), "unfit");
    assert.equal(await outcomeOf({ ...ahead, seal: "differs" }, backup), "k2 k3, bumped");
    assert.equal(await outcomeOf({ ...ahead, check: "inconsistent" }, backup), "k2 k3, bumped");
    assert.equal(
      await outcomeOf({ ...ahead, check: "inconsistent" }, backup, { isOldIntact: true }),
      "unfit",
    );

    const withGap = { wal: corruptAt(logTo(5), 4), applied: logTo(4), check: "inconsistent" } as const;
    assert.equal(await outcomeOf(withGap, backup), "k2 k3, bumped");
  });

  it("tells a restore what that has, even without a WAL", async () => {
    const findingsOf = async (files: MemberFiles) => {
      const { loadableRevision, authIndex } = await (await StoppedMember.with(files)).rebase(backupWith());
      return [loadableRevision, authIndex];
    };
    assert.deepEqual(await findingsOf({ applied: logTo(4) }), [4, undefined]);
    assert.deepEqual(await findingsOf({ wal: trimmed(3, 4), applied: logTo(4), check: "inconsistent" }), [
      4,
      undefined,
    ]);
    assert.deepEqual(await findingsOf({ applied: [...logTo(2), ...enablingAuth(3)], seal: "differs" }), [
      undefined,
      6,
    ]);
    assert.deepEqual(await findingsOf({}), [undefined, undefined]);
  });

  it("turns authentication off only for an operator, with a warning", async () => {
    const files = {
      wal: trimmed(2, 3),
      applied: [...logTo(3), ...enablingAuth(4)],
      seal: "differs",
    } as const;
    assert.equal(await outcomeOf(files, backup), "blocked");

    const warnings: string[] = [];
    const warned = { operator: { onWarning: (text: string) => warnings.push(text) } };
    assert.equal(await outcomeOf(files, backup, {}, warned), "k2 k3, bumped");
    await outcomeOf({ wal: trimmed(2, 3) }, backup, {}, warned);
    assert.match(warnings.join("\n"), /^the new database ends before authentication was enabled.*$/);
  });
});

describe("a member that takes its uploads back", () => {
  const intact = { wal: committed(logTo(3)), applied: logTo(3), wasClosed: true, check: "intact" } as const;

  it("bumps, although its database was closed at the end of its WAL", async () => {
    const step = { takesBack: "with the WAL", indexMin: 3 };
    assert.equal(await outcomeOf(intact, backupWith(logTo(3)), step), "k2 k3, bumped");
  });

  it("takes the backup alone, wherever its WAL starts", async () => {
    const files = { ...intact, wal: [snapshotFrame(5)] };
    assert.equal(
      await outcomeOf(files, backupWith(logTo(4)), { takesBack: "alone", indexMin: 4 }),
      "k2 k3 k4, bumped",
    );
    assert.equal(
      await outcomeOf(files, backupWith(logTo(4)), { takesBack: "with the WAL", indexMin: 4 }),
      "unfit",
    );
  });

  it("takes nothing if its WAL shows other members", async () => {
    const files = { ...intact, wal: committed([...logTo(3), addition(4, peerId, true)]) };
    assert.equal(await outcomeOf(files, backupWith(logTo(5)), { takesBack: "alone", indexMin: 5 }), "unfit");
  });
});

describe("the failure of a base", () => {
  it("names the lack of space of any source", async () => {
    const shortage = { path: "data", freeBytes: 1, downloadBytes: 0 };
    const sources = clusterSources(
      [peerOf(offline)],
      [sourceOf("the backup", new CopyTooLargeError("full", shortage))],
    );
    const member = await StoppedMember.with({ wal: trimmed(2, 3) });
    assert.deepEqual((await member.rebase((_, use) => use(sources))).shortage, shortage);
  });

  it("is certain only if the member's own files are lost", async () => {
    const failureAfter = async (error: Error) => {
      const member = await StoppedMember.with({});
      const { kind, obstacle } = await member.rebase(
        backupWith(),
        {},
        { surveyWal: () => Promise.reject(error) },
      );
      return obstacle === error ? "obstacle" : kind;
    };
    const failedCall = (code: string, errno = 0) =>
      Object.assign(new Error(code), { code, errno, syscall: "open" });

    assert.equal(await failureAfter(new BackendCorruptError("journal", "line 1", "it is corrupt")), "unfit");
    assert.equal(await failureAfter(new WalIoError("read", "a segment", failedCall("EIO"))), "unfit");
    assert.equal(
      await failureAfter(failedCall("EUCLEAN", -117)),
      process.platform === "linux" ? "unfit" : "blocked",
    );
    assert.equal(await failureAfter(failedCall("EACCES")), "blocked");
    assert.equal(await failureAfter(offline), "blocked");
    assert.equal(await failureAfter(new BackendIoError("store.db", "busy", false)), "obstacle");
  });
});
