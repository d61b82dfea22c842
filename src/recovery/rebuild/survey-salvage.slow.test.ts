/**
 * `surveyWal` predicts for all bases at once what `salvageWal` then does for one. Random WALs with corrupt
 * frames tie the two together.
 */
import assert from "node:assert/strict";
import { it } from "node:test";
import { encodeLogMetadata } from "../../codec/log-metadata.ts";
import type { ClusterId, MemberId, RaftIndex } from "../../lib/ids.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { randomSeed } from "../../lib/testing/random-seed.ts";
import { trialsOf } from "../../lib/testing/share.ts";
import { frameHeaderBytes } from "../../storage/wal/format.ts";
import { salvageTerm, salvageWal, type WalFiles } from "../../storage/wal/salvage.ts";
import {
  entries,
  frameStarts,
  hardState,
  logDir,
  SmallLog,
  snapshotAt,
} from "../../storage/wal/testing/small-log.ts";
import type { WalBatch } from "../../storage/wal/wal.ts";
import { surveyWal } from "./survey-wal.ts";

const metadata = encodeLogMetadata({ nodeId: 7n as MemberId, clusterId: 9n as ClusterId });

/** Follows Raft's rules for what a member saves. */
class Member {
  readonly batches: Partial<WalBatch>[] = [];
  /** The term of each entry in the final log, by index. */
  readonly terms = [0];
  commit = 0;
  /** The index of the latest snapshot from a leader, which has replaced all entries before it. */
  installed = 0;
  #term = 1;

  get lastIndex(): number {
    return this.terms.length - 1;
  }

  append(count: number, after = this.lastIndex): this {
    this.terms.length = after + 1;
    this.#extendTo(after + count);
    return this.#save({ entries: entries(after + 1, after + count, this.#term, 0) });
  }

  /** The new leader's entries replace those after `keptIndex`. */
  followNewLeader(keptIndex: number): this {
    this.#term++;
    return this.append(1, keptIndex).#withHardState();
  }

  commitTo(index: number): this {
    this.commit = index;
    return this.#save({}).#withHardState();
  }

  recordSnapshot(): this {
    return this.#save({ snapshot: snapshotAt(this.commit, this.terms[this.commit]!) });
  }

  installSnapshot(index: number): this {
    this.#extendTo(index);
    this.commit = index;
    this.installed = index;
    return this.recordSnapshot().#withHardState();
  }

  #extendTo(index: number): void {
    while (this.lastIndex < index) this.terms.push(this.#term);
  }

  #save(batch: Partial<WalBatch>): this {
    this.batches.push(batch);
    return this;
  }

  #withHardState(): this {
    return this.#save({ ...this.batches.pop(), hardState: hardState(this.#term, 7n, this.commit) });
  }
}

function randomMember(random: Prng): Member {
  const member = new Member().followNewLeader(0);
  const uncommitted = () => member.commit + random.below(member.lastIndex - member.commit + 1);

  const append = () => member.append(1 + random.below(3));
  const steps = [
    ...Array<typeof append>(5).fill(append),
    () => member.followNewLeader(uncommitted()),
    () => member.followNewLeader(uncommitted()),
    () => member.commitTo(uncommitted()),
    () => member.commitTo(uncommitted()),
    () => member.commit > 0 && member.recordSnapshot(),
    () => member.installSnapshot(member.lastIndex + 1 + random.below(3)),
  ];
  for (let count = 2 + random.below(14); count > 0; count--) random.pick(steps)();

  // A corrupt last frame looks like a torn write, so the WAL ends with one that stays intact.
  return random.chance(0.5) || member.commit === 0 ? member.commitTo(member.commit) : member.recordSnapshot();
}

/** Writes each batch as a frame. `corrupt` selects among all but the last frame; frame 0 has the IDs. */
async function walOf(
  { batches }: Member,
  corrupt: (frameCount: number) => number[],
  segmentBytes = 65_536,
): Promise<WalFiles> {
  const log = new SmallLog();
  await log.open(0, { metadata, segmentBytes });
  for (const batch of batches) await log.save(batch);
  await log.close();

  const { disk, clock } = log;
  const frames = disk
    .paths()
    .flatMap((path) => frameStarts(disk.contentOf(path)).map((at) => ({ path, at })));
  for (const number of new Set(corrupt(frames.length - 1))) {
    const { path, at } = frames[number]!;
    const content = disk.contentOf(path);
    content[at + frameHeaderBytes]! ^= 1;
    disk.put(path, content);
  }
  return { disk, clock, dir: logDir };
}

