/** Contract tests for importing another store's versions, as when restoring a snapshot. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { LeaseId, RaftIndex } from "../../../lib/ids.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import type { Backend, SealedMemtable } from "../backend.ts";
import { type ContractSubject, countAll, everything, plain, rev } from "./contract-subject.ts";
import { HistoryBuilder } from "./history-builder.ts";
import { NaiveModel } from "./naive-model.ts";

const seeds = [1, 2, 3, 4, 5];
const rowsMax = 10_000;
const bytesMax = Number.POSITIVE_INFINITY;

/** Builds a random history that is compacted at a random revision. */
function compactedHistory(random: Prng): { maker: HistoryBuilder; model: NaiveModel } {
  const builder = new HistoryBuilder();
  const model = new NaiveModel();
  change(builder, random, 400);
  builder.compactTo(2 + random.below(builder.revision - 1));
  model.write(builder.memtable());
  model.compact(builder.compactRevision);
  return { maker: builder, model };
}

function change(builder: HistoryBuilder, random: Prng, times: number): void {
  for (let i = 0; i < times; i++) {
    const key = `key ${random.below(40)}`;
    if (random.chance(0.2)) builder.delete(key);
    else if (random.chance(0.3))
      builder.transaction({ put: key, value: "x" }, { put: `${key}b`, value: "y" });
    else builder.put(key, `value ${i}`, random.chance(0.3) ? BigInt(1 + random.below(3)) : 0n);
  }
}

/** Imports the model's versions in batches, as when reading a snapshot file. */
async function importAll(
  backend: Backend,
  model: NaiveModel,
  builder: HistoryBuilder,
  random: Prng,
): Promise<void> {
  const { versions } = model;
  for (let at = 0; at < versions.length;) {
    const end = Math.min(versions.length, at + 1 + random.below(60));
    const part = versions.slice(at, end);
    at = end;
    const isLast = at === versions.length;
    const memtable: SealedMemtable = {
      versions: part,
      meta: [],
      appliedIndex: 1 as RaftIndex,
      appliedTerm: 1 as never,
      revision: isLast ? rev(builder.revision) : part.at(-1)!.modRevision,
      compactRevision: rev(isLast ? builder.compactRevision : 0),
      isImport: true,
      importContinues: !isLast,
    };
    await backend.write(memtable);
  }
  await backend.sync();
}

function compare(backend: Backend, model: NaiveModel, builder: HistoryBuilder, what: string): void {
  const history = backend.history({ revision: rev(0), sub: 0 }, rowsMax, bytesMax);
  assert.deepEqual(history.map(plain), model.versions, what);
  for (let at = builder.compactRevision; at <= builder.revision; at += 7) {
    const rows = backend.scan(everything, { atRevision: rev(at), limit: rowsMax });
    assert.deepEqual(rows.map(plain), model.scan(everything, at), `${what}, at revision ${at}`);
    assert.equal(countAll(backend, everything, at, 50), rows.length, `${what}, count at revision ${at}`);
    for (const row of rows) assert.deepEqual(plain(backend.versionAt(row.key, rev(at))), plain(row), what);
  }
  const live = model.scan(everything, builder.revision);
  for (const lease of [1n, 2n, 3n]) {
    const keys = live.filter((row) => row.lease === lease).map(({ key }) => key);
    assert.deepEqual(backend.keysOfLease(lease as LeaseId, undefined, rowsMax), keys, what);
  }
}

export function importSuite(subject: ContractSubject): void {
  describe(`backend with imported versions: ${subject.name}`, () => {
    for (const seed of seeds) {
      it(`accepts writes and compaction after an import (seed ${seed})`, async () => {
        const random = new Prng(seed);
        const { maker: builder, model } = compactedHistory(random);
        const backend = await subject.open();
        try {
          await importAll(backend, model, builder, random);
          compare(backend, model, builder, `seed ${seed}: imported`);

          change(builder, random, 100);
          builder.appliedIndex = Math.max(builder.appliedIndex, 2);
          const next = builder.memtable();
          model.write(next);
          await backend.write(next);
          compare(backend, model, builder, `seed ${seed}: written to`);

          builder.compactTo(builder.revision - random.below(50));
          const compacted = builder.memtable();
          model.write(compacted);
          await backend.write(compacted);
          model.compact(builder.compactRevision);
          await backend.compact(rev(builder.compactRevision));
          compare(backend, model, builder, `seed ${seed}: compacted`);
        } finally {
          await backend.close();
        }
        await subject.inspect?.(backend);
      });
    }

    it("continues a revision in the next memtable of an import", async () => {
      const builder = new HistoryBuilder().put("a").put("b").transaction({ delete: "a" }, { delete: "b" });
      const { versions, ...position } = builder.memtable();
      const common = { ...position, isImport: true };
      const backend = await subject.open();
      try {
        await backend.write({ ...common, versions: versions.slice(0, -1), importContinues: true });
        await backend.write({ ...common, versions: versions.slice(-1) });
        await backend.sync();

        const rows = backend.scan(everything, { atRevision: rev(builder.revision - 1), limit: rowsMax });
        assert.deepEqual(
          rows.map(({ key }) => key),
          ["a", "b"],
        );
      } finally {
        await backend.close();
      }
    });

    it("rejects a version without a predecessor outside an import", async () => {
      const { maker: builder, model } = compactedHistory(new Prng(1));
      const orphan = model.versions.find(({ version }) => version > 1)!;
      const backend = await subject.open();
      if (subject.reopen === undefined) return; // the memory backend does not check this
      const position = { appliedIndex: 1 as RaftIndex, appliedTerm: 1 as never, compactRevision: rev(0) };
      const memtable = { versions: [orphan], meta: [], revision: rev(builder.revision), ...position };
      await assert.rejects(backend.write(memtable));
      await backend.close();
    });
  });
}
