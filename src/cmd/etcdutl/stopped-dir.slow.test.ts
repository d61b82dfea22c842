import assert from "node:assert/strict";
import {
  appendFileSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { flipBit } from "../../../test/framework/corrupt-files.ts";
import { type Entry, EntryType, emptyConfState } from "../../codec/raftpb/entry.ts";
import { createWal } from "../../datadir/create-wal.ts";
import { createEtcdDir } from "../../datadir/testing/etcd-dir.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import { lockDir } from "../../runtime/files/dir-lock.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { openCorruptionJournal } from "../../storage/backend/sqlite/check/corruption-journal.ts";
import { HistoryBuilder } from "../../storage/backend/testing/history-builder.ts";
import { runUtl } from "./main.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-stopped-"));
after(() => rmSync(root, { recursive: true, force: true }));

async function utl(...argv: string[]): Promise<{ status: number; out: string; err: string }> {
  const texts = { out: "", err: "" };
  const status = await runUtl(argv, {
    out: (text) => {
      texts.out += text;
    },
    err: (text) => {
      texts.err += text;
    },
  });
  return { status, ...texts };
}

const term = 2 as Term;
const entryAt = (index: number): Entry => ({
  type: EntryType.normal,
  term,
  index: index as RaftIndex,
  data: new Uint8Array(20).fill(index),
});

interface Shape {
  /** The backend's applied index. The WAL holds entries 6 and 7. */
  readonly applied?: number;
  readonly appliedTerm?: number;
  readonly confState?: string;
}

function fillHistory(maker: HistoryBuilder): HistoryBuilder {
  maker.put("a", "1").put("b", "2").put("a", "3").delete("b");
  for (let i = 0; i < 50; i++) maker.put(`filler/${i}`, "x".repeat(3000));
  return maker;
}

let made = 0;
/** Creates the data directory of a stopped member. */
async function stopped({ applied = 5, appliedTerm = term, confState }: Shape = {}): Promise<string> {
  const dir = join(root, `data-${made++}`);
  const member = join(dir, "member");
  mkdirSync(member, { recursive: true });
  const backend = await openBackend({ kind: "sqlite", dir: join(member, "snap", "etclite", "store") });
  const maker = fillHistory(new HistoryBuilder());
  maker.meta("members", "2a", '{"id":42,"peerURLs":["http://m:2380"],"name":"m"}');
  maker.meta("meta", "confState", confState ?? '{"voters":[42],"auto_leave":false}');
  await backend.write({
    ...maker.memtable(),
    appliedIndex: applied as RaftIndex,
    appliedTerm: appliedTerm as Term,
  });
  await backend.close();
  await createWal(join(member, "wal"), {
    metadata: Uint8Array.of(8, 0x2a, 16, 7),
    snapshot: { index: 5 as RaftIndex, term, confState: { ...emptyConfState, voters: [42n as MemberId] } },
    entries: [entryAt(6), entryAt(7)],
    hardState: { term, vote: noMember, commit: 7 as RaftIndex },
  });
  return dir;
}

const logFile = (dir: string): string => {
  const log = join(dir, "member", "wal");
  return join(log, readdirSync(log).find((name) => name.endsWith(".log") || name.endsWith(".wal"))!);
};