/** Compares the survey with the salvage after each committed entry. */
async function assertAgreement(member: Member, files: WalFiles, context: string): Promise<void> {
  const survey = await surveyWal(files);
  if (survey === undefined) return;

  const { baseIndexes, end } = survey;
  const isEndOverwritten = member.terms[end.index] !== end.term;

  for (let index = 0; index <= member.commit; index++) {
    const log = await salvageWal(files, snapshotAt(index, member.terms[index]!));
    const where = `${context}, base ${index}, survey ${baseIndexes} to ${end.index}, salvage to ${log.last.index}`;
    const hasEntries = log.entries.length > 0;

    if (index >= baseIndexes[0]! && !isEndOverwritten)
      assert.ok(log.last.index >= end.index, `the salvage ends before the survey's end: ${where}`);
    if (index < baseIndexes[0]! && hasEntries)
      assert.notDeepEqual(log.last, end, `the survey sees a gap that the salvage crosses: ${where}`);
    if (index < baseIndexes.at(-1)! && index >= member.installed)
      assert.ok(!hasEntries, `the survey omits a run: ${where}`);

    if (log.isComplete) assert.equal(log.last.index, member.lastIndex, `a short log is complete: ${where}`);
    for (const entry of log.entries.filter((one) => one.index <= (log.hardState?.commit ?? 0)))
      assert.equal(entry.term, member.terms[entry.index], `an overwritten entry is committed: ${where}`);
  }
}

const examples: Record<string, { member: Member; frame: number }> = {
  "the overwrite of a base's last entry": {
    member: new Member().followNewLeader(0).append(1).followNewLeader(1).append(1).commitTo(3),
    frame: 3,
  },
  "entries before and after the index of a snapshot record": {
    member: new Member().followNewLeader(0).append(6).commitTo(3).recordSnapshot().append(1),
    frame: 2,
  },
  "the last entries, before a snapshot record": {
    member: new Member().followNewLeader(0).append(3).commitTo(3).recordSnapshot(),
    frame: 2,
  },
};

for (const [name, { member, frame }] of Object.entries(examples)) {
  it(`the survey and the salvage agree if a corrupt frame hides ${name}`, async () => {
    await assertAgreement(member, await walOf(member, () => [frame]), name);
  });
}

it("the survey and the salvage agree on random WALs with up to three corrupt frames", async () => {
  const firstSeed = randomSeed();
  for (let seed = firstSeed; seed < firstSeed + trialsOf(1_000); seed++) {
    const random = new Prng(seed);
    const member = randomMember(random);
    const corrupt = (count: number) => Array.from({ length: random.below(4) }, () => random.below(count));

    const files = await walOf(member, corrupt, random.pick([4096, 65_536]));
    await assertAgreement(member, files, `SEED=${seed}`);
  }
});

it("the survey finds a WAL intact unless a frame is corrupt", async () => {
  const isIntact = async (member: Member, frames: number[]) =>
    (await surveyWal(await walOf(member, () => frames, 4096)))!.isIntact;

  const long = new Member().followNewLeader(0);
  while (long.lastIndex < 200) long.append(1).commitTo(long.lastIndex);
  const { disk } = await walOf(long, () => [], 4096);
  assert.ok((await disk.list(logDir)).length > 1, "the WAL has several segments");
  assert.equal(await isIntact(long, []), true);

  // An odd frame has only a hard state, so no entry is missing without it.
  for (const frame of [0, 2, 3]) assert.equal(await isIntact(long, [frame]), false, `frame ${frame}`);
});

it("`salvageTerm` agrees with the salvage on random WALs", async () => {
  const start = snapshotAt(0, 0);
  const firstSeed = randomSeed();
  for (let seed = firstSeed; seed < firstSeed + trialsOf(200); seed++) {
    const random = new Prng(seed);
    const member = randomMember(random);
    // A leader's snapshot discards entries that `salvageTerm` has already seen as committed.
    if (member.installed > 0) continue;

    const files = await walOf(member, (count) => (random.chance(0.5) ? [random.below(count)] : []));

    const log = await salvageWal(files, start);
    for (let index = 1; index <= member.lastIndex + 1; index++) {
      const term = await salvageTerm(files, start, index as RaftIndex);

      // No unreadable frame can have overwritten a committed entry, so the one after it needs no proof.
      const knowsMore = term === member.terms[index];
      if (!knowsMore) assert.equal(term, log.entries[index - 1]?.term, `SEED=${seed}, entry ${index}`);
    }
  }
});
