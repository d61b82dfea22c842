/**
 * Builds stores together with the earlier versions of their files, so that a test can undo the write of any
 * page, as a disk does that drops a write which it has acknowledged.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Prng } from "../../../lib/testing/prng.ts";
import type { SealedMemtable } from "../backend.ts";
import { BackendCorruptError } from "../errors.ts";
import { fileName } from "../sqlite/format/schema.ts";
import type { SqliteBackend } from "../sqlite/sqlite-backend.ts";
import { compareCounts, compareUnlessCorrupt, compareWith, type Expected, expectedOf } from "./compare.ts";
import { rev } from "./contract-subject.ts";
import { type Change, HistoryBuilder } from "./history-builder.ts";
import { openLocally } from "./local-client.ts";
import { NaiveModel } from "./naive-model.ts";

/** Small pages, so that a small store has three levels of pages, overflow pages and two pointer maps. */
export const pageSize = 512;
const valueFileName = "store.values";
const walFileName = `${fileName}-wal`;

/** The contents of a store's files, by name. */
type StoreFiles = ReadonlyMap<string, Buffer>;

/** How the history of a store ends. */
export const endings = ["a compaction", "half of a compaction", "a defragmentation", "a kill"] as const;
export type Ending = (typeof endings)[number];

export interface AgedStore {
  readonly files: StoreFiles;
  /** The files after each earlier step, oldest first. */
  readonly earlier: readonly StoreFiles[];
  readonly expected: Expected;
  /** Writes every key that the store has ever had, and compacts the entire history. */
  readonly nextWrite: SealedMemtable;
  readonly expectedAfterWrite: Expected;
}

export interface PageFault {
  /** For example "page 7 of store.db from step 3". */
  readonly name: string;
  readonly kind: "stale" | "zeros" | "garbage" | "flip";
  readonly file: string;
  readonly offset: number;
  readonly bytes: Buffer;
}

/** Builds a store in the empty directory `dir`, with history, leases, long keys and large values. */
export async function agedStore(dir: string, seed: number, ending: Ending): Promise<AgedStore> {
  const random = new Prng(seed);
  const history = new HistoryBuilder();
  const model = new NaiveModel();
  const earlier: StoreFiles[] = [];

  const step = async (change: (store: SqliteBackend) => Promise<unknown>) => {
    const store = await openLocally(dir, { pageSize });
    await change(store);
    const whileOpen = readFiles(dir);
    await store.close();
    earlier.push(readFiles(dir));
    return whileOpen;
  };
  const write = (store: SqliteBackend) => {
    const memtable = history.memtable();
    model.write(memtable);
    return store.write(memtable);
  };
  const writeSome = (store: SqliteBackend) => {
    addRandomChanges(history, random);
    return write(store);
  };
  /** Removes up to `rows` versions. */
  const compact = async (store: SqliteBackend, rows = Number.MAX_SAFE_INTEGER) => {
    const signal = { aborted: false };
    const pause = async () => {
      signal.aborted = true;
    };
    await store.compact(rev(history.compactRevision), signal, { batchRows: rows, pause });
  };
  const startCompaction = (store: SqliteBackend) => {
    history.compactTo(history.revision - 60);
    return write(store);
  };

  for (let i = 0; i < 6; i++) await step(writeSome);
  await step(startCompaction);
  await step(compact);
  for (let i = 0; i < 4; i++) await step(writeSome);
  await step(startCompaction);
  for (let i = 0; i < 4; i++) await step((store) => compact(store, 20));

  if (ending !== "half of a compaction") await step(compact);
  if (ending === "a defragmentation") await step((store) => store.defragment());
  const files = ending === "a kill" ? await step(writeSome) : earlier.at(-1)!;
  earlier.pop();
  const expected = expectedOf(model);

  for (const key of expected.keys) history.put(key, valueFor(history, random), BigInt(random.below(3)));
  const nextWrite = history.compactTo(history.revision).memtable();
  model.write(nextWrite);
  return { files, earlier, expected, nextWrite, expectedAfterWrite: expectedOf(model) };
}

function addRandomChanges(history: HistoryBuilder, random: Prng): void {
  for (let i = 0; i < 40; i++) history.transaction(randomChange(history, random));

  for (let i = 0; i < 8; i++) {
    const value = `${history.revision} `.repeat(1 + random.below(random.chance(0.1) ? 200 : 10));
    history.meta("lease", `lease ${random.below(30)}`, random.chance(0.3) ? undefined : value);
  }
}

