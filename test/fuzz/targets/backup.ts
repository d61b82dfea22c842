/**
 * A backup with one changed file, which is listed, verified and replayed as `utl restore` does. The first
 * byte of an input selects what the rest replaces: the entries file, the timeline's metadata, or the name of
 * the entries file. Snapshots have their own target.
 */
import assert from "node:assert/strict";
import { crc32 } from "node:zlib";
import { readCatalog } from "../../../src/backup/catalog.ts";
import { EntriesFileError, readEntriesFile } from "../../../src/backup/entries-file.ts";
import { parseName } from "../../../src/backup/names.ts";
import { NoRecoveryPointError, planRestore } from "../../../src/backup/plan-restore.ts";
import { applyEntries } from "../../../src/backup/restore/apply-entries.ts";
import { MemoryTarget } from "../../../src/backup/testing/memory-target.ts";
import { encodeTimelineFile } from "../../../src/backup/timeline-file.ts";
import { BackedUpServer } from "../../../src/cmd/etcdutl/backup/testing/backed-up-server.ts";
import { verifyBackup } from "../../../src/cmd/etcdutl/backup/verify-backup.ts";
import { encodeLeaseGrantRequest } from "../../../src/codec/lease.ts";
import { encode } from "../../../src/codec/messages.ts";
import type { LeaseId } from "../../../src/lib/ids.ts";
import { silentLogger } from "../../../src/lib/testing/silent-logger.ts";
import { UnknownFormatError } from "../../../src/lib/unknown-format-error.ts";
import { Replay } from "../../../src/replication/raft/start/replay.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";
import { requestKinds } from "../../../src/state/requests/all-kinds.ts";
import { importDatabase } from "../../../src/state/snapshot/import-database.ts";
import { openBytes } from "../../../src/state/snapshot/testing/snapshot-file.ts";
import { MemoryBackend } from "../../../src/storage/backend/memory/memory-backend.ts";
import { catchExpected, type Target } from "../target.ts";

const [entriesContent, metadataContent, entriesName] = [0, 1, 2];
const checksumBytes = 4;

/** A snapshot and one entries file. */
async function originalFiles(): Promise<Map<string, Uint8Array>> {
  const server = await BackedUpServer.start();
  const key = Uint8Array.of(1);
  await server.snapshot();
  await server.propose(
    requestKinds.leaseGrant,
    encodeLeaseGrantRequest({ id: 1n as LeaseId, ttlSeconds: 60 }),
  );
  await server.propose(requestKinds.put, encode("PutRequest", { key, value: key, lease: 1n }));
  server.second();
  await server.propose(requestKinds.txn, encode("TxnRequest", { success: [{ request_put: { key } }] }));
  await server.propose(requestKinds.deleteRange, encode("DeleteRangeRequest", { key }));
  server.second();
  await server.endFile();
  return server.target.files;
}

export async function open(): Promise<Target> {
  const original = await originalFiles();
  const [name, entries] = [...original].find(([file]) => parseName(file)?.kind === "entries")!;
  const metadataName = `${parseName(name)!.timeline}/timeline.json`;
  const metadata = encodeTimelineFile({
    clusterId: "1",
    memberId: "2",
    memberName: "m",
    beginMs: 0,
    parent: undefined,
  });
  original.set(metadataName, metadata);
  assert.equal(await restore(original), true);
  return {
    seeds: [entries, metadata, Buffer.from(name)].map((bytes, kind) =>
      Buffer.concat([Uint8Array.of(kind), bytes]),
    ),
    dictionary: [
      '"parent":',
      '"grandparent":',
      '"generation":{"id":"a","replaces":[',
      `{"timeline":"${parseName(name)!.timeline}","index":3}`,
      "9999",
    ],
    slowMs: 1000,
    repair(input) {
      if (input[0]! % 3 !== entriesContent || input.length <= checksumBytes) return input;
      const repaired = Buffer.from(input);
      repaired.writeUInt32LE(crc32(repaired.subarray(1, -checksumBytes)), repaired.length - checksumBytes);
      return repaired;
    },
    async run(input) {
      const files = new Map(original);
      const [kind, bytes] = [(input[0] ?? 0) % 3, input.slice(1)];
      if (kind === metadataContent) files.set(metadataName, bytes);
      else if (kind === entriesName) {
        files.delete(name);
        files.set(Buffer.from(bytes).toString("latin1"), entries);
      } else {
        catchExpected([EntriesFileError, UnknownFormatError], () => [...readEntriesFile(name, bytes)]);
        files.set(name, bytes);
      }
      const isRestored = await restore(files).catch((error: unknown) => {
        if (!(error instanceof UnknownFormatError)) throw error;
        return undefined;
      });
      if (isRestored === undefined) return;

      assert.ok(isRestored || kind !== metadataContent, "bad metadata must not prevent a restore");
    },
  };
}

/** The errors with which a verification reports a bad backup. */
const isVerdict =
  /files are corrupt or unreadable$|^files are missing$|^the listing is incomplete|is encrypted with key/;

/** Resolves to false if the restore is rejected with an explanation. */
async function restore(files: ReadonlyMap<string, Uint8Array>): Promise<boolean> {
  const target = new MemoryTarget();
  for (const [name, bytes] of files) target.files.set(name, bytes);
  const catalog = await readCatalog(target);
  await verifyBackup(target, catalog, () => {}).catch((error: Error) => {
    if (!isVerdict.test(error.message)) throw error;
  });
  const plan = catchExpected([NoRecoveryPointError], () => planRestore(catalog.histories, {}));
  if (plan === undefined) return false;
  const snapshot = plan.snapshots[0]!;
  const backend = new MemoryBackend();
  await importDatabase(await openBytes(files.get(snapshot.name)!.subarray(0, -32)), backend);
  const replay = new Replay({ backend, clock: systemClock, logger: silentLogger });
  try {
    await applyEntries(target, plan, snapshot, {}, replay);
    return true;
  } catch (error) {
    if (!/--to-revision \d+ restores/.test((error as Error).message)) throw error;
    return false;
  } finally {
    await replay.finish();
  }
}