describe("utl check", () => {
  it("summarizes an intact data directory", async () => {
    const dir = await stopped();
    const { status, out, err } = await utl("check", "--data-dir", dir);
    assert.deepEqual([status, err], [0, ""]);
    assert.match(out, /^log: .*: 1 segments, 2 entries, from 6 to 7 of term 2, committed up to 7$/m);
    assert.match(
      out,
      /^store: .*store\.db: 51 keys, 54 versions, revision 55, compacted up to \S+, applied up to entry 5$/m,
    );
    assert.match(out, /^note: 2 WAL entries have not been applied yet/m);
    assert.match(out, /^no problems found\n$/m);
    const json = JSON.parse((await utl("check", "--data-dir", dir, "-w", "json")).out);
    assert.deepEqual([json.problems, json.log.lastIndex, json.store.revision], [[], 7, 55]);
  });

  it("finds the backend after a leader's snapshot was installed", async () => {
    const dir = await stopped();
    const [store, second] = ["store", "store.2"].map((name) =>
      join(dir, "member", "snap", "etclite", name),
    ) as [string, string];
    renameSync(store, second);
    assert.match((await utl("check", "--data-dir", dir)).out, /^no problems found\n$/m);
    writeFileSync(`${second}.unfinished`, "");
    assert.match((await utl("check", "--data-dir", dir)).err, /snapshot is being installed/);
    rmSync(`${second}.unfinished`);
    mkdirSync(store);
    assert.match((await utl("check", "--data-dir", dir)).err, /snapshot is being installed/);
  });

  it("does not modify the WAL or the backend", async () => {
    const dir = await stopped();
    const store = join(dir, "member", "snap", "etclite", "store", "store.db");
    const before = [readFileSync(store), readFileSync(logFile(dir))];
    await utl("check", "--data-dir", dir);
    assert.deepEqual([readFileSync(store), readFileSync(logFile(dir))], before);
  });

  it("reports the file and offset of WAL corruption", async () => {
    const dir = await stopped();
    const path = logFile(dir);
    const at = readFileSync(path).indexOf(Buffer.alloc(20, 6));
    flipBit(path, at === -1 ? 600 : at, 2);
    const { status, out } = await utl("check", "--data-dir", dir);
    assert.equal(status, 1);
    assert.match(out, /^problem: wal: .* in \S+ at offset \d+$/m);
    assert.match(out, /^1 problem found\n$/m);
  });

  it("reports the row of backend corruption", async () => {
    const dir = await stopped();
    const path = join(dir, "member", "snap", "etclite", "store", "store.values");
    // Free blocks may contain stale copies of the same bytes.
    const copies = [...readFileSync(path, "latin1").matchAll(/x{500}/g)];
    assert.ok(copies.length > 0);
    for (const { index } of copies) flipBit(path, index + 250, 2);
    const { status, out } = await utl("check", "--data-dir", dir);
    assert.equal(status, 1);
    assert.match(
      out,
      /^problem: \S+store\.db: log row \d+: the value fails its checksum in \S+\.values, key "/m,
    );
    assert.match(out, /^\d+ problems found\n$/m);
  });

  it("detects a mismatch between the backend and the WAL", async () => {
    const problemsOf = async (shape: Shape) => {
      const { status, out } = await utl("check", "--data-dir", await stopped(shape));
      return [status, ...out.split("\n").filter((line) => line.startsWith("problem"))].join("\n");
    };
    assert.match(
      await problemsOf({ applied: 3 }),
      /^1\nproblem: .*starts at entry 6, but .* ends with entry 3/,
    );
    assert.match(
      await problemsOf({ applied: 9 }),
      /^1\nproblem: .*ends with entry 7, but .* applied up to entry 9/,
    );
    assert.match(await problemsOf({ applied: 6, appliedTerm: 1 }), /^1\nproblem: .*entry 6 has term 2/);
    assert.match(
      await problemsOf({ confState: "{" }),
      /^1\nproblem: .*the voter configuration cannot be read/,
    );
    assert.match(
      await problemsOf({ confState: '{"voters":[43]}' }),
      /^1\nproblem: .*2b is in the Raft configuration/,
    );
  });

  it("detects a backend that is behind the WAL's snapshot record", async () => {
    const dir = await stopped();
    await createWal(join(dir, "member", "wal"), {
      metadata: Uint8Array.of(8, 0x2a, 16, 7),
      snapshot: { index: 7 as RaftIndex, term, confState: { ...emptyConfState, voters: [42n as MemberId] } },
      entries: [],
      hardState: undefined,
    });
    const { status, out } = await utl("check", "--data-dir", dir);
    assert.equal(status, 1);
    assert.match(
      out,
      /^problem: \S+store\.db: ends with entry 5, but \S+wal records that it was synced up to entry 7$/m,
    );
  });

  it("rejects a directory that is in use or does not exist", async () => {
    const dir = await stopped();
    const lock = await lockDir(join(dir, "member"));
    const busy = await utl("check", "--data-dir", dir, "--timeout", "60ms");
    lock.release();
    assert.equal(busy.status, 1);
    assert.match(
      busy.err,
      /^Error: the directory .* is in use by another server, or its file system has no locks: stop that server first\n$/,
    );
    const none = await utl("check", "--data-dir", join(root, "none"));
    assert.deepEqual(
      [none.status, none.out],
      [1, `start: create: ${join(root, "none", "member")} has no data\n`],
    );
    assert.match(
      none.err,
      /^Error: stat .*store\.db: no such file or directory: check the path.* or a backup\n$/,
    );
    assert.match((await utl("check")).err, /^Error: check requires --data-dir or --config-file\n$/);
  });
});

