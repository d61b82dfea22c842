import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { MemberId, RaftIndex } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import type { Member } from "../../state/membership/member.ts";
import type { Backend, CorruptionRecord } from "../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import { CorruptionPolicy } from "./corruption-policy.ts";

const badRow = new BackendCorruptError("db", "row 3", "a value fails its checksum");
const badPage = new BackendCorruptError("db", "malformed", "corrupt page", new Error("SQLITE_CORRUPT"));
const rejectedAt = (index: number, { location }: BackendCorruptError): CorruptionRecord => ({
  event: "rejected",
  index,
  location,
});

/** A policy for member 1, whose WAL ended at index 10 when it started. */
function policyWith(records: CorruptionRecord[], ids = [1n], append = async () => {}) {
  const halts: Error[] = [];
  const policy = new CorruptionPolicy({
    cluster: { localId: 1n as MemberId, members: () => ids.map((id) => ({ id }) as Member) },
    clock: new FakeClock(),
    logger: silentLogger,
    replayedIndex: 10 as RaftIndex,
    halt: (error) => halts.push(error),
  });
  policy.attach({ corruptionJournal: { records, append } } as unknown as Backend, { dropCaches() {} });
  return { halts, reject: (index: number, error = badRow) => policy.reject(index as RaftIndex, error) };
}

describe("an entry that needs a corrupt row", () => {
  it("is rejected in a replay only if that row caused an earlier rejection", async () => {
    await policyWith([rejectedAt(8, badRow)]).reject(9);
    assert.throws(() => policyWith([]).reject(10), badRow);
    assert.throws(() => policyWith([rejectedAt(8, badRow)]).reject(7), badRow);
    assert.throws(() => policyWith([rejectedAt(8, badPage)]).reject(9, badPage), badPage);
  });

  it("is not rejected in a replay if the row has been readable since that rejection", async () => {
    const recovered = [rejectedAt(7, badRow), { event: "disarmed" } as const];
    assert.throws(() => policyWith(recovered).reject(9), badRow);
    await policyWith([...recovered, rejectedAt(8, badRow)]).reject(9);
  });

  it("is never rejected by a member that has peers or is still joining", () => {
    for (const ids of [[1n, 2n], [2n], []]) assert.throws(() => policyWith([], ids).reject(11), badRow);
  });

  it("halts the member if the rejection cannot be recorded", async () => {
    const { halts, reject } = policyWith([], [1n], () => Promise.reject(new Error("ENOSPC")));
    const iteration = new Promise((resolve) => setImmediate(resolve, "blocked"));
    assert.equal(await Promise.race([reject(11), iteration]), "blocked");
    assert.deepEqual(halts, [badRow]);
  });
});

it("reports an error as lasting, which lets a member replace its data, only after it has recurred for 10 s", async () => {
  const clock = new FakeClock();
  const policy = new CorruptionPolicy({
    cluster: { localId: 1n as MemberId, members: () => [] },
    clock,
    logger: silentLogger,
    replayedIndex: 0 as RaftIndex,
    halt: assert.fail,
  });
  policy.attach({} as Backend, { dropCaches() {} });
  policy.detected(badRow, () => Promise.reject(badRow));

  await clock.advance(9_999);
  assert.equal(policy.lasting, undefined);

  await clock.advance(1);
  assert.equal(policy.lasting, badRow);
});

it("names a corrupt key in the server log, but not in the alarm, which clients see", () => {
  const logged: unknown[] = [];
  const policy = new CorruptionPolicy({
    cluster: { localId: 1n as MemberId, members: () => [] },
    clock: new FakeClock(),
    logger: { ...silentLogger, warn: (_message, fields) => void logged.push(fields) },
    replayedIndex: 0 as RaftIndex,
    halt: assert.fail,
  });
  const error = new BackendCorruptError("db", "row 3", "a value fails its checksum");
  error.key = '"/private"';
  policy.attach({} as Backend, { dropCaches() {} });
  policy.detected(error, () => Promise.reject(error));

  assert.deepEqual(logged, [{ error: `${error.message}, key "/private"` }]);
  assert.equal(policy.alarm, error.message);
});

describe("the one repair for which a serving member stops", () => {
  const unreadable = { kind: "unreadable", problem: "a row is corrupt" };

  /** Starts a member in the run `runId`. Its journal is `records`, which it extends. */
  function start(records: CorruptionRecord[], runId: string, checkAtOpen: object = unreadable) {
    const policy = new CorruptionPolicy({
      cluster: { localId: 1n as MemberId, members: () => [] },
      clock: new FakeClock(),
      logger: silentLogger,
      replayedIndex: 0 as RaftIndex,
      runId,
      halt: assert.fail,
    });
    const append = async (record: CorruptionRecord) => void records.push(record);
    const backend = { checkAtOpen, corruptionJournal: { records: [...records], append } };
    policy.attach(backend as unknown as Backend, { dropCaches() {} });
    return policy;
  }

  async function afterAttempt(): Promise<CorruptionRecord[]> {
    const records: CorruptionRecord[] = [];
    const policy = start(records, "first");
    assert.match(policy.repairable!.message, /a row is corrupt/);

    await policy.recordAttempt();
    assert.equal(policy.repairable, undefined);
    return records;
  }

  it("is not due for bad sectors that only the check has read", () => {
    assert.equal(start([], "first", { ...unreadable, hasBadSectors: true }).repairable, undefined);
  });

  it("is not repeated after it has failed, nor in a later run", async () => {
    const records = await afterAttempt();
    for (const runId of ["first", "first", "second"])
      assert.equal(start(records, runId).repairable, undefined, runId);
  });

  it("is repeated if its run has ended first, also by a start that checks nothing", async () => {
    const policy = start(await afterAttempt(), "second", {});

    assert.match(policy.repairable!.message, /a row is corrupt/);
    assert.equal(policy.interruptedRepairs, 1);
  });

  it("is forgotten if a check passes after its interruption", async () => {
    const records = await afterAttempt();

    assert.equal(start(records, "second", { kind: "intact" }).repairable, undefined);
    assert.equal(start(records, "third", {}).repairable, undefined);
  });

  it("is repeated once the alarm is disarmed, also after a restart", async () => {
    const records = await afterAttempt();
    const policy = start(records, "first");
    policy.disarm();

    assert.ok(policy.repairable);
    assert.ok(start(records, "first").repairable);
  });

  it("is available for a new finding once a check has passed", async () => {
    const records = await afterAttempt();
    start(records, "first", { kind: "intact" });
    assert.ok(start(records, "first").repairable);
  });
});
