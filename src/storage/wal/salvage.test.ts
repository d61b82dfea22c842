import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate } from "node:timers/promises";
import type { Entry, HardState } from "../../codec/raftpb/entry.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { replaceWal, salvageWal, scanCommitted } from "./salvage.ts";
import { entries, hardState, logDir, logMetadata, SmallLog, snapshotAt } from "./testing/small-log.ts";

const filesOf = ({ disk, clock }: SmallLog) => ({ disk, clock, dir: logDir });
const termsOf = (list: readonly Entry[]) => list.map(({ term }) => `${term},`).join("");

/**
 * Writes several segments, in which later leaders overwrite uncommitted entries. `history` has every state of
 * the log.
 */
async function writeRandomLog(random: Prng) {
  const log = new SmallLog();
  await log.open(0, { segmentBytes: 4096 });
  const history: Entry[][] = [];
  let all: Entry[] = [];
  let state: HardState = hardState(1, 0n, 0);
  for (let batch = 0; batch < 30; batch++) {
    const isElection = random.chance(0.3);
    const kept = isElection ? state.commit + random.below(all.length - state.commit + 1) : all.length;
    const term = state.term + Number(isElection);
    const added = entries(kept + 1, kept + Number(isElection || batch === 0) + random.below(3), term, 100);
    all = [...all.slice(0, kept), ...added];
    history.push(all);
    const changesState = isElection || batch === 0 || added.length === 0 || random.chance(0.5);
    if (changesState) state = hardState(term, BigInt(term), Math.min(kept, state.commit + random.below(8)));
    await log.save({ entries: added, hardState: changesState ? state : undefined });
  }
  await log.wal.close();
  return { log, history, all, state };
}

it("salvages only entries that were in the log together, and is complete only if nothing is missing", async () => {
  const outcomes = new Set<boolean>();
  for (let seed = 1; seed <= 200; seed++) {
    const random = new Prng(seed);
    const { log, history, all, state } = await writeRandomLog(random);
    const path = random.pick(log.disk.paths());
    const bytes = log.disk.contentOf(path);
    bytes[random.below(bytes.findLastIndex((byte) => byte !== 0))]! ^= 1;
    log.disk.put(path, bytes);
    const applied = all.slice(0, 1 + random.below(state.commit));
    const found = await salvageWal(filesOf(log), applied.at(-1)!);
    const result = termsOf([...applied, ...found.entries]);
    assert.ok(
      history.some((past) => termsOf(past).startsWith(result)),
      `seed ${seed}`,
    );
    const committed = [...applied, ...found.entries].slice(0, found.hardState!.commit);
    assert.ok(termsOf(all).startsWith(termsOf(committed)), `seed ${seed}`);
    outcomes.add(found.isComplete);
    if (!found.isComplete) continue;
    assert.deepEqual([found.entries, found.hardState], [all.slice(applied.length), state], `seed ${seed}`);
  }
  assert.equal(outcomes.size, 2);
});

it("scans the committed entries, and none that a later leader has overwritten", async () => {
  for (let seed = 1; seed <= 100; seed++) {
    const random = new Prng(seed);
    const { log, all, state } = await writeRandomLog(random);
    const committed = all.slice(1, state.commit);
    const scan = async () => {
      const scanned: Entry[] = [];
      await scanCommitted(filesOf(log), all[0]!, (entry) => void scanned.push(entry));
      return scanned;
    };
    assert.deepEqual(await scan(), committed, `seed ${seed}`);

    const path = random.pick(log.disk.paths());
    const bytes = log.disk.contentOf(path);
    bytes[random.below(bytes.findLastIndex((byte) => byte !== 0))]! ^= 1;
    log.disk.put(path, bytes);

    const readable = await scan();
    assert.deepEqual(readable, committed.slice(0, readable.length), `seed ${seed}`);
  }
});

it("a power failure during a replacement leaves the old WAL or the new one", async () => {
  const random = new Prng(1);
  const { log, all } = await writeRandomLog(random);
  const disks = [log.disk];
  log.disk.hook = () => void disks.push(log.disk.afterPowerLoss(random));
  const replacement = {
    snapshot: snapshotAt(100, 50),
    entries: entries(101, 103, 50),
    hardState: hardState(50, 0n, 101),
  };
  await replaceWal(filesOf(log), { ...replacement, metadata: logMetadata });
  log.disk.hook = undefined;
  const lastIndexes = new Set<number>();
  for (const disk of disks) {
    log.disk = disk;
    lastIndexes.add((await log.open(0)).lastIndex);
    await log.wal.close();
  }
  assert.deepEqual(lastIndexes, new Set([all.length, 103]));
  assert.ok(disks[0]!.paths().some((path) => path.endsWith(".broken")));
});

it("takes a page that stays unreadable for corruption, but not one that fails for a while, or a disk that fails entirely", async () => {
  const log = new SmallLog();
  await log.open(0, { segmentBytes: 1e6 });
  for (let index = 1; index <= 20; index++)
    await log.save({ entries: entries(index, index, 1, 900), hardState: hardState(1, 0n, index) });
  await log.wal.close();
  const salvage = async (applied: number, from: number, to: number, failsMs = Number.POSITIVE_INFINITY) => {
    const clock = new FakeClock();
    const endMs = clock.monotonicMs() + failsMs;
    log.disk.hook = ({ kind, position, length }) =>
      kind === "read" && position < to && position + length > from && clock.monotonicMs() < endMs
        ? { code: "EIO" }
        : undefined;
    let isDone = false;
    const found = salvageWal({ ...filesOf(log), clock }, snapshotAt(applied, 1)).finally(() => {
      isDone = true;
    });
    found.catch(() => {});
    while (!isDone) {
      clock.runIteration();
      await clock.advance(clock.pendingTimers > 0 ? 500 : 0);
      await setImmediate();
    }
    const { last, endIndex, isComplete } = await found;
    return [last.index, endIndex, isComplete];
  };
  assert.deepEqual(await salvage(15, 8192, 8704), [20, 20, true]);
  assert.deepEqual(await salvage(2, 8192, 8704), [8, 20, false]);
  assert.deepEqual(await salvage(2, 16_384, 1e6), [16, 16, false]);
  assert.deepEqual(await salvage(2, 8192, 8704, 5_000), [20, 20, true]);
  await assert.rejects(salvage(15, 0, 1e6), /EIO.*No entry is readable/);
});

it("keeps the segments that it has replaced, also through a second replacement", async () => {
  const { log } = await writeRandomLog(new Prng(1));
  const originals = log.files();
  const replacement = { metadata: logMetadata, snapshot: undefined, entries: [], hardState: undefined };
  await replaceWal(filesOf(log), replacement);
  await replaceWal(filesOf(log), replacement);

  await log.open();
  for (const name of originals) assert.ok(log.files().some((kept) => kept.endsWith(`${name}.broken`)));
});
