import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import { readCatalog } from "../catalog.ts";
import { readEntriesFile } from "../entries-file.ts";
import { sourcesAfter } from "../histories.ts";
import { planRestore } from "../plan-restore.ts";
import { decodePosition } from "../position.ts";
import { logFiles, verifyFile } from "../read-files.ts";
import { type BackupContent, BackupTargetError, type ListOptions } from "../target.ts";
import { MemoryTarget } from "../testing/memory-target.ts";
import { TestMember } from "./testing/test-member.ts";

/** A target that can be unreachable or full, or can deny reads and deletions. */
class FaultyTarget extends MemoryTarget {
  isUnreachable = false;
  capacityBytes = Number.POSITIVE_INFINITY;
  /** Rejects deletions, like an append-only bucket. */
  isAppendOnly = false;
  /** The number of writes attempted while the target was unreachable. */
  failures = 0;

  override async create(
    name: string,
    content: BackupContent,
    bytes: number,
    signal?: AbortSignal,
  ): Promise<void> {
    if (this.isUnreachable) {
      this.failures++;
      throw new BackupTargetError("the target is unreachable");
    }
    const usedBytes = [...this.files.values()].reduce((sum, file) => sum + file.length, 0);
    if (usedBytes + bytes > this.capacityBytes) throw new BackupTargetError("the target is full");
    return super.create(name, content, bytes, signal);
  }

  readonly unreadable = new Set<string>();
  /**
   * The snapshots and entries files that were read, the number of requests other than uploads, and of listed
   * files.
   */
  traffic = { read: [] as string[], requests: 0, listed: 0 };

  override async *scan(prefix: string, { startAfter = "" }: ListOptions = {}) {
    this.traffic.requests++;
    for await (const page of super.scan(prefix)) {
      this.traffic.listed += page.filter(({ name }) => name > startAfter).length;
      yield page;
    }
  }

  override has(name: string): Promise<boolean> {
    this.traffic.requests++;
    return super.has(name);
  }

  override async *read(name: string): AsyncGenerator<Uint8Array, void, undefined> {
    this.traffic.requests++;
    if (!name.endsWith(".json")) this.traffic.read.push(name);
    if (this.unreadable.has(name)) throw new BackupTargetError(`${name}: permission denied`);
    yield* super.read(name);
  }

  override async remove(name: string): Promise<void> {
    if (this.isAppendOnly) throw new BackupTargetError("deletion is not permitted");
    await super.remove(name);
  }
}

/** Returns the requests in the target's entries files, in order. */
function requestsIn({ files }: MemoryTarget): string[] {
  const found: string[] = [];
  for (const name of [...files.keys()].filter((file) => file.includes("/entries-")).sort()) {
    for (const record of readEntriesFile(name, files.get(name)!)) {
      if ("entry" in record) found.push(new TextDecoder().decode(record.entry.data).replace(/\.+$/, ""));
    }
  }
  return found;
}

const recoveryPointsIn = ({ files }: MemoryTarget) =>
  [...files]
    .filter(([name]) => name.includes("/entries-"))
    .flatMap(([name, bytes]) => [...readEntriesFile(name, bytes)])
    .flatMap((record) => ("recoveryPoint" in record ? [record.recoveryPoint] : []));

const numbered = (salt: string, first: number, last: number) =>
  Array.from({ length: last - first + 1 }, (_, i) => `${salt}${first + i}`);