describe("utl defrag", () => {
  it("shrinks the backend file and preserves its contents", async () => {
    const dir = await stopped();
    const store = join(dir, "member", "snap", "etclite", "store");
    const backend = await openBackend({ kind: "sqlite", dir: store });
    const maker = new HistoryBuilder();
    // Skip the history that the backend already contains.
    fillHistory(maker).memtable();
    for (let i = 0; i < 50; i++) maker.put(`filler/${i}`, "y");
    const last = { ...maker.memtable(), appliedIndex: 7 as RaftIndex, appliedTerm: term };
    const compactRevision = last.revision;
    await backend.write({ ...last, compactRevision });
    await backend.compact(compactRevision);
    await backend.close();
    const sizeOf = (name: string) => statSync(join(store, name)).size;
    const before = sizeOf("store.db") + sizeOf("store.values");
    const hash = await utl("hashkv", dir);
    const { status, out, err } = await utl("defrag", "--data-dir", dir);
    assert.deepEqual([status, out], [0, ""], err);
    assert.match(err, /\tdefragmenting\t.*\n.*\tfinished defragmenting directory\t/);
    assert.ok(sizeOf("store.db") + sizeOf("store.values") < before / 2, `from ${before}`);
    assert.deepEqual(await utl("hashkv", dir), hash);
    assert.equal((await utl("check", "--data-dir", dir)).status, 0);
  });

  for (const [command, label] of [
    ["defrag", "defragmenting"],
    ["repair", "repairing"],
  ]) {
    it(`shows on a terminal that ${command} waits for the lock`, async () => {
      const dir = await stopped();
      const lock = await lockDir(join(dir, "member"));
      const labels = [];
      const err = (text) => {
        const shown = /^\r([a-z ]+) [·━]/.exec(text)?.[1];
        if (shown === undefined || shown === labels.at(-1)) return;

        labels.push(shown);
        if (shown.startsWith("waiting")) lock.release();
      };
      await runUtl([command, "--data-dir", dir, "--timeout", "1m"], { isTerminal: true, out() {}, err });
      assert.deepEqual(labels, [label, "waiting for the server to stop", label]);
    });
  }

  it("reports why it cannot run", async () => {
    const dir = await stopped();
    const lock = await lockDir(join(dir, "member"));
    const busy = await utl("defrag", "--data-dir", dir, "--timeout", "60ms");
    lock.release();
    assert.equal(busy.status, 1);
    assert.match(
      busy.err,
      /^Error: Failed to defragment etcd data\[.*\] \(the directory .* in use by another server, or its file system has no locks: stop that server first\)$/m,
    );
    assert.match((await utl("defrag")).err, /^Error: required flag\(s\) "data-dir" not set\nUsage:/);
    const etcd = join(root, "etcd");
    mkdirSync(join(etcd, "member", "snap"), { recursive: true });
    writeFileSync(join(etcd, "member", "snap", "db"), "");
    assert.match((await utl("defrag", "--data-dir", etcd)).err, /is an etcd data directory: use etcdutl/);
  });
});

