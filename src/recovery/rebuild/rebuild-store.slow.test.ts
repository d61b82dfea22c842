/**
 * Applies random requests to a real database, replaces its pages by earlier versions, zeros or garbage, and
 * rebuilds it with a trimmed WAL. With ETCLITE_TEST_DAMAGES=Infinity, it tries every single fault.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import type { Entry } from "../../codec/raftpb/entry.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/logger.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { trialsOf } from "../../lib/testing/share.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { Replay } from "../../replication/raft/start/replay.ts";
import { sqliteDriver } from "../../runtime/sqlite/sqlite-driver.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { plainBuckets } from "../../state/snapshot/etcd-buckets.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { Salvage } from "../../storage/backend/sqlite/check/salvage.ts";
import { fileName } from "../../storage/backend/sqlite/format/schema.ts";
import { openLocally } from "../../storage/backend/testing/local-client.ts";
import {
  type PageFault,
  pageFaults,
  pageSize,
  putStore,
  readFiles,
} from "../../storage/backend/testing/stale-pages.ts";
import { lossOf } from "../decide-copy.ts";
import { entriesOf, putOf, type Request, request, updateOf, walWith } from "../testing/request-log.ts";
import { rebuildStore, stateOf } from "./rebuild-store.ts";

const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);
const trials = Number(process.env["ETCLITE_TEST_DAMAGES"] ?? trialsOf(120));
const steps = 9;
const derivedTables = ["cur", "tombstone", "leased", "milestone"];
const root = mkdtempSync(join(tmpdir(), "etclite-rebuild-"));
after(() => rmSync(root, { recursive: true, force: true }));

/**
 * Many of the requests fail. Most values have the same length, so that they can be mistaken for each other.
 */
function randomRequest(random: Prng, backend: Backend): Request {
  const key = `/things/${random.below(random.chance(0.3) ? 4 : 90)}`;
  const value = `${random.below(1e6)}`.padEnd(random.chance(0.03) ? 2500 : 20);
  const lease = BigInt(1 + random.below(12));
  const name = `user ${random.below(25)}`;
  const modRevision = backend.latestMetadata(key)?.modRevision ?? 0;
  const choices = [
    ...Array<Request>(5).fill(putOf(key, value)),
    putOf(key, value, { lease }),
    putOf(key, "", { ignoreValue: true }),
    updateOf(key, value, modRevision),
    updateOf(key, value, 0),
    ...Array<Request>(3).fill(request("deleteRange", "DeleteRangeRequest", { key: encodeUtf8(key) })),
    request("leaseGrant", "LeaseGrantRequest", { ID: lease, TTL: 100n }),
    request("leaseRevoke", "LeaseRevokeRequest", { ID: lease + 6n }),
    request("authUserAdd", "AuthUserAddRequest", { name, options: { noPassword: true } }),
    request("authUserDelete", "AuthUserDeleteRequest", { name }),
  ];
  return choices[random.below(choices.length)]!;
}

function contentsOf(backend: Backend) {
  const { revision } = backend.position;
  const rows = backend.scan(
    { from: "", to: undefined },
    { atRevision: revision, limit: 1e6, keysOnly: false },
  );
  const keys = rows.map(({ key, modRevision, createRevision, version, lease, value }) =>
    [key, modRevision, createRevision, version, lease, value].join(),
  );
  const meta = plainBuckets.flatMap((bucket) =>
    backend.meta(bucket, undefined, 1e6).map(({ key, value }) => [bucket, key, value].join()),
  );
  return { keys, meta };
}

async function buildStore(dir: string, random: Prng) {
  const batches: Entry[][] = [];
  const earlier = [];
  for (let step = 0; step < steps; step++) {
    const backend = await openLocally(dir, { pageSize });
    const requests = Array.from({ length: 70 }, () => randomRequest(random, backend));
    const revision = backend.position.revision - 10;
    const compacts = step % 2 === 1;
    if (compacts) requests.push(request("compaction", "CompactionRequest", { revision: BigInt(revision) }));

    const entries = entriesOf(requests, backend.position.appliedIndex + 1);
    const replay = new Replay({ backend, clock: systemClock, logger: silentLogger });
    await replay.run(async () => {
      for (const entry of entries) await replay.apply(entry);
    });
    await backend.compact(backend.position.compactRevision);
    await backend.close();
    batches.push(entries);
    earlier.push(readFiles(dir));
  }

  const files = earlier.pop()!;
  const backend = await openLocally(dir, { pageSize });
  const expected = { ...contentsOf(backend), revision: backend.position.revision };
  await backend.close();
  return { files, earlier, expected, entries: batches.slice(3).flat() };
}