describe("BackupWriter", () => {
  it("reports a new leader's search for the backup only if it takes long", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    const problems = () => member.problems!.list().map(({ text }) => text);
    const unconfirmed = ["the backup has no confirmed recovery point yet"];
    await member.write(3);
    await member.startWriter();
    assert.deepEqual(problems(), unconfirmed);
    await member.advanceMinute();
    member.isLeaderReady = false;
    await member.advance(1000);
    target.scan = async function* () {
      yield await new Promise<never>(() => {});
    };
    member.isLeaderReady = true;
    await member.advance(2000);
    assert.deepEqual(problems(), []);
    await member.advanceMinute();
    assert.deepEqual(problems(), unconfirmed);
  });

  it("starts with a snapshot and uploads later writes within the backup delay", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.write(3);
    await member.startWriter();
    await member.advance(4000);
    assert.deepEqual(await member.chains(), [[3, 3]]);
    await member.write(2);
    await member.advance(4000);
    assert.deepEqual(await member.chains(), [[3, 3]]);
    assert.equal(member.metric("etclite_backup_waiting_entries"), 2);
    await member.write(2);
    await member.advance(6000);
    assert.deepEqual(await member.chains(), [[3, 7]]);
    // Entries before the snapshot are uploaded as the history's fingerprint.
    assert.deepEqual(requestsIn(target), numbered("a", 1, 7));
    assert.equal(member.metric("etclite_backup_waiting_entries"), 0);
    assert.equal(member.metric("etclite_backup_entries_total"), 4);
    const ageSeconds = () =>
      member.clock.wallMs() / 1000 - member.metric("etclite_backup_newest_timestamp_seconds");
    assert.equal(ageSeconds(), 0);
    // Idle time does not count toward the age.
    await member.advance(60_000);
    await member.write(1);
    await member.advance(3000);
    assert.ok(ageSeconds() >= 3 && ageSeconds() <= 4, `${ageSeconds()} s`);
  });

  it("records a recovery point every second", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter();
    await member.advance(4000);
    for (let second = 0; second < 5; second++) {
      await member.write(10);
      await member.advance(1000);
    }
    await member.advance(10_000);
    const points = recoveryPointsIn(target);
    assert.deepEqual(
      points.map(({ index }) => index),
      [10, 20, 30, 40, 50],
    );
    for (const [at, { atMs }] of points.slice(1).entries()) assert.equal(atMs - points[at]!.atMs, 1000);
  });

  it("continues in a new timeline after a restart and on another member", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter();
    await member.write(5);
    await member.advance(12_000);
    await member.write(5);
    await member.writer.stop();
    await member.write(5);
    await member.startWriter();
    await member.advance(12_000);
    const other = await TestMember.start(target, { clock: member.clock });
    await other.write(20);
    await other.startWriter();
    await other.advance(12_000);
    assert.equal((await readCatalog(target)).timelines.size, 3);
    assert.equal((await other.chains()).length, 1);
    assert.deepEqual(requestsIn(target), numbered("a", 1, 20));
  });

  it("continues a timeline that has only a snapshot", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.write(40);
    await member.startWriter();
    await member.advance(4000);
    member.isLeaderReady = false;
    await member.advance(1000);
    member.isLeaderReady = true;
    await member.write(5);
    await member.advance(12_000);
    assert.deepEqual(await member.chains(), [[40, 45]]);
    assert.equal((await readCatalog(target)).timelines.size, 2);
  });

  it("needs no new snapshot after repeated leader changes", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter();
    await member.advance(3000);
    await member.write(3);
    for (let election = 0; election < 4; election++) {
      await member.advance(12_000);
      await member.writer.stop();
      await member.elect();
      await member.startWriter();
    }
    await member.advance(12_000);
    assert.deepEqual(await member.chains(), [[0, 7]]);
    const snapshots = [...(await readCatalog(target)).timelines.values()].flatMap(
      (timeline) => timeline.snapshots,
    );
    assert.equal(snapshots.length, 1);
  });

  it("preserves recovery point times across a crash", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter();
    await member.advance(3000);
    await member.write(10);
    await member.advance(12_000);
    target.isUnreachable = true;
    const startMs = member.clock.wallMs();
    for (let minute = 0; minute < 5; minute++) {
      await member.write(10);
      await member.advanceMinute();
    }
    // Abandon the previous writer without stopping it, as a kill would.
    member.isLeaderReady = false;
    await member.advance(1000);
    member.isLeaderReady = true;
    target.isUnreachable = false;
    await member.startWriter();
    await member.advance(12_000);
    const minutes = recoveryPointsIn(target).map(({ index, atMs }) => [
      index,
      Math.floor((atMs - startMs) / 60_000),
    ]);
    assert.deepEqual(
      minutes.slice(1, 6),
      [20, 30, 40, 50, 60].map((index, at) => [index, at]),
    );
  });

  it("ignores recovery points of data that has been replaced", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    member.pointsText = "recovery points of one\n5 1 5 1000\n900 7 900 2000\nhalf a li";
    await member.startWriter();
    await member.advance(3000);
    await member.write(10);
    await member.advance(12_000);
    assert.deepEqual(await member.chains(), [[0, 10]]);
  });

  it("never continues another history, however similar", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter();
    await member.advance(3000);
    await member.write(10);
    await member.advance(12_000);
    const other = await TestMember.start(target, { salt: "b", clock: member.clock });
    await other.write(15);
    await other.startWriter();
    await other.advance(4000);
    await other.write(5);
    await other.advance(12_000);
    assert.deepEqual(await other.chains(), [
      [0, 10],
      [15, 20],
    ]);
  });

  it("warns when another cluster writes to the same target", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    const other = await TestMember.start(target, { salt: "b", clock: member.clock });
    other.host = "there";
    const warnings = ({ logger }: TestMember) =>
      logger.lines
        .filter(({ message }) => message.includes("another cluster"))
        .map(({ fields }) => fields?.["writer"]);
    for (const one of [member, other]) {
      await one.write(10);
      await one.startWriter();
      await one.advance(4000);
    }
    await member.clock.advance(600_000);
    await member.advance(12_000);
    assert.deepEqual([warnings(member), warnings(other)], [[], []]);
    for (const one of [member, other]) await one.write(5);
    await member.advance(12_000);
    await member.clock.advance(3_600_000);
    await member.advance(2000);
    assert.deepEqual([warnings(member), warnings(other)], [["one on there"], ["one on here"]]);
    assert.equal(member.metric("etclite_backup_other_writers_total"), 1);
  });

  it("warns when a server that started on an empty disk has less data than the backup", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter();
    await member.write(10);
    await member.advance(12_000);
    await member.writer.stop();
    const fresh = await TestMember.start(target, { salt: "b", clock: member.clock });
    await fresh.startWriter();
    await fresh.advance(4000);
    const warnings = [member, fresh].map(({ logger }) =>
      logger.lines.filter(({ level }) => level === "warn"),
    );
    assert.deepEqual([warnings[0], warnings[1]!.length], [[], 1]);
    const { message, fields } = warnings[1]![0]!;
    assert.match(message, /etclite utl restore/);
    assert.deepEqual([fields?.["backup-revision"], fields?.["revision"]], [11, 1]);
  });

  it("warns when it stops with entries that are not backed up", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    const warningCount = () =>
      member.logger.lines.filter(({ message }) => /not in the backup yet/.test(message)).length;
    await member.startWriter();
    await member.advance(3000);
    await member.write(3);
    await member.writer.stop();
    assert.equal(warningCount(), 0);
    await member.startWriter();
    await member.advance(12_000);
    target.isUnreachable = true;
    await member.write(3);
    await member.writer.stop();
    assert.equal(warningCount(), 1);
  });

  it("waits for an unreachable target and then uploads all entries that the WAL retained", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter();
    await member.advance(4000);
    target.isUnreachable = true;
    for (let minute = 0; minute < 30; minute++) {
      await member.write(2);
      await member.advanceMinute();
      member.log.trim(member.writer.progress!.waitingEntries);
    }
    // The retry backoff grows to one minute, and warnings become less frequent.
    assert.ok(target.failures > 20 && target.failures < 45, `${target.failures} attempts`);
    const warnings = member.logger.lines.filter(({ level }) => level === "warn");
    assert.ok(warnings.length > 2 && warnings.length < 8, `${warnings.length} warnings`);
    const ageSeconds =
      member.clock.wallMs() / 1000 - member.metric("etclite_backup_newest_timestamp_seconds");
    assert.ok(ageSeconds > 1700, `${ageSeconds} s`);
    target.isUnreachable = false;
    await member.advance(61_000);
    assert.deepEqual(await member.chains(), [[0, 60]]);
    assert.deepEqual(requestsIn(target), numbered("a", 1, 60));
  });

  it("polls immediately after a burst of writes", async () => {
    const member = await TestMember.start(new FaultyTarget());
    await member.startWriter();
    // Back up a snapshot and one entry after it.
    for (let written = 0; written < 2; written++) {
      await member.write(1);
      await member.advance(2000);
    }
    const before = member.pointsText;
    for (let written = 0; written < 30; written++) await member.write(1, 500);
    member.clock.runIteration();
    await settle();
    assert.ok(member.pointsText.length > before.length);
  });

  it("reads the entries that were written while its timeline started, before the next poll", async () => {
    const member = await TestMember.start(new FaultyTarget());
    member.onPosition = async (text) => {
      if (decodePosition(text).written === undefined) return;
      member.onPosition = undefined;
      await member.write(40, 500);
    };
    await member.write(3);
    await member.startWriter();
    await member.advance(1000);

    for (let written = 0; written < 20; written++) await member.write(1, 500);
    member.log.trim(63, 0);
    await member.advance(12_000);
    assert.deepEqual(await member.chains(), [[3, 63]]);
  });

  it("backs up on time after the wall clock jumps backwards", async () => {
    const clock = new FakeClock();
    const member = await TestMember.start(new FaultyTarget(), { clock });
    await member.startWriter();
    for (let written = 0; written < 2; written++) {
      await member.write(1);
      await member.advance(12_000);
    }
    const { wallMs } = clock;
    clock.wallMs = () => wallMs.call(clock) - 3_600_000;
    await member.write(1);
    await member.advance(12_000);
    assert.deepEqual(await member.chains(), [[1, 3]]);
    assert.ok(member.metric("etclite_backup_newest_timestamp_seconds") <= clock.wallMs() / 1000);
  });

  it("uploads pending entries as soon as the target is reachable again", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter({ snapshotIntervalMs: 20_000 });
    await member.write(1);
    await member.advance(4000);
    target.isUnreachable = true;
    for (let written = 0; written < 30; written++) {
      await member.write(1);
      await member.advance(1000);
    }
    target.isUnreachable = false;
    const isBack = async () => (await member.chains()).at(-1)![1]! >= 20;
    for (let waited = 0; waited < 120 && !(await isBack()); waited++) await member.advance(500);
    assert.ok(await isBack());
    assert.equal((await member.chains()).length, 1);
  });

  it("detects that its last upload is missing and uploads those entries again", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter();
    for (let written = 0; written < 3; written++) {
      await member.write(1);
      await member.advance(12_000);
    }
    // Simulate a directory that was temporarily unmounted.
    target.files.delete([...target.files.keys()].filter((name) => name.includes("/entries-")).at(-1)!);
    assert.deepEqual(await member.chains(), [[1, 2]]);
    await member.write(1);
    await member.advance(24_000);
    assert.deepEqual((await member.chains()).at(-1), [1, 4]);
    target.files.clear();
    await member.write(1);
    await member.advance(120_000);
    assert.equal((await member.chains()).at(-1)![1], 5);
  });

  it("continues with a new snapshot after the WAL was trimmed past the backup", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter();
    await member.advance(3000);
    await member.write(5);
    await member.advance(12_000);
    target.isUnreachable = true;
    for (let written = 0; written < 400; written += 10) {
      await member.write(10, 500);
      member.log.trim(5 + written);
      await member.advance(1000);
    }
    assert.ok(member.log.sizeBytes < member.log.retainedBytesMax * 1.2, `${member.log.sizeBytes} bytes`);
    target.isUnreachable = false;
    await member.advance(120_000);
    await member.write(5);
    await member.advance(12_000);
    const chains = await member.chains();
    assert.equal(chains.length, 2);
    assert.ok(chains[0]![1]! < chains[1]![0]!);
    assert.equal(chains[1]![1], 410);
    assert.equal(await member.histories(), 1);
    const { lines } = member.logger;
    assert.ok(lines.some(({ message }) => message.startsWith("the backup cannot continue")));
  });

  for (const source of ["the leader, which then fails", "a peer, after its election", "no peer"]) {
    it(`links a new leader with a trimmed WAL to the history that it learned from ${source}`, async () => {
      const target = new FaultyTarget();
      const leader = await TestMember.start(target);
      await leader.write(5);
      await leader.startWriter({ delayMs: 1000 });
      await leader.advance(3000);
      const next = await TestMember.start(target, { clock: leader.clock });
      Object.assign(next, {
        memberId: "2",
        isLeaderReady: false,
        peers: source.includes("fails") ? [leader] : [],
      });
      await next.startWriter({ delayMs: 1000 });
      await next.advance(1000);
      await leader.write(5);
      await leader.writer.stop();
      for (let written = 0; written < 4; written++) await next.write(10, 500);
      next.log.trim(40, 0);
      Object.assign(next, { isLeaderReady: true, peers: source.includes("election") ? [leader] : [] });
      await next.advance(2000);
      assert.deepEqual((await next.chains()).flat(), [5, 10, 40, 40]);
      assert.equal(await next.histories(), source === "no peer" ? 2 : 1);
    });
  }

  it("replaces a snapshot that is truncated after it was verified", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter({ delayMs: 1000 });
    for (let written = 0; written < 5; written++) {
      await member.advance(500);
      await member.write(1, 500_000);
    }
    await member.advance(2000);
    const name = [...target.files.keys()].find((file) => file.includes("snapshot-"))!;
    target.files.set(name, target.files.get(name)!.slice(0, 50));
    await member.advance(5000);
    assert.equal(member.metric("etclite_backup_snapshots_total"), 2);
  });

  it("repairs the link of a timeline whose metadata is lost while it holds the latest snapshot", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    for (const snapshotIntervalMs of [3_600_000, 5000]) {
      await member.write(2);
      await member.startWriter({ delayMs: 1000, snapshotIntervalMs });
      await member.advance(6000);
      if (snapshotIntervalMs > 5000) await member.writer.stop();
    }
    target.files.delete([...target.files.keys()].findLast((file) => file.endsWith("timeline.json"))!);
    await member.advance(5000);
    assert.equal(await member.histories(), 1);
  });

  it("takes snapshots at the configured interval and deletes expired ones", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter({ snapshotIntervalMs: 3_600_000, snapshotsMax: 3 });
    for (let minute = 0; minute < 10 * 60; minute += 10) {
      await member.write(1);
      await member.advance(4000);
      await member.clock.advance(598_000);
    }
    await member.advance(10_000);
    const { snapshots, segments } = (await readCatalog(target)).histories[0]!;
    assert.equal(snapshots.length, 3);
    assert.equal((await member.chains()).length, 1);
    assert.ok(segments[0]!.first.firstIndex > 30);
  });

  it("loses nothing to a clock that is a year ahead, and keeps taking snapshots afterwards", async () => {
    const clock = new FakeClock();
    const member = await TestMember.start(new FaultyTarget(), { clock });
    const { wallMs } = clock;
    for (const aheadDays of [0, 365, 365, 0]) {
      clock.wallMs = () => wallMs.call(clock) + aheadDays * 86_400_000;
      await member.startWriter({ snapshotIntervalMs: 5000, retentionMs: 3_600_000 });
      await member.write(1);
      await member.advance(45_000);
      await member.writer.stop();
    }
    assert.deepEqual(await member.chains(), [[1, 4]]);
    const { snapshots, segments } = (await readCatalog(member.target)).histories[0]!;
    assert.ok(snapshots.filter(({ index }) => index === 4).length >= 2);
    assert.ok(segments.at(-1)!.last.atMs <= clock.wallMs());
  });

  const faults: Record<string, (target: FaultyTarget, name: string) => void> = {
    truncated: ({ files }, name) => files.set(name, files.get(name)!.slice(0, 5)),
    unreadable: ({ unreadable }, name) => unreadable.add(name),
    deleted: ({ files }, name) => files.delete(name),
  };

  /**
   * Injects `fault` into file number `at` of those whose name includes `kind`, and expects a complete backup
   * afterwards.
   */
  async function checkRecovery(fault: string, kind: string, at: number, restarts: boolean): Promise<void> {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    // A listing does not show this fault, and a verified file is not read again. The next snapshot replaces
    // it.
    const settings = { delayMs: 1000, ...(fault === "unreadable" && { snapshotIntervalMs: 10_000 }) };
    for (let run = 0; run < 3; run++) {
      if (run > 0) await member.writer.stop();
      await member.write(2);
      await member.startWriter(settings);
      await member.advance(4000);
    }

    if (restarts) await member.writer.stop();
    const name = [...target.files.keys()].filter((file) => file.includes(kind)).at(at)!;
    faults[fault]!(target, name);
    if (restarts) await member.startWriter(settings);
    await member.advance(5000);
    await member.write(1);
    await member.advance(4000);

    const { history, chain, snapshots } = planRestore((await readCatalog(target)).histories, {});
    const snapshot = snapshots[0]!;
    await verifyFile(target, snapshot);
    const files = logFiles(target, sourcesAfter(history, snapshot.index), snapshot.index, 7);
    for await (const file of files) await verifyFile(target, file);
    assert.deepEqual([chain.to.index, member.ageSeconds, await member.histories()], [7, 0, 1]);
    await member.writer.stop();
  }

  for (const fault of Object.keys(faults)) {
    for (const [kind, at] of [
      ["snapshot-", 0],
      ["entries-", -1],
      ["entries-", -2],
      ["timeline.json", -1],
    ] as const) {
      it(`recovers when ${kind} file ${at} is ${fault}, while running and after a restart`, async () => {
        for (const restarts of [false, true]) await checkRecovery(fault, kind, at, restarts);
      });
    }
  }

  it("reads each file back once, across restarts and leader changes", async () => {
    const target = new FaultyTarget();
    const first = await TestMember.start(target);
    const second = await TestMember.start(target, { clock: first.clock });
    Object.assign(second, { memberId: "2", isLeaderReady: false, peers: [first] });
    await second.startWriter({ delayMs: 1000 });
    /** A new leader reads the last entries file again, to recognize its history. */
    const fingerprints: string[] = [];
    const names = () => [...target.files.keys()].filter((name) => !name.endsWith(".json"));
    for (const leader of [first, first, second]) {
      fingerprints.push(...names().slice(-1));
      if (leader === first) await first.startWriter({ delayMs: 1000 });
      else second.isLeaderReady = true;
      for (let written = 0; written < 3; written++) {
        for (const member of [first, second]) await member.write(1);
        await leader.advance(2000);
      }
      await leader.advance(6000);
      await leader.writer.stop();
    }
    assert.equal(names().length, 10);
    // The first entries file precedes the snapshot.
    assert.deepEqual(target.traffic.read.sort(), [...names().sort().slice(1), ...fingerprints].sort());
  });

  it("replaces an entries file that is corrupt when it is read back", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter({ delayMs: 1000 });
    await member.advance(4000);
    const set = target.files.set.bind(target.files);
    target.files.set = (name, bytes) => set(name, name.includes("/entries-") ? bytes.fill(0, 20, 30) : bytes);
    await member.write(1);
    await member.advance(5000);
    assert.equal(member.metric("etclite_backup_snapshots_total"), 2);
  });

  it("makes few requests while idle, and stays confirmed", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter({ snapshotIntervalMs: 86_400_000 });
    await member.advance(4000);
    for (let written = 0; written < 40; written++) {
      await member.write(1);
      await member.clock.advance(10_000);
      await member.advance(500);
    }
    await member.clock.advance(3_000_000);
    target.traffic = { read: [], requests: 0, listed: 0 };
    for (let minute = 0; minute < 60; minute++) {
      await member.clock.advance(60_000);
      assert.equal(member.ageSeconds, 0);
    }
    const { read, requests, listed } = target.traffic;
    assert.deepEqual(read, []);
    assert.ok(requests <= 30 && listed <= 200, JSON.stringify(target.traffic));
  });

  it("repeats an unchanged snapshot only every seventh interval", async () => {
    const member = await TestMember.start(new FaultyTarget());
    await member.startWriter({ snapshotIntervalMs: 5000 });
    const snapshotsAfter = async (ms: number) => {
      await member.advance(ms);
      return member.metric("etclite_backup_snapshots_total");
    };
    assert.deepEqual([await snapshotsAfter(33_000), await snapshotsAfter(12_000)], [1, 2]);
    await member.write(1);
    assert.equal(await snapshotsAfter(4000), 3);
  });

  it("lets the age grow while an idle cluster's snapshot is gone or its target is unreachable", async () => {
    for (const isReachable of [true, false]) {
      const target = new FaultyTarget();
      const member = await TestMember.start(target);
      await member.write(3);
      await member.startWriter();
      await member.advanceMinute();
      assert.equal(member.ageSeconds, 0);
      target.isUnreachable = true;
      if (isReachable) target.files.clear();
      else target.has = () => new Promise(() => {});
      await member.advanceMinute();
      assert.ok(member.ageSeconds >= 60, `${member.ageSeconds} s`);
    }
  });

  it("limits the files of a timeline", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter({ delayMs: 1000, timelineFilesMax: 4, snapshotIntervalMs: 12_000 });
    for (let written = 0; written < 10; written++) {
      await member.write(1);
      await member.advance(4000);
    }
    const { timelines } = await readCatalog(target);
    const fileCounts = [...timelines.values()].map(({ segments }) => segments[0]!.files);
    assert.deepEqual(fileCounts, [4, 4, 2]);
    assert.deepEqual(await member.chains(), [[1, 10]]);
    assert.equal(member.metric("etclite_backup_failures_total"), 0);
  });

  it("uploads while retention is stuck", async () => {
    const target = new FaultyTarget();
    let removals = 0;
    target.remove = () => new Promise(() => removals++);
    const member = await TestMember.start(target);
    await member.startWriter({ snapshotIntervalMs: 5000, snapshotsMax: 1 });
    await member.advance(45_000);
    assert.ok(removals > 0);
    await member.write(3);
    await member.advance(10_000);
    assert.deepEqual(requestsIn(target), numbered("a", 1, 3));
  });

  it("frees space in a full target by deleting expired files", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter({ snapshotIntervalMs: 300_000, retentionMs: 600_000 });
    let isFull = false;
    for (let minute = 0; minute < 130; minute++) {
      await member.write(1, minute < 32 ? 1000 : 20);
      await member.advanceMinute();
      if (minute === 32) target.capacityBytes = Buffer.concat([...target.files.values()]).length;
      isFull ||= member.logger.lines.some(({ fields }) => fields["error"] === "the target is full");
    }
    assert.ok(isFull);
    const ageSeconds =
      member.clock.wallMs() / 1000 - member.metric("etclite_backup_newest_timestamp_seconds");
    assert.ok(ageSeconds < 3600, `${ageSeconds} s`);
  });

  it("frees space in a full target although it cannot start a timeline there", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    await member.startWriter({ snapshotIntervalMs: 60_000 });
    for (let minute = 0; minute < 5; minute++) {
      await member.write(1, 1000);
      await member.advanceMinute();
    }
    await member.advanceMinute();
    await member.writer.stop();

    const snapshots = () => [...target.files.keys()].filter((name) => name.includes("/snapshot-")).length;
    assert.ok(snapshots() > 3);
    member.history = { beforeUpload: () => Promise.reject(new Error("no timeline")), clear: async () => {} };
    const copy = await TestMember.start(target, { clock: member.clock });
    Object.assign(copy, { history: member.history, positionText: member.positionText });
    await copy.startWriter({ snapshotsMax: 1 });
    await copy.advance(5000);
    await copy.writer.stop();
    assert.ok(snapshots() > 3, "a copy with older data has applied its retention");

    await member.startWriter({ snapshotsMax: 2 });
    await member.advance(5000);
    assert.equal(snapshots(), 2);
  });

  it("keeps backing up when deletions are denied", async () => {
    const target = new FaultyTarget();
    target.isAppendOnly = true;
    const member = await TestMember.start(target);
    await member.startWriter({ snapshotIntervalMs: 600_000, snapshotsMax: 1 });
    for (let minute = 0; minute < 130; minute++) {
      await member.write(1);
      await member.advanceMinute();
    }
    await member.advance(10_000);
    assert.equal(member.metric("etclite_backup_waiting_entries"), 0);
    const warnings = member.logger.lines.filter(({ message }) => message === "failed to remove old backups");
    assert.ok(warnings.length >= 2 && warnings.length <= 15, `${warnings.length} warnings`);
  });

  it("writes nothing as a follower, but retains the WAL in case it becomes the leader", async () => {
    const target = new FaultyTarget();
    const member = await TestMember.start(target);
    member.isLeaderReady = false;
    await member.startWriter();
    await member.write(5);
    await member.advance(20_000);
    assert.equal(target.files.size, 0);
    assert.equal(member.log.retainedAfter, 0);
    assert.equal(member.writer.progress, undefined);
    assert.ok(Number.isNaN(member.metric("etclite_backup_waiting_entries")));
  });
});