function randomChange(history: HistoryBuilder, random: Prng): Change {
  const isLong = random.chance(0.1);
  const isHot = random.chance(0.3);
  const longKey = `/long/${random.below(4)}/${"k".repeat(400)}/${random.below(2)}`;
  const key = isLong ? longKey : `/things/${random.below(isHot ? 4 : 120)}`;
  if (random.chance(isLong ? 0.5 : 0.2)) return { delete: key };

  const lease = random.chance(0.4) ? BigInt(1 + random.below(3)) : 0n;
  return { put: key, value: valueFor(history, random), lease };
}

/** Every value is different, so that a stale one shows. */
function valueFor(history: HistoryBuilder, random: Prng): string {
  const bytes = random.below(random.chance(0.08) ? 4000 : 40);
  return "".padEnd(bytes, `${history.revision} `);
}

export function readFiles(dir: string): StoreFiles {
  const names = [fileName, walFileName, valueFileName].filter((name) => existsSync(join(dir, name)));
  return new Map(names.map((name) => [name, readFileSync(join(dir, name))]));
}

/** Yields every earlier version of each page of the database and of the value file, zeros, and garbage. */
export function* pageFaults(
  { files, earlier }: Pick<AgedStore, "files" | "earlier">,
  random: Prng,
): Generator<PageFault> {
  for (const file of [fileName, valueFileName]) {
    const contents = files.get(file)!;
    for (let offset = 0; offset < contents.length; offset += pageSize) {
      const page = `page ${offset / pageSize + 1} of ${file}`;
      const seen = [contents.subarray(offset, offset + pageSize)];
      for (const [step, old] of earlier.entries()) {
        const bytes = old.get(file)?.subarray(offset, offset + pageSize);
        if (bytes?.length !== pageSize || seen.some((other) => other.equals(bytes))) continue;

        seen.push(bytes);
        yield { name: `${page} from step ${step}`, kind: "stale", file, offset, bytes };
      }

      const garbage = Buffer.from(Array.from({ length: pageSize }, () => random.below(256)));
      yield { name: `zeros in ${page}`, kind: "zeros", file, offset, bytes: Buffer.alloc(pageSize) };
      yield { name: `garbage in ${page}`, kind: "garbage", file, offset, bytes: garbage };
    }
  }
}

/** Flips one random bit of the database. */
export function flippedBit({ files }: AgedStore, random: Prng): PageFault {
  const contents = files.get(fileName)!;
  const offset = random.below(contents.length);
  const bit = random.below(8);
  const bytes = Buffer.of(contents[offset]! ^ (1 << bit));
  return { name: `bit ${bit} at offset ${offset}`, kind: "flip", file: fileName, offset, bytes };
}

/** Replaces the directory `dir` with a copy of the store, to which it applies `faults`. */
export function putStore(
  dir: string,
  { files }: Pick<AgedStore, "files">,
  ...faults: readonly PageFault[]
): void {
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir);
  for (const [name, intact] of files) {
    const contents = Buffer.from(intact);
    for (const fault of faults) {
      if (fault.file === name) fault.bytes.copy(contents, fault.offset);
    }
    writeFileSync(join(dir, name), contents);
  }
}

/**
 * Reads everything from the copy in `dir`, before and after a write and a compaction. Describes the first
 * response that is wrong or fails, if any.
 */
export async function changedResponse(dir: string, aged: AgedStore): Promise<string | undefined> {
  let store: SqliteBackend | undefined;
  try {
    store = await openLocally(dir, { pageSize });
    compareWith(store, aged.expected);
    compareCounts(store, aged.expected);

    await store.write(aged.nextWrite);
    await store.compact(aged.nextWrite.compactRevision);
    compareWith(store, aged.expectedAfterWrite);
    return undefined;
  } catch (error) {
    return String(error);
  } finally {
    await store?.close().catch(() => undefined);
  }
}

/** Like `changedResponse`, but describes only a response that is wrong without reporting corruption. */
export async function wrongResponse(dir: string, aged: AgedStore): Promise<string | undefined> {
  let store: SqliteBackend | undefined;
  try {
    store = await openLocally(dir, { pageSize });
    compareUnlessCorrupt(store, aged.expected);

    await store.write(aged.nextWrite);
    await store.compact(aged.nextWrite.compactRevision);
    compareUnlessCorrupt(store, aged.expectedAfterWrite);
    return undefined;
  } catch (error) {
    return error instanceof BackendCorruptError ? undefined : String(error);
  } finally {
    await store?.close().catch(() => undefined);
  }
}
