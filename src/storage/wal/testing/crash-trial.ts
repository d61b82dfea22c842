/**
 * Seeded crash tests. Each trial writes random batches to a simulated disk and injects power failures. The
 * recovered log must equal the state after some batch and include every acknowledged batch.
 */
import type { RaftIndex } from "../../../lib/ids.ts";
import { type DiskFault, type DiskOperation, FaultDisk } from "../../../lib/testing/fault-disk.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import { openWal } from "../open.ts";
import type { Wal, WalContents, WalOptions } from "../wal.ts";
import {
  describeContents,
  describeState,
  emptyModel,
  type ModelState,
  randomBatch,
  withBatch,
} from "./log-model.ts";
import { TestClock } from "./test-clock.ts";

export const testDir = "/data/log";
const testMetadata = Uint8Array.from([8, 1, 16, 2]);

export function optionsFor(disk: FaultDisk, random: Prng, segmentBytes = 16 * 1024): WalOptions {
  return {
    dir: testDir,
    metadata: testMetadata,
    segmentBytes,
    disk,
    clock: new TestClock(),
    random: () => random.below(2 ** 32),
  };
}

/** Saves batches to a WAL and tracks the expected states in a model. */
export class Recorder {
  /** The initial state, followed by the state after each batch. */
  readonly states: ModelState[];
  /** `states[acked]` is the latest acknowledged state. */
  acked = 0;
  /** Entries up to this index may have been removed. */
  released = 0;
  readonly wal: Wal;
  readonly #pending: Promise<void>[] = [];

  constructor(wal: Wal, start: ModelState = emptyModel) {
    this.wal = wal;
    this.states = [start];
  }

  /** Saves a random batch without waiting for its acknowledgment. */
  save(random: Prng): void {
    const batch = randomBatch(this.states.at(-1)!, random);
    this.states.push(withBatch(this.states.at(-1)!, batch));
    const number = this.states.length - 1;
    this.#pending.push(
      new Promise((resolve) => {
        this.wal.save(batch, (error) => {
          if (error === undefined) {
            if (number !== this.acked + 1) throw new Error(`acknowledged ${number} after ${this.acked}`);
            this.acked = number;
          }
          resolve();
        });
      }),
    );
  }

  /** Releases a random prefix of the committed entries. */
  release(random: Prng): void {
    const { hardState } = this.states[this.acked]!;
    this.released += random.below(Math.max(hardState.commit - this.released, 0) + 1);
    this.wal.release(this.released as RaftIndex, 1 + random.below(2));
  }

  async flush(): Promise<void> {
    await Promise.all(this.#pending.splice(0));
  }
}

/** The disk after a crash, and the states that it may contain. */
export interface CrashImage {
  readonly disk: FaultDisk;
  readonly states: readonly ModelState[];
  readonly acked: number;
  readonly released: number;
}

/** Returns the index of the state, at or after `acked`, that matches `contents`. Throws if there is none. */
export function checkContents(
  contents: WalContents,
  { states, acked, released }: Omit<CrashImage, "disk">,
): number {
  const found = describeContents(contents);
  const commit = contents.hardState?.commit ?? 0;
  for (let i = states.length - 1; i >= acked; i--) {
    const state = states[i]!;
    if (commit <= state.hardState.commit && describeState(state, released) === found) return i;
  }
  const expected = describeState(states[acked]!, released);
  throw new Error(
    `the log matches no state after batches ${acked} to ${states.length - 1}:\nfound        ${found}\nacknowledged ${expected}`,
  );
}

/**
 * Recovers the WAL and checks it against the model. Then injects another power failure to check that the
 * recovered data is durable, and finally appends and reopens.
 */
