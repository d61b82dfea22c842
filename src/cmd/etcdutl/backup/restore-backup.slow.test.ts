import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { readCatalog } from "../../../backup/catalog.ts";
import { EncryptedTarget } from "../../../backup/encrypted-target.ts";
import { EntriesWriter } from "../../../backup/entries-file.ts";
import { formatName, parseName } from "../../../backup/names.ts";
import { CorruptSnapshotError } from "../../../backup/read-snapshot.ts";
import { restoreAutomatically } from "../../../backup/restore/automatic-restore.ts";
import {
  type BackupRestoreOptions,
  type Restored,
  restoreBackup,
} from "../../../backup/restore/restore-backup.ts";
import type { BackupTarget } from "../../../backup/target.ts";
import { AlarmType } from "../../../codec/gen/services.ts";
import { encodeLeaseGrantRequest, encodeLeaseId } from "../../../codec/lease.ts";
import { encode } from "../../../codec/messages.ts";
import { EntryType } from "../../../codec/raftpb/entry.ts";
import { openStopped } from "../../../datadir/offline/open-stopped.ts";
import type { LeaseId, RaftIndex, Revision, Term } from "../../../lib/ids.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import { randomSeed } from "../../../lib/testing/random-seed.ts";
import { silentLogger } from "../../../lib/testing/silent-logger.ts";
import { MvccStore } from "../../../state/mvcc/store.ts";
import { alarmChange } from "../../../state/requests/alarm/alarm.ts";
import { requestKinds } from "../../../state/requests/all-kinds.ts";
import { BackedUpServer, type State, stateOf } from "./testing/backed-up-server.ts";
import { verifyBackup } from "./verify-backup.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-restore-"));
after(() => rmSync(dir, { recursive: true, force: true }));

let dirs = 0;
const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);

async function restore(
  target: BackupTarget,
  options: Partial<BackupRestoreOptions> = {},
): Promise<Restored & { readonly dataDir: string; readonly state: State }> {
  const dataDir = join(dir, `data-${dirs++}`);
  const restored = await restoreBackup(
    {
      target,
      goal: {},
      timeline: undefined,
      bumpRevision: 0,
      dataDir,
      walDir: undefined,
      name: "b",
      initialCluster: new Map([["b", ["http://b:2380"]]]),
      initialClusterToken: "token",
      ...options,
    },
    silentLogger,
  );
  const { backend, close } = await openStopped(dataDir, 1000);
  const state = stateOf(new MvccStore({ backend, leases: { has: () => false } }));
  await close();
  return { ...restored, dataDir, state };
}

/** Proposes a random request of any replicated kind. */
async function proposeRandom(server: BackedUpServer, random: Prng, step: number): Promise<void> {
  const key = bytesOf(`key ${random.below(30)}`);
  const value = bytesOf(`value ${step}`);
  const lease = BigInt(1 + random.below(5));
  const put = (of = 0n) => encode("PutRequest", { key, value, lease: of });
  const actions = [
    () => server.propose(requestKinds.put, put()),
    () => server.propose(requestKinds.put, put()),
    () => server.propose(requestKinds.put, put(lease)),
    () => server.propose(requestKinds.deleteRange, encode("DeleteRangeRequest", { key })),
    () =>
      server.propose(
        requestKinds.deleteRange,
        encode("DeleteRangeRequest", { key, range_end: bytesOf("key 3") }),
      ),
    () =>
      server.propose(
        requestKinds.txn,
        encode("TxnRequest", {
          success: [{ request_put: { key, value } }, { request_put: { key: bytesOf("both"), value } }],
        }),
      ),
    () =>
      server.propose(
        requestKinds.leaseGrant,
        encodeLeaseGrantRequest({ id: lease as LeaseId, ttlSeconds: 1000 + step }),
      ),
    () => server.propose(requestKinds.leaseRevoke, encodeLeaseId(lease as LeaseId)),
    () => {
      const revision = Math.max(1, server.test.server.store.revision - random.below(20));
      return server.propose(
        requestKinds.compaction,
        encode("CompactionRequest", { revision: BigInt(revision) }),
      );
    },
    () =>
      server.propose(
        requestKinds.authUserAdd,
        encode("AuthUserAddRequest", { name: `user ${step}`, hashedPassword: "hash" }),
      ),
    () => server.propose(requestKinds.authRoleAdd, encode("AuthRoleAddRequest", { name: `role ${step}` })),
  ];
  await random.pick(actions)();
}

async function enableAuth(server: BackedUpServer): Promise<void> {
  const root = encode("AuthUserAddRequest", { name: "root", hashedPassword: "hash" });
  await server.propose(requestKinds.authUserAdd, root);
  await server.propose(requestKinds.authRoleAdd, encode("AuthRoleAddRequest", { name: "root" }));
  const grant = encode("AuthUserGrantRoleRequest", { user: "root", role: "root" });
  assert.equal(await server.propose(requestKinds.authUserGrantRole, grant), undefined);
  assert.equal(await server.propose(requestKinds.authEnable, encode("AuthEnableRequest", {})), undefined);
}

