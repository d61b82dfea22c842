import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, it } from "node:test";
import { leaseLeases, leaseTimeToLive } from "../../../src/client/methods/lease.ts";
import { importKine } from "../../../src/cmd/etcdutl/kine/import-kine.ts";
import { type KineSource, rowsWithValues } from "../../../src/cmd/etcdutl/kine/kine-table.ts";
import { sqliteSource } from "../../../src/cmd/etcdutl/kine/read-sqlite.ts";
import { runUtl } from "../../../src/cmd/etcdutl/main.ts";
import { Etcd, type EtcdClient, type KeyValue } from "../../../src/embed/index.ts";
import type { SqliteDatabase, SqliteParameter } from "../../../src/runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../src/runtime/sqlite/sqlite-driver.ts";
import { freePort } from "../../framework/ports.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-kine-"));
after(() => rmSync(root, { recursive: true, force: true }));
const driver = await sqliteDriver();
/** Generous, to allow for a loaded host. */
const timeout = 120_000;
const silent = { out() {}, err() {} };

type Row = readonly [
  id: number,
  name: string | null,
  created: number,
  deleted: number,
  createRevision: number,
  prevRevision: number,
  lease: number,
  value: string | Uint8Array | null,
];

const compactedAt = (revision: number): Row => [1, "compact_rev_key", 1, 0, 0, revision, 0, null];
const create = (id: number, name: string, value: Row[7] = "v"): Row => [id, name, 1, 0, 0, 0, 0, value];
const gap = (id: number): Row => [id, `gap-${id}`, 0, 1, 0, 0, 0, null];

let dirs = 0;
function newPath(name: string): string {
  const dir = join(root, String(dirs++));
  mkdirSync(dir);
  return join(dir, name);
}

function insert(db: SqliteDatabase, rows: readonly Row[]): void {
  const statement = db.prepare("INSERT INTO kine VALUES (?, ?, ?, ?, ?, ?, ?, ?, x'ff')");
  db.exec("BEGIN");
  for (const row of rows) {
    const value = typeof row[7] === "string" ? new TextEncoder().encode(row[7]) : row[7];
    statement.run(...(row.slice(0, 7) as SqliteParameter[]), value);
  }
  db.exec("COMMIT");
}

/** Creates a database with kine's columns. kine 0.13 declares `name` as INTEGER. */
function runningKine(rows: readonly Row[], nameType = "TEXT"): { path: string; db: SqliteDatabase } {
  const path = newPath("state.db");
  const db = driver.open(path, { readOnly: false });
  db.exec(`PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL;
    CREATE TABLE kine (id INTEGER PRIMARY KEY AUTOINCREMENT, name ${nameType}, created INTEGER, deleted INTEGER,
      create_revision INTEGER, prev_revision INTEGER, lease INTEGER, value BLOB, old_value BLOB);
    CREATE INDEX by_name ON kine (name, id)`);
  insert(db, rows);
  return { path, db };
}

function stoppedKine(rows: readonly Row[], nameType?: string): string {
  const { path, db } = runningKine(rows, nameType);
  db.close();
  return path;
}

async function utl(...argv: string[]): Promise<{ status: number; err: string }> {
  let err = "";
  const status = await runUtl(argv, { out() {}, err: (text) => (err += text) });
  return { status, err };
}

/** Imports `from`, restores the snapshot with its hash check, and starts a server on it. */
async function serve(from: string): Promise<Etcd> {
  const [to, dataDir] = [newPath("kine.db"), newPath("data")];
  for (const argv of [
    ["import-kine", "--from", from, "--to", to],
    ["snapshot", "restore", to, "--data-dir", dataDir],
  ]) {
    const { status, err } = await utl(...argv);
    assert.equal(status, 0, err);
  }
  return await Etcd.start({ dataDir });
}

const describeKey = ({ key, value, createRevision, modRevision, version, lease }: KeyValue) =>
  `${key}=${value} create ${createRevision} mod ${modRevision} version ${version} lease ${Number(`0x${lease ?? 0}`)}`;