async function checkRecovery(image: CrashImage, random: Prng): Promise<void> {
  const { disk, states, released } = image;
  const from = released as RaftIndex;
  const { wal, contents } = await openWal(optionsFor(disk, random), from);
  const read = checkContents(contents, image);
  const second = await openWal(optionsFor(disk.afterPowerLoss(random), random), from);
  checkContents(second.contents, { states: [states[read]!], acked: 0, released });
  await second.wal.close();

  // The recovered commit index may be stale, but no leader overwrites an applied entry.
  const commit = Math.max(contents.hardState?.commit ?? 0, released) as RaftIndex;
  const recorder = new Recorder(wal, { ...states[read]!, hardState: { ...states[read]!.hardState, commit } });
  for (let i = 0; i < 3; i++) recorder.save(random);
  await wal.close();
  await recorder.flush();
  const third = await openWal(optionsFor(disk, random), from);
  checkContents(third.contents, { states: recorder.states, acked: 3, released });
  await third.wal.close();
}

export interface CrashTrial {
  readonly seed: number;
  readonly batches: number;
  /** Number of disk operations between injected crashes. */
  readonly step: number;
  /** Number of random outcomes to test for each crash. */
  readonly losses: number;
  /** Probability that an operation that may allocate space fails with ENOSPC. Defaults to 0. */
  readonly diskFullProbability?: number;
}

const allocatingOperations = new Set(["open", "rename", "write", "writeDurably", "persist", "syncDir"]);

/** Returns an ENOSPC fault. A write may partially succeed, or succeed and then fail when it is flushed. */
function fullDisk({ kind, length }: DiskOperation, random: Prng): DiskFault {
  const isWrite = kind === "write" || kind === "writeDurably";
  return isWrite ? { code: "ENOSPC", writtenBytes: random.below(length) } : { code: "ENOSPC" };
}

/**
 * Saves `batches` batches and tests a crash at every `step`th disk operation. Returns the numbers of crashes
 * and disk-full errors injected, or rejects with the first violation.
 */
export async function crashTrial(trial: CrashTrial): Promise<{ crashes: number; diskFullErrors: number }> {
  const { seed, batches, step, losses, diskFullProbability = 0 } = trial;
  const random = new Prng(seed);
  const disk = new FaultDisk();
  const crashes: { disk: FaultDisk; acked: number; saved: number; released: number; operation: string }[] =
    [];
  let recorder: Recorder | undefined;
  let operations = 0;
  let diskFullErrors = 0;
  const injectDiskFull = (operation: DiskOperation): DiskFault | undefined => {
    const isEligible =
      diskFullProbability > 0 && recorder !== undefined && allocatingOperations.has(operation.kind);
    if (!isEligible || !random.chance(diskFullProbability)) return undefined;
    diskFullErrors++;
    return fullDisk(operation, random);
  };
  disk.hook = (diskOperation) => {
    const { kind, path } = diskOperation;
    if (operations++ % step !== seed % step) return injectDiskFull(diskOperation);
    const operation = `${kind} ${path} (operation ${operations - 1})`;
    const saved = (recorder?.states.length ?? 1) - 1;
    const { acked, released } = recorder ?? { acked: 0, released: 0 };
    for (let i = 0; i < losses; i++) {
      const crashed = random.chance(0.2) ? disk.afterKill() : disk.afterPowerLoss(random);
      crashes.push({ disk: crashed, acked, saved, released, operation });
    }
    return injectDiskFull(diskOperation);
  };
  const options = { ...optionsFor(disk, random), whenFull: async () => {} };
  const { wal } = await openWal(options, 0 as RaftIndex);
  recorder = new Recorder(wal);
  for (let i = 0; i < batches; i++) {
    recorder.save(random);
    if (random.chance(0.5)) await recorder.flush();
    if (random.chance(0.1)) recorder.release(random);
  }
  await recorder.flush();
  await wal.close();
  for (const { saved, operation, ...crash } of crashes) {
    try {
      await checkRecovery({ ...crash, states: recorder.states.slice(0, saved + 1) }, new Prng(seed, 1));
    } catch (error) {
      const reason = (error as Error).message;
      throw new Error(`seed ${seed}, power failure at ${operation}: ${reason}`, { cause: error });
    }
  }
  return { crashes: crashes.length, diskFullErrors };
}