/** Proposes 200 random requests over many seconds and files. Enables auth and takes a snapshot on the way. */
async function writeRandomHistory(server: BackedUpServer, random: Prng): Promise<void> {
  for (let step = 1; step <= 200; step++) {
    await proposeRandom(server, random, step);
    if (step === 100) {
      await enableAuth(server);
    }
    if (random.chance(0.5)) server.second();
    if (random.chance(0.1)) {
      server.second();
      await server.endFile();
    }
    if (step === 120) await server.snapshot();
  }
}

describe("a restore from a backup", () => {
  it("reproduces the state at each recovery point", async () => {
    const seed = randomSeed();
    const random = new Prng(seed);
    const server = await BackedUpServer.start();
    await server.snapshot();
    await writeRandomHistory(server, random);
    const last = server.second();
    await server.endFile();
    const { states, target } = server;

    const latest = await restore(target);
    const sameAs = (found: State, state: State, what: string) => {
      const { revision, hash, compactRevision, keys, rows } = state;
      assert.deepEqual(found, { revision, hash, compactRevision, keys, rows }, `seed ${seed}, ${what}`);
    };
    sameAs(latest.state, states.at(-1)!, "latest");
    assert.deepEqual([latest.point.index, latest.next], [last.index, undefined]);

    // With the latest snapshot corrupt, the previous one and more entries give the same state.
    const [first, second] = [...target.files.keys()].filter((name) => name.includes("snapshot-")).sort();
    assert.ok(latest.snapshot.name === second && first !== undefined);
    target.files.get(second)![5000]! ^= 1;
    const older = await restore(target);
    assert.equal(older.snapshot.name, first);
    sameAs(older.state, states.at(-1)!, "latest from the first snapshot");
    target.files.get(second)![5000]! ^= 1;

    for (let i = 0; i < 4; i++) {
      const state = random.pick(states);
      const byTime = await restore(target, { goal: { atMs: state.atMs + random.below(1000) } });
      sameAs(byTime.state, state, `time ${state.atMs}`);
      const byRevision = await restore(target, { goal: { revision: state.revision } });
      // The state also includes later entries that created no revision, such as compactions and new users.
      const { revision, keys } = byRevision.state;
      assert.deepEqual(
        [revision, keys],
        [state.revision, state.keys],
        `seed ${seed}, revision ${state.revision}`,
      );
    }
  });

  it("starts no second history if the old cluster writes during an automatic restore's download", async () => {
    const server = await BackedUpServer.start();
    await server.snapshot();
    const write = async () => {
      await server.propose(requestKinds.put, encode("PutRequest", { key: bytesOf("a") }));
      server.second();
      await server.endFile();
    };
    await write();
    const target = new EncryptedTarget(server.target, undefined);
    const read = target.read.bind(target);
    target.read = async function* (name) {
      if (name.includes("snapshot-")) await write();
      yield* read(name);
    };
    const dirs = { dataDir: join(dir, "automatic"), walDir: undefined };
    const initialCluster = new Map([["b", ["http://b:2380"]]]);
    const member = { ...dirs, name: "b", initialCluster, initialClusterToken: "token" };
    const settings = {
      member,
      timeline: { memberName: "b" },
      expectedWriter: { tokenDigest: undefined },
      enablesAuth: false,
      backupDelayMs: 0,
    };
    const result = await restoreAutomatically(
      { ...settings, openTarget: async () => target },
      {
        signal: new AbortController().signal,
        logger: silentLogger,
        whenAllEmpty: async () => {},
        report() {},
      },
    );
    assert.ok("reason" in result);
    assert.match(result.reason, /still growing/);
    assert.equal((await readCatalog(target)).timelines.size, 1);
  });

  it("drops the alarms of the old cluster", async () => {
    const server = await BackedUpServer.start();
    await server.snapshot();
    for (const type of [AlarmType.NOSPACE, AlarmType.CORRUPT])
      await server.propose(requestKinds.alarm, alarmChange("ACTIVATE", 7n, type).bytes);
    server.second();
    await server.endFile();
    assert.equal(server.states.at(-1)!.rows.match(/^alarm /gm)?.length, 2);
    assert.doesNotMatch((await restore(server.target)).state.rows, /^alarm /m);
  });

  it("includes auth changes made before the next revision", async () => {
    const server = await BackedUpServer.start();
    await server.snapshot();
    const key = bytesOf("a");
    await server.propose(requestKinds.put, encode("PutRequest", { key, value: key }));
    const noSuchKey = encode("DeleteRangeRequest", { key: bytesOf("none") });
    await server.propose(requestKinds.deleteRange, noSuchKey);
    await server.propose(requestKinds.txn, encode("TxnRequest", { failure: [] }));
    await server.propose(
      requestKinds.leaseGrant,
      encodeLeaseGrantRequest({ id: 1n as LeaseId, ttlSeconds: 1000 }),
    );
    await enableAuth(server);
    await server.propose(requestKinds.deleteRange, noSuchKey);
    const { server: running } = server.test;
    const wanted = { ...stateOf(running.store), index: running.machine.appliedIndex };
    await server.propose(requestKinds.deleteRange, encode("DeleteRangeRequest", { key }));
    await server.propose(requestKinds.put, encode("PutRequest", { key, value: key }));
    server.second();
    await server.endFile();
    const { state, point, next } = await restore(server.target, { goal: { revision: 2 as Revision } });
    assert.deepEqual({ ...state, index: point.index }, wanted);
    assert.equal(next?.text, 'delete_range:<key:"a">');
  });

  it("bumps the revision above that of an earlier restore", async () => {
    const server = await BackedUpServer.start();
    await server.snapshot();
    const put = encode("PutRequest", { key: bytesOf("a"), value: bytesOf("1") });
    await server.propose(requestKinds.put, put);
    server.second();
    await server.endFile();
    const revisions: number[] = [];
    for (const clusterId of ["b", "c"]) {
      const { revision } = await restore(server.target, {
        goal: { revision: 2 as Revision },
        bumpRevision: 1000,
      });
      revisions.push(revision);
      // Simulate the restored cluster backing up to the same target.
      const point = {
        index: 9 as RaftIndex,
        revision: (revision + 300) as Revision,
        atMs: Date.UTC(2026, 11, 24),
      };
      const name = formatName({
        kind: "snapshot",
        timeline: `20261224T000000Z-0000000${clusterId}`,
        ...point,
      });
      await server.target.create(name, [], 0);
    }
    assert.deepEqual(revisions, [1002, 2002]);
  });

  /** A snapshot, followed by one entry with a valid checksum. */
  async function backupWithEntry(type: EntryType, data: Uint8Array) {
    const server = await BackedUpServer.start();
    await server.snapshot();
    const { timeline } = parseName([...server.target.files.keys()][0]!)!;
    const last = server.states.at(-1)!;
    const index = (last.index + 1) as RaftIndex;
    const writer = new EntriesWriter();
    writer.addEntry({ type, term: 9 as Term, index, data });
    writer.addRecoveryPoint({ index, revision: last.revision, atMs: last.atMs });
    const file = writer.finish();
    await server.target.create(
      formatName({ kind: "entries", timeline, ...file }),
      file.chunks,
      file.totalBytes,
    );
    return server.target;
  }

  it("names the file of an entry that has a valid checksum and cannot be decoded", async () => {
    const target = await backupWithEntry(EntryType.normal, Uint8Array.of(0x22, 5));
    await assert.rejects(restore(target), /entries-\S+: an entry cannot be decoded.*--to-revision 1 /);
  });

  it("names the file of an invalid configuration change, and restores the state before it", async () => {
    const target = await backupWithEntry(EntryType.confChangeV2, new Uint8Array(0));
    await assert.rejects(restore(target), /entries-\S+: a configuration change is invalid.*--to-revision 1 /);
    assert.equal((await restore(target, { goal: { revision: 1 as Revision } })).revision, 1);
  });

  it("is not affected if the first read of every file returns a wrong byte", async () => {
    const server = await BackedUpServer.start();
    await server.snapshot();
    await server.propose(requestKinds.put, encode("PutRequest", { key: bytesOf("a"), value: bytesOf("1") }));
    await server.endFile();
    const { target } = server;
    const expected = await restore(target);
    const [read, seen] = [target.read.bind(target), new Set<string>()];
    target.read = async function* (name) {
      for await (const chunk of read(name)) {
        const isFirst = !seen.has(name);
        seen.add(name);
        yield isFirst ? chunk.with(0, chunk[0]! ^ 1) : chunk;
      }
    };
    const { state, problem } = await restore(target);
    assert.deepEqual([state.keys, problem], [expected.state.keys, undefined]);
    seen.clear();
    // This backup has no metadata. A corrupt file would be reported before that.
    await assert.rejects(
      verifyBackup(target, await readCatalog(target), () => {}),
      /^Error: files are missing$/,
    );
  });

  it("fails instead of restoring another point if the only snapshot after a gap is corrupt", async () => {
    const server = await BackedUpServer.start();
    await server.snapshot();
    const put = encode("PutRequest", { key: bytesOf("a"), value: bytesOf("1") });
    await server.propose(requestKinds.put, put);
    await server.snapshot();
    const { files } = server.target;
    const last = [...files.keys()]
      .filter((name) => name.includes("snapshot-"))
      .sort()
      .at(-1)!;
    files.get(last)![5000]! ^= 1;
    await assert.rejects(restore(server.target), CorruptSnapshotError);
  });
});