async function keysAt({ kv }: EtcdClient, revision = 0): Promise<string[]> {
  return (await kv.list("", { prefix: true, revision })).map(describeKey);
}

/** Returns the events from `start` up to a new write, which must get revision `next`. */
async function eventsFrom(client: EtcdClient, start: number, next: number): Promise<string[]> {
  assert.equal(await client.kv.put("end", ""), next);
  const events: string[] = [];
  const options = { prefix: true, startRevision: start, previous: true };
  for await (const { type, kv, previous } of await client.watch("", options)) {
    if (kv.key === "end") break;
    events.push(`${kv.modRevision} ${type} ${kv.key}=${kv.value} after ${previous?.value}`);
  }
  return events;
}

/** Expects a failure that leaves the output directory empty, and returns the error message. */
async function failure(from: string): Promise<string> {
  const to = newPath("kine.db");
  const { status, err } = await utl("import-kine", "--from", from, "--to", to);
  assert.equal(status, 1, err);
  assert.deepEqual(readdirSync(dirname(to)), []);
  return err.slice(err.indexOf("Error: ") + "Error: ".length).trimEnd();
}

describe("etclite utl import-kine", () => {
  const tombstones: readonly (readonly [memtable: string, nameType: string, tombstone: Row])[] = [
    ["0.17", "TEXT", [6, "a", 0, 1, 3, 5, 0, null]],
    ["0.13", "INTEGER", [6, "a", 0, 1, 3, 5, 3600, "a3"]],
  ];
  for (const [memtable, nameType, tombstone] of tombstones) {
    it(`preserves the history and leases of kine ${memtable}`, { timeout }, async () => {
      const rows: Row[] = [
        compactedAt(0),
        create(2, "42", null),
        create(3, "a", "a1"),
        [4, "a", 0, 0, 3, 3, 0, "a2"],
        [5, "a", 0, 0, 3, 4, 3600, "a3"],
        tombstone,
        [7, "a", 1, 0, 0, 6, 0, "a4"],
        gap(8),
        [9, "gap-9", 1, 0, 0, 0, 900, "real"],
        [10, "gap-9", 0, 1, 9, 9, 0, null],
        [12, "é", 1, 0, 0, 0, 600, "event"],
        [13, "a", 0, 0, 7, 7, 600, "a5"],
      ];
      await using etcd = await serve(stoppedKine(rows, nameType));
      const { client } = etcd;
      const empty = "42= create 2 mod 2 version 1 lease 0";
      assert.deepEqual(await keysAt(client, 5), [empty, "a=a3 create 3 mod 5 version 3 lease 3600"]);
      assert.deepEqual(await keysAt(client, 8), [empty, "a=a4 create 7 mod 7 version 1 lease 0"]);
      assert.deepEqual(await keysAt(client), [
        empty,
        "a=a5 create 7 mod 13 version 2 lease 600",
        "é=event create 12 mod 12 version 1 lease 600",
      ]);
      assert.deepEqual(await eventsFrom(client, 4, 14), [
        "4 put a=a2 after a1",
        "5 put a=a3 after a2",
        "6 delete a= after a3",
        "7 put a=a4 after undefined",
        "9 put gap-9=real after undefined",
        "10 delete gap-9= after real",
        "12 put é=event after undefined",
        "13 put a=a5 after a4",
      ]);
      assert.deepEqual((await client.raw.unary(leaseLeases, {})).leases, [{ ID: 600n }]);
      assert.equal((await client.raw.unary(leaseTimeToLive, { ID: 600n })).grantedTTL, 600n);
      await client.lease.revoke(600n);
      assert.deepEqual(await keysAt(client), [empty, "end= create 14 mod 14 version 1 lease 0"]);
    });
  }

  it("preserves the compact revision and the API server's compaction key", { timeout }, async () => {
    await using etcd = await serve(
      stoppedKine([
        compactedAt(15),
        [2, "compact_rev_key", 1, 0, 0, 20, 0, null],
        [11, "a", 0, 0, 3, 10, 0, "a1"],
        [12, "compact_rev_key_apiserver", 0, 0, 4, 9, 0, "6"],
        [20, "gone", 0, 1, 5, 5, 0, null],
        [21, "a", 0, 0, 3, 11, 0, "a2"],
        [22, "compact_rev_key_apiserver", 0, 0, 4, 12, 0, "7|20"],
      ]),
    );
    const { client } = etcd;
    await assert.rejects(keysAt(client, 19), /required revision has been compacted/);
    assert.deepEqual(await keysAt(client, 20), [
      "a=a1 create 3 mod 11 version 2 lease 0",
      "compact_rev_key=0 create 4 mod 12 version 6 lease 0",
    ]);
    assert.equal(await client.kv.put("compact_rev_key", "22"), 23);
    assert.deepEqual(await keysAt(client), [
      "a=a2 create 3 mod 21 version 3 lease 0",
      "compact_rev_key=22 create 4 mod 23 version 8 lease 0",
    ]);
    assert.equal((await client.kv.get("compact_rev_key", { revision: 22 }))?.value, "20");
  });

  it("continues after kine's revision if no key has that revision", { timeout }, async () => {
    const rows = [create(1, "/registry/health"), create(2, "compact_rev_key", null), create(3, "a"), gap(4)];
    await using afterGap = await serve(stoppedKine(rows));
    assert.deepEqual(await keysAt(afterGap.client), ["a=v create 3 mod 3 version 1 lease 0"]);
    assert.deepEqual(await eventsFrom(afterGap.client, 2, 5), ["3 put a=v after undefined"]);
    await using afterCompaction = await serve(stoppedKine([compactedAt(9), create(2, "a")]));
    assert.equal(await afterCompaction.client.kv.put("a", ""), 10);
  });

  it("reads the -wal file of a killed kine, and modifies neither file", { timeout }, async () => {
    const { path, db } = runningKine([compactedAt(0), create(2, "checkpointed")]);
    db.exec("PRAGMA wal_checkpoint(TRUNCATE)");
    insert(db, [create(3, "logged")]);
    const copy = newPath("state.db");
    const suffixes = ["", "-wal"];
    for (const suffix of suffixes) copyFileSync(path + suffix, copy + suffix);
    db.close();
    assert.ok(!readFileSync(copy).includes("logged"));
    const hashOf = (suffix: string) =>
      createHash("sha256")
        .update(readFileSync(copy + suffix))
        .digest("hex");
    const before = suffixes.map(hashOf);
    await using etcd = await serve(`sqlite://${copy}?_journal=WAL`);
    assert.equal((await etcd.client.kv.get("logged"))?.modRevision, 3);
    assert.deepEqual(suffixes.map(hashOf), before);
  });

  it("copies many rows and large values in limited batches", { timeout }, async () => {
    const megabyte = 1024 * 1024;
    const rowValue = (id: number) => new Uint8Array(id >= 995 && id < 1007 ? megabyte : id % 300).fill(id);
    const updates = Array.from(
      { length: 1100 },
      (_, i): Row => [i + 3, "a", 0, 0, 2, i + 2, 0, rowValue(i + 3)],
    );
    const from = stoppedKine([compactedAt(0), create(2, "a"), ...updates]);
    await sqliteSource(from)(async (database) => {
      for await (const rows of rowsWithValues(database)) {
        assert.ok(rows.length <= 1000);
        assert.ok(rows.reduce((sum, { value }) => sum + value.length, 0) <= 5 * megabyte);
      }
    });
    await using etcd = await serve(from);
    for (const id of [3, 998, 999, 1000, 1001, 1005, 1102]) {
      const found = await etcd.client.kv.get("a", { revision: id });
      assert.equal(found?.version, id - 1);
      assert.equal(Buffer.compare(found.valueBytes, rowValue(id)), 0, `revision ${id}`);
    }
  });

  it("reports progress, and creates one private file", async () => {
    const to = newPath("kine.db");
    const { err } = await utl(
      "import-kine",
      "--from",
      stoppedKine([compactedAt(0), create(5, "a")]),
      "--to",
      to,
    );
    assert.match(err, /scanning rows.*"done": 2, "total": 2.*\n.*copying rows.*\n.*imported.*"revision": 5/);
    assert.deepEqual(readdirSync(dirname(to)), ["kine.db"]);
    if (process.platform !== "win32") assert.equal(statSync(to).mode & 0o777, 0o600);
  });

  it("does not overwrite a file, even one that appears during the import", async () => {
    const [from, to] = [stoppedKine([compactedAt(0)]), newPath("kine.db")];
    const creatingSource: KineSource = (use) => {
      if (readdirSync(dirname(to)).length > 0) writeFileSync(to, "precious");
      return sqliteSource(from)(use);
    };
    await assert.rejects(importKine(creatingSource, to, silent), /kine\.db already exists/);
    const { status, err } = await utl("import-kine", "--from", from, "--to", to);
    assert.equal(status, 1);
    assert.match(err, /kine\.db already exists/);
    assert.deepEqual([readdirSync(dirname(to)), readFileSync(to, "utf8")], [["kine.db"], "precious"]);
  });

  it("rejects a link to standard output", {
    skip: process.platform === "win32" && "needs /dev",
  }, async () => {
    const [from, to] = [stoppedKine([compactedAt(0)]), newPath("out")];
    symlinkSync("/dev/stdout", to);
    const { status, err } = await utl("import-kine", "--from", from, "--to", to);
    assert.equal(status, 1);
    assert.match(err, /cannot write a snapshot to .*: name a regular file/);
  });

  it("fails if kine writes during the import", async () => {
    const { path, db } = runningKine([compactedAt(0), create(2, "a")]);
    const to = newPath("kine.db");
    const writingSource: KineSource = (use) =>
      sqliteSource(path)((database) => {
        if (readdirSync(dirname(to)).length === 0) insert(db, [create(3, "b")]);
        return use(database);
      });
    await assert.rejects(importKine(writingSource, to, silent), /advanced from revision 2 to 3 .* stop kine/);
    db.close();
    assert.deepEqual(readdirSync(dirname(to)), []);
  });

  it("explains an unreachable server or an invalid URL without the password", async () => {
    const server = `127.0.0.1:${await freePort()}`;
    const unreachable = await failure(`postgres://kine:secret@${server}?sslmode=disable`);
    assert.ok(
      unreachable.startsWith(`postgres://${server}/kubernetes: cannot connect to ${server}: `),
      unreachable,
    );
    const invalid = await failure(`postgres://kine@${server}/k3s?password=secret`);
    assert.equal(invalid, "--from: the password belongs before the host, or in --password-file");
    assert.doesNotMatch(
      unreachable + (await failure(`postgres://kine:secret/secret@${server}/k3s`)),
      /secret/,
    );
  });

  it("explains invalid input", async () => {
    const path = newPath("other");
    assert.equal(await failure(path), `open ${path}: no such file or directory`);
    assert.deepEqual(readdirSync(dirname(path)), []);
    assert.equal(await failure(root), `open ${root}: is a directory`);
    writeFileSync(path, "text ".repeat(200));
    assert.equal(await failure(path), `${path} is not an SQLite database`);
    writeFileSync(path, "");
    assert.match(await failure(path), /other has no table named kine/);
    assert.match(await failure(stoppedKine([])), /the kine table is empty$/);
    assert.match(
      await failure(stoppedKine([[2, null, 1, 0, 0, 0, 0, "v"]])),
      /row 2 of the kine table has no name$/,
    );
    assert.match(
      await failure(stoppedKine([[2, "a", 0, 0, 7, 1, 0, "v"]])),
      /row 2 of the kine table has create_revision 7, expected an integer from 0 to 2$/,
    );
    assert.match(await failure(stoppedKine([create(1, "a")])), /etcd has no keys at revision 1/);
    const mysql = await failure("mysql://kine:secret@tcp(db:3306)/kubernetes");
    assert.equal(mysql, "--from: unsupported scheme mysql://; expected an SQLite file or a postgres:// URL");
    assert.equal((await utl("import-kine", "--from", path)).status, 128);
  });
});
