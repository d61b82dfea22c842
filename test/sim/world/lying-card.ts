/**
 * A flash card that acknowledges a flush before it has stored the data, so that a power failure affects the
 * last writes although they were synced. Zheng et al. (FAST 2013) have observed writes that are lost,
 * reordered and shorn, and Tseng et al. (DAC 2011) a corrupted page that had been written earlier.
 */

import type { DiskChange } from "../../../src/lib/testing/fault-disk.ts";
import type { Prng } from "../../../src/lib/testing/prng.ts";
import type { SimMember } from "./sim-member.ts";

export const cardFaults = [
  /** Loses all of the last writes. */
  "ordered",
  /** Loses each of them at random. */
  "subset",
  /** Keeps only the first sectors of one of them. */
  "shorn",
  /** Returns garbage for the flash page of one of them. */
  "garbled",
] as const;
export type CardFault = (typeof cardFaults)[number];

const sectorBytes = 512;
const flashPageBytes = 16 * 1024;

type Write = Extract<DiskChange, { kind: "write" }>;

/** A change of the WAL's files, and how many writes the database had received before it. */
type Recorded = DiskChange & { readonly databaseWrites: number };

/** Records the changes of a member's disk until one power failure. Create it while nothing is unsynced. */
export class LyingCard {
  readonly #member: SimMember;
  readonly #changes: Recorded[] = [];
  readonly #contents = new Map<object, Uint8Array>();
  #files: ReadonlyMap<string, object>;

  constructor(member: SimMember) {
    const { disk } = member;
    this.#member = member;
    this.#files = disk.observe((change) => {
      this.#changes.push({ ...change, databaseWrites: member.images.stores[0]?.written.length ?? 0 });
    });

    for (const [path, file] of this.#files) this.#contents.set(file, disk.contentOf(path));
  }

  get changeCount(): number {
    return this.#changes.length;
  }

  /** Cuts the power. `fault` affects the last `count` changes, and the database's writes since the first. */
  async cutPower(fault: CardFault, count: number, random: Prng): Promise<void> {
    const member = this.#member;
    const stored = this.#changes.slice(0, -count);
    const cached = this.#changes.slice(stored.length);

    // A database commits atomically, so it keeps its writes up to some point.
    const written = [...member.images.stores[0]!.written];
    const storedWrites = cached[0]?.databaseWrites ?? written.length;
    const keptWrites =
      storedWrites + (fault === "ordered" ? 0 : random.below(written.length - storedWrites + 1));

    member.reboot();
    member.images.stores[0]!.written.splice(0, Number.POSITIVE_INFINITY, ...written.slice(0, keptWrites));

    for (const change of [...stored, ...survivorsOf(cached, fault, random)]) this.#apply(change);

    const { disk } = member;
    for (const path of disk.paths()) await disk.remove(path);
    await disk.syncDir("");
    for (const [path, file] of this.#files) disk.put(path, this.#contentOf(file));
  }

  #contentOf(file: object): Uint8Array {
    return this.#contents.get(file) ?? new Uint8Array(0);
  }

  #apply(change: DiskChange): void {
    if (change.kind === "names") {
      this.#files = change.files;
      return;
    }

    const before = this.#contentOf(change.file);
    const sizeBytes =
      change.kind === "write"
        ? Math.max(before.length, change.position + change.bytes.length)
        : change.sizeBytes;

    const after = new Uint8Array(sizeBytes);
    after.set(before.subarray(0, sizeBytes));
    if (change.kind === "write") after.set(change.bytes, change.position);
    this.#contents.set(change.file, after);
  }
}

function survivorsOf(cached: readonly DiskChange[], fault: CardFault, random: Prng): readonly DiskChange[] {
  const writes = cached.filter((change): change is Write => change.kind === "write");
  if (fault === "ordered") return [];
  if (fault === "subset") return randomSubsetOf(cached, random);
  if (writes.length === 0) return cached;

  const victim = random.pick(writes);
  if (fault === "garbled") return [...cached, garbageOver(victim, random)];

  const keptBytes = random.below(Math.ceil(victim.bytes.length / sectorBytes)) * sectorBytes;
  const shorn = { ...victim, bytes: victim.bytes.subarray(0, keptBytes) };
  return cached.map((change) => (change === victim ? shorn : change));
}

/** The file system's journal keeps names and sizes in order, so its first loss ends those changes. */
function randomSubsetOf(cached: readonly DiskChange[], random: Prng): DiskChange[] {
  const lossChance = random.pick([0.1, 0.5]);
  const kept: DiskChange[] = [];
  let hasJournalEnded = false;

  for (const change of cached) {
    const isJournaled = change.kind !== "write";
    const isLost = random.chance(lossChance) || (isJournaled && hasJournalEnded);
    if (!isLost) kept.push(change);
    else if (isJournaled) hasJournalEnded = true;
  }
  return kept;
}

function garbageOver({ file, position }: Write, random: Prng): Write {
  const bytes = Uint8Array.from({ length: flashPageBytes }, () => random.below(256));
  return { kind: "write", file, position: position - (position % flashPageBytes), bytes };
}