/** The UID of the service user. Any non-root UID works. */
const ownerId = 65534;

function chownAll(dir: string): void {
  for (const name of ["", ...readdirSync(dir, { recursive: true, encoding: "utf8" })]) {
    chownSync(join(dir, name), ownerId, ownerId);
  }
}

/** Lists the root-owned files in `dir`, which its owner could not access. */
const filesOfRoot = (dir: string): string[] =>
  readdirSync(dir, { recursive: true, encoding: "utf8" }).filter(
    (name) => statSync(join(dir, name)).uid === 0,
  );

describe("utl run as root on another user's directory", () => {
  // Only root can change file ownership.
  const isRoot = process.getuid?.() === 0;

  it("creates no root-owned files", { skip: !isRoot && "needs root" }, async () => {
    for (const argv of [["check", "--data-dir"], ["defrag", "--data-dir"], ["hashkv"]]) {
      const dir = await stopped();
      for (const end of ["-wal", "-shm"])
        rmSync(join(dir, "member", "snap", "etclite", "store", `store.db${end}`), { force: true });
      chownAll(dir);
      const { status, err } = await utl(...argv, dir);
      assert.equal(status, 0, err);
      assert.ok(readdirSync(join(dir, "member")).includes("lock"));
      assert.deepEqual(filesOfRoot(dir), [], argv[0]);
    }
  });

  it("gives the new database and WAL of a repair to that user", {
    skip: !isRoot && "needs root",
  }, async () => {
    const etcd = await createEtcdDir(join(root, "etcd-to-repair"));
    const dir = join(root, "to-repair");
    await utl("import", "--from-etcd", etcd, "--data-dir", dir);
    const oldSegment = logFile(dir);

    // A rejected entry makes the repair replace the WAL.
    const journal = await openCorruptionJournal(join(dir, "member", "snap", "etclite", "store"));
    await journal.append({ event: "rejected", index: 6, location: "row 1" });
    chownAll(dir);
    writeFileSync(join(dir, "member", "wal", "unrelated"), "");

    const { status, err } = await utl("repair", "--data-dir", dir);
    assert.equal(status, 0, err);
    assert.notEqual(logFile(dir), oldSegment);
    assert.deepEqual(filesOfRoot(dir), [join("member", "wal", "unrelated")]);
  });

  it("creates data directories owned by the owner of the enclosing directory", {
    skip: !isRoot && "needs root",
  }, async () => {
    const existing = (name: string): string => {
      const dir = join(root, name);
      mkdirSync(dir);
      chownSync(dir, ownerId, ownerId);
      return dir;
    };
    const [imported, exported, restored] = [existing("imported"), existing("exported"), existing("restored")];
    const etcd = await createEtcdDir(join(root, "from-etcd"));
    const snapshot = join(etcd, "member", "snap", "db");
    const wal = join(root, "restored-wal");
    const mustRun = async (...argv: string[]): Promise<void> => {
      const { status, err } = await utl(...argv);
      assert.equal(status, 0, err);
    };
    await mustRun("import", "--from-etcd", etcd, "--data-dir", imported);
    appendFileSync(logFile(imported), "torn");
    await mustRun("export", "--to-etcd", exported, "--data-dir", imported);
    const log = readdirSync(join(imported, "member", "wal"));
    assert.ok(
      log.some((name) => name.endsWith(".broken")),
      `${log}`,
    );
    await mustRun(
      "snapshot",
      "restore",
      snapshot,
      "--skip-hash-check",
      "--data-dir",
      restored,
      "--wal-dir",
      wal,
    );
    for (const dir of [imported, exported, restored, wal]) {
      assert.ok(readdirSync(dir).length > 0);
      assert.deepEqual(filesOfRoot(dir), [], dir);
      assert.equal(statSync(dir).uid, ownerId);
    }
  });
});
