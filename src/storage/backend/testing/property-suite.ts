/**
 * Runs random operations on a backend and compares it with the naive model. Set ETCLITE_TEST_SEED to rerun a
 * failing seed.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { LeaseId, Revision } from "../../../lib/ids.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import { shareOf } from "../../../lib/testing/share.ts";
import type { Backend, BinaryKey, KeyMetadata, KeySpan, Version } from "../backend.ts";
import { type ContractSubject, countAll, plain, rev } from "./contract-subject.ts";
import { encodedHistory, encodedRows } from "./encoded.ts";
import { type Change, HistoryBuilder } from "./history-builder.ts";
import { NaiveModel } from "./naive-model.ts";

const seeds = process.env["ETCLITE_TEST_SEED"]
  ? [Number(process.env["ETCLITE_TEST_SEED"])]
  : [1, 2, 3, 4, 5, 6];
const stepsPerSeed = 60;

export function propertySuite(subject: ContractSubject): void {
  describe(`backend against a naive model: ${subject.name}`, () => {
    for (const seed of shareOf(seeds)) {
      it(`seed ${seed}`, async () => {
        const run = new Run(subject, seed);
        await run.open();
        try {
          for (let step = 0; step < stepsPerSeed; step++) await run.step();
          await run.finish();
        } catch (error) {
          throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : error}`, {
            cause: error,
          });
        } finally {
          await run.close();
        }
      });
    }
  });
}

class Run {
  readonly #subject: ContractSubject;
  readonly #random: Prng;
  readonly #builder = new HistoryBuilder();
  readonly #model = new NaiveModel();
  readonly #keys: BinaryKey[];
  #backend: Backend | undefined;
  /** Writes that have not been awaited. */
  #unwritten: Promise<void>[] = [];
  #compacting: Promise<unknown> = Promise.resolve();

  constructor(subject: ContractSubject, seed: number) {
    this.#subject = subject;
    this.#random = new Prng(seed);
    const count = this.#random.pick([3, 20, 200]);
    this.#keys = Array.from({ length: count }, () => this.#randomKey());
    if (seed % 2 === 1) this.#keys = this.#keys.map((key) => this.#lengthen(key));
  }

  /**
   * Repeats each byte, so that keys share long prefixes, and end or differ around the lengths at which a
   * backend splits them.
   */
  #lengthen(key: BinaryKey): BinaryKey {
    const runs = [...key].map((byte) => byte.repeat(this.#random.pick([1, 1, 31, 32, 33, 500])));
    return "k".repeat(this.#random.pick([0, 255, 256, 1000])) + runs.join("");
  }

  /** Short keys from a small alphabet, so that some are prefixes of others. */
  #randomKey(): BinaryKey {
    const length = this.#random.below(7);
    let key = "";
    for (let i = 0; i < length; i++) key += this.#random.pick(["\0", "a", "b", "/", "\x80", "\xff"]);
    return key;
  }

  async open(): Promise<void> {
    this.#backend = await this.#subject.open();
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.#unwritten, this.#compacting]);
    await this.#backend?.close();
    if (this.#backend) await this.#subject.inspect?.(this.#backend);
  }

  async step(): Promise<void> {
    const choice = this.#random.below(100);
    if (choice < 45) await this.#write();
    else if (choice < 50) this.#startCompaction();
    else if (choice < 53) await this.#awaitPending().then(() => this.#backend!.defragment());
    else if (choice < 56) await this.#reopen();
    else if (choice < 58) await this.#backend!.sync();
    else this.#compareAtRandom();
  }

  async finish(): Promise<void> {
    await this.#awaitPending();
    const { compactRevision } = this.#model;
    await this.#backend!.compact(rev(compactRevision));
    this.#model.compact(compactRevision);
    const all = this.#backend!.history({ revision: rev(0), sub: 0 }, 1e6, Number.POSITIVE_INFINITY);
    assert.deepEqual(all.map(plain), this.#model.versions);
    for (let i = 0; i < 20; i++) this.#compareAtRandom();
  }

  async #awaitPending(): Promise<void> {
    await Promise.all(this.#unwritten);
    this.#unwritten = [];
    await this.#compacting;
  }

  async #write(): Promise<void> {
    const transactions = this.#random.pick([1, 5, 60]);
    for (let i = 0; i < transactions; i++) {
      const keys = new Set(
        Array.from({ length: 1 + this.#random.below(4) }, () => this.#random.pick(this.#keys)),
      );
      this.#builder.transaction(...[...keys].map((key) => this.#change(key)));
    }
    if (this.#random.chance(0.3)) {
      const value = this.#random.chance(0.6) ? String(this.#random.below(1000)) : undefined;
      this.#builder.meta(this.#random.pick(["lease", "auth"]), this.#randomKey(), value);
    }
    const memtable = this.#builder.memtable();
    this.#model.write(memtable);
    this.#unwritten.push(this.#backend!.write(memtable));
    if (this.#random.chance(0.7)) {
      await Promise.all(this.#unwritten);
      this.#unwritten = [];
    }
  }

  #change(key: BinaryKey): Change {
    if (this.#random.chance(0.25)) return { delete: key };
    const lease = this.#random.chance(0.3) ? BigInt(this.#random.below(3)) - 1n : 0n;
    // Distinct contents reveal large values whose blocks are mixed up.
    const bytes = this.#random.pick([0, 1, 10, 300, 2000 + this.#random.below(8000)]);
    return { put: key, value: "".padEnd(bytes, `${this.#random.below(1e6)} `), lease };
  }

  #startCompaction(): void {
    const from = this.#model.compactRevision;
    const revision = from + this.#random.below(this.#model.revision - from + 1);
    this.#builder.compactTo(revision);
    const memtable = this.#builder.memtable();
    this.#model.write(memtable);
    const written = this.#backend!.write(memtable);
    this.#unwritten.push(written);
    const signal = { aborted: this.#random.chance(0.2) };
    const backend = this.#backend!;
    this.#compacting = Promise.all([this.#compacting, written]).then(() =>
      backend.compact(rev(revision), signal),
    );
  }

  async #reopen(): Promise<void> {
    if (!this.#subject.reopen) return;
    await this.#awaitPending();
    this.#backend = await this.#subject.reopen(this.#backend!);
    assert.equal(this.#backend.position.revision, this.#model.revision);
  }

  #randomSpan(): KeySpan {
    const from = this.#random.chance(0.3) ? "" : this.#random.pick(this.#keys);
    return { from, to: this.#random.chance(0.3) ? undefined : this.#random.pick(this.#keys) };
  }

  /** Compares only written, uncompacted revisions; the contract leaves others unspecified. */
  #compareAtRandom(): void {
    const backend = this.#backend!;
    const model = this.#model;
    const written = backend.position.revision;
    const oldest = model.compactRevision;
    if (oldest > written) return;
    const at = rev(this.#random.chance(0.4) ? written : oldest + this.#random.below(written - oldest + 1));
    for (let i = 0; i < 5; i++) {
      const key = this.#random.pick(this.#keys);
      const expected = live(model.versionAt(key, at));
      assert.deepEqual(live(plain(backend.versionAt(key, at))), expected, `${JSON.stringify(key)} at ${at}`);

      const ifWritten = (revision = written + 1) => Math.min(revision, written + 1);
      assert.equal(ifWritten(backend.nextChange(key, at)), ifWritten(model.nextChange(key, at)));
    }
    const span = this.#randomSpan();
    const rows = model.scan(span, at);
    const descending = this.#random.chance(0.5);
    const limit = this.#random.pick([1, 5, 1000]);
    const scanned = backend.scan(span, { atRevision: at, limit, descending });
    assert.deepEqual(scanned.map(plain), (descending ? rows.toReversed() : rows).slice(0, limit));
    this.#compareWantedValues(backend, span, at);
    const count = countAll(backend, span, at, limit);
    assert.equal(count, rows.length, `count of ${JSON.stringify(span)} at ${at}`);
    const after = { revision: at, sub: this.#random.below(3) };
    const history = model.history(after).filter((version) => version.modRevision <= written);
    const versions = backend.history(after, 1e6, Number.POSITIVE_INFINITY);
    assert.deepEqual(versions.map(plain), history);
    assert.deepEqual(encodedHistory(backend, after, 1e6), encodedRows(history));
    for (const { key, modRevision, link } of versions.slice(0, 20)) {
      const at = rev(modRevision - 1);
      if (at < after.revision) continue;
      assert.deepEqual(plain(backend.versionAt(key, at, link)), plain(backend.versionAt(key, at)));
    }
    if (this.#unwritten.length === 0) this.#compareLatest(backend, model);
  }

  #compareWantedValues(backend: Backend, span: KeySpan, at: Revision): void {
    const wantsValue = ({ modRevision }: KeyMetadata) => modRevision % 2 === 0;
    const comparable = (row: Version) => ({
      ...plain(row),
      value: wantsValue(row) ? [...row.value] : undefined,
    });

    const found = [];
    for (let rest: KeySpan | undefined = span; rest !== undefined;) {
      const part = backend.scanPart(rest, { atRevision: at, limit: 7, wantsValue });
      found.push(...part.rows.map(comparable));
      rest = part.rest;
    }
    assert.deepEqual(found, this.#model.scan(span, at).map(comparable));
  }

  /** Reads without a revision are only deterministic while no write is pending. */
  #compareLatest(backend: Backend, model: NaiveModel): void {
    const key = this.#random.pick(this.#keys);
    assert.equal(liveRevision(backend.latestMetadata(key)), liveRevision(model.latestMetadata(key)));
    for (const lease of [-1n, 0n, 1n] as LeaseId[]) {
      if (lease !== 0n)
        assert.deepEqual(backend.keysOfLease(lease, undefined, 1e6), model.keysOfLease(lease));
    }
    assert.deepEqual(backend.meta("lease", undefined, 1e6).map(plain), model.metaRows("lease"));
  }
}

/** Treats a tombstone as absent, because compaction may have removed it. */
function live(version: Version | undefined): Version | undefined {
  return version && version.version > 0 ? version : undefined;
}

function liveRevision(metadata: { version: number; modRevision: number } | undefined): number | undefined {
  return metadata && metadata.version > 0 ? metadata.modRevision : undefined;
}