type Store = Awaited<ReturnType<typeof buildStore>>;

/** Maps the offset of each B-tree page to its table. */
async function tablesByOffset(dir: string, { files }: Store): Promise<Map<number, string>> {
  const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: true });
  const roots = db.prepare<{ name: string; rootpage: number }>("SELECT * FROM sqlite_schema").all();
  db.close();

  const tables = new Map<number, string>();
  const visit = (number: number, table: string) => {
    const offset = (number - 1) * pageSize;
    tables.set(offset, table);

    const page = files.get(fileName)!.subarray(offset, offset + pageSize);
    const isInterior = page[0] === 2 || page[0] === 5;
    if (!isInterior) return;

    visit(page.readUInt32BE(8), table);
    for (let cell = 0; cell < page.readUInt16BE(3); cell++)
      visit(page.readUInt32BE(page.readUInt16BE(12 + 2 * cell)), table);
  };
  for (const { name, rootpage } of roots) visit(rootpage, name);
  return tables;
}

it(`loses nothing only if the result is the same (seed ${seed})`, { timeout: 600_000 }, async () => {
  const random = new Prng(seed);
  const dir = mkdtempSync(join(root, "store-"));
  const store = await buildStore(dir, random);
  const tables = await tablesByOffset(dir, store);
  const walFiles = await walWith(store.entries);
  const last = store.entries.at(-1)!;
  const copy = join(root, "copy");

  const rebuild = async (salvage: Salvage) => {
    const { appliedIndex, revision: revisionBefore } = salvage.position;
    const isContinued = store.entries[0]!.index <= appliedIndex + 1;
    const entries = isContinued ? store.entries.filter(({ index }) => index > appliedIndex) : [];
    const position = { index: (last.index + 1) as RaftIndex, term: last.term };
    const target = new MemoryBackend();
    const { losses } = await rebuildStore(target, { salvage, entries, walFiles, rejected: [], ...position });

    const walLoss = isContinued ? undefined : "a gap";
    const origin = { source: "database", revisionBefore, quarantine: undefined } as const;
    const end = { revision: target.position.revision, recoveredIndex: last.index, walLoss };
    const loss = lossOf({ ...losses, ...origin, ...end });
    const actual = { ...contentsOf(target), revision: losses.recoveredRevision };
    if (loss === "nothing") assert.deepEqual(actual, store.expected);

    // Without a doubt, the keys that remain are right.
    const isVerified = losses.doubts.length === 0 && losses.unidentifiedRows.length === 0;
    const hasEveryEntry = isContinued && losses.writes.length === 0;
    const wrongKeys = actual.keys.filter((key) => !store.expected.keys.includes(key));
    if (isVerified && hasEveryEntry) assert.deepEqual(wrongKeys, []);

    const { seal } = await salvage.readMeta([]);
    if (seal === "differs") assert.equal((await stateOf(salvage)).isLoadable, false);
    return loss;
  };

  const outcomeOf = async (faults: PageFault[]) => {
    putStore(copy, store, ...faults);
    try {
      const salvage = await Salvage.open(copy);
      return await rebuild(salvage).finally(() => salvage.close());
    } catch (cause) {
      if (cause instanceof BackendCorruptError) return "no result";
      throw new Error(faults.map(({ name }) => name).join(" and "), { cause });
    }
  };

  assert.equal(await outcomeOf([]), "nothing");
  const faults = [...pageFaults(store, random)];
  for (const fault of faults.filter(() => random.chance(trials / faults.length))) {
    const outcome = await outcomeOf([fault]);
    const isDerived = fault.file === fileName && derivedTables.includes(tables.get(fault.offset) ?? "");
    if (isDerived) assert.equal(outcome, "nothing", fault.name);

    await outcomeOf([fault, faults[random.below(faults.length)]!]);
  }
});
