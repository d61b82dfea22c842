/**
 * Resumes a known history from the store's position and writes until killed. Prints acknowledged applied
 * indexes as `open N`, `written N` and `durable N`. Arguments: directory, seed.
 */
import { Prng } from "../../../lib/testing/prng.ts";
import { openSqliteBackend } from "../sqlite/sqlite-backend.ts";
import { crashHistory } from "./crash-history.ts";
import { KnownHistory } from "./known-history.ts";

const [dir, seedText] = process.argv.slice(2);
const seed = Number(seedText);
const report = (what: string, index: number) => process.stdout.write(`${what} ${index}\n`);

// A small WAL limit, so that kills also interrupt checkpoints.
const store = await openSqliteBackend({ dir: dir!, walBytesMax: 200_000 });
const history = new KnownHistory({ ...crashHistory, seed });
const { appliedIndex } = store.position;
while (history.appliedIndex < appliedIndex) history.next();
if (history.appliedIndex !== appliedIndex)
  throw new Error(`applied index ${appliedIndex} is not a memtable boundary`);
report("open", appliedIndex);

const random = new Prng(seed, appliedIndex);
const failed = (error: unknown) => {
  process.stderr.write(`${error instanceof Error ? error.stack : error}\n`);
  process.exit(1);
};
if (store.position.compactRevision > store.position.compactedRevision) {
  store.compact(store.position.compactRevision).catch(failed);
}
for (;;) {
  const memtable = history.next();
  const before = store.position.compactRevision;
  const written = store.write(memtable).then(() => report("written", memtable.appliedIndex));
  if (random.chance(0.7)) await written.catch(failed);
  else written.catch(failed);
  if (memtable.compactRevision > before) {
    written.then(() => store.compact(memtable.compactRevision)).catch(failed);
  }
  if (random.chance(0.05)) store.defragment().catch(failed);
  if (random.chance(0.1))
    await store.sync().then(() => report("durable", store.durable.appliedIndex), failed);
}
