import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { startTestServer } from "../../../test/framework/test-server.ts";
import { encodeLeaseRow, leaseRowKey } from "../../codec/lease-row.ts";
import { resolveDataPaths } from "../../datadir/layout.ts";
import type { LeaseId, RaftIndex } from "../../lib/ids.ts";
import { finish } from "../../lib/steps.ts";
import { formatId } from "../../state/membership/member.ts";
import { MvccStore } from "../../state/mvcc/store.ts";
import { snapshotOf } from "../../state/snapshot/testing/snapshot-file.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { HistoryBuilder } from "../../storage/backend/testing/history-builder.ts";
import { openWal } from "../../storage/wal/open.ts";
import { verifyWal } from "../../storage/wal/verify.ts";
import { runUtl } from "./main.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-utl-"));
after(() => rmSync(dir, { recursive: true, force: true }));

async function utl(...argv: string[]): Promise<{ status: number; out: string; err: string }> {
  let out = "";
  let err = "";
  const output = {
    out: (text: string) => {
      out += text;
    },
    err: (text: string) => {
      err += text;
    },
  };
  const status = await runUtl(argv, output);
  return { status, out, err };
}

const lastLine = (text: string) => text.trimEnd().split("\n").at(-1);

/** Returns another cluster's backend with two keys, one of them leased, and a deleted key. */
async function sourceStore(): Promise<MemoryBackend> {
  const backend = new MemoryBackend();
  const maker = new HistoryBuilder()
    .put("a", "1")
    .put("b", "2", 7n)
    .put("gone", "3")
    .put("a", "4")
    .delete("gone");
  const lease = encodeLeaseRow({ id: 7n as LeaseId, ttlSeconds: 600, remainingTtlSeconds: 0 });
  maker.meta("lease", leaseRowKey(7n as LeaseId), Buffer.from(lease).toString("latin1"));
  maker.meta("members", "aaaa", '{"id":43690,"peerURLs":["http://old:2380"],"name":"old"}');
  maker.meta("members_removed", "bbbb", "removed");
  maker.meta("meta", "confState", '{"voters":[43690],"auto_leave":false}');
  maker.meta("cluster", "clusterVersion", "3.7.0");
  await backend.write(maker.memtable());
  return backend;
}

function withHash(bytes: Uint8Array): Uint8Array {
  return Buffer.concat([bytes, createHash("sha256").update(bytes).digest()]);
}

let files = 0;
function saved(bytes: Uint8Array): string {
  const path = join(dir, `snapshot-${files++}.db`);
  writeFileSync(path, bytes);
  return path;
}

const newDir = () => join(dir, `data-${files++}`);
const validSnapshot = async () => saved(withHash(snapshotOf(await sourceStore())));

describe("etcdutl snapshot status", () => {
  it("reports the same values and formats as etcdutl", async () => {
    const path = await validSnapshot();
    const json = JSON.parse((await utl("snapshot", "status", path, "-w", "json")).out);
    const { hash, ...rest } = json;
    assert.deepEqual(rest, { revision: 6, totalKey: 2, totalSize: 57_344, version: "3.7.0" });
    assert.equal((await utl("snapshot", "status", path)).out, `${hash.toString(16)}, 6, 2, 57 kB, 3.7.0\n`);
    const fields = (await utl("snapshot", "status", path, "-w", "fields")).out;
    assert.equal(fields, `"Hash" : ${hash}\n"Revision" : 6\n"Keys" : 2\n"Size" : 57344\n"Version" : 3.7.0\n`);
    assert.match((await utl("snapshot", "status", path, "-w", "table")).out, /│ +57 kB │ +3\.7\.0 │/);
    const protobuf = await utl("snapshot", "status", path, "-w", "protobuf");
    assert.deepEqual(protobuf, {
      status: 4,
      out: "",
      err: "Error: protobuf not supported as output format\n",
    });
  });

  it("reports an invalid row, but first the problems of the integrity check", async () => {
    const bytes = readFileSync(await validSnapshot());
    const at = bytes.indexOf("\x0a\x04gone");
    bytes[at + 1] = 0x7f;
    const invalid = await utl("snapshot", "status", saved(bytes));
    assert.equal(invalid.status, 1);
    assert.match(invalid.err, /page \d+: cannot decode row \d+_0 of bucket key/);

    bytes[5 * 4096] = 99;
    assert.match((await utl("snapshot", "status", saved(bytes))).err, /integrity check failed/);
  });

  it("reports invalid files", async () => {
    const bytes = readFileSync(await validSnapshot());
    const cut = await utl("snapshot", "status", saved(bytes.subarray(0, 30_000)));
    assert.equal(cut.status, 1);
    assert.match(cut.err, /^Error: bbolt: .*snapshot-\d+\.db: invalid database: the file is truncated/);
    bytes[5 * 4096] = 99;
    const corrupt = await utl("snapshot", "status", saved(bytes));
    assert.equal(corrupt.status, 1);
    assert.match(
      corrupt.err,
      /integrity check failed\. 1 errors found\.\nbbolt: .*: page 5: header has page ID 99\n$/,
    );
    const missing = await utl("snapshot", "status", "/nowhere");
    assert.deepEqual(missing, {
      status: 1,
      out: "",
      err: "Error: stat /nowhere: no such file or directory\n",
    });
    assert.equal((await utl("snapshot", "status")).status, 128);
  });
});

describe("etcdutl snapshot restore", () => {
  const cluster = ["--name", "b", "--initial-advertise-peer-urls", "http://b:2380"];
  const members = ["--initial-cluster", "a=http://a:2380,b=http://b:2380,c=http://c:2380"];

  it("creates a data directory that a server can start from", async () => {
    const dir = newDir();
    const peers = ["--initial-cluster", "b=http://b:2380"];
    const { status, err } = await utl(
      "snapshot",
      "restore",
      await validSnapshot(),
      "--data-dir",
      dir,
      ...cluster,
      ...peers,
    );
    assert.equal(status, 0, err);
    assert.match(
      lastLine(err)!,
      /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ?\S*\tinfo\t\S+\trestored snapshot\t\{"path": /,
    );
    assert.match(
      err,
      /\tadded member\t\{"cluster-id": "[0-9a-f]+", .*"added-peer-peer-urls": \["http:\/\/b:2380"\]/,
    );
    assert.deepEqual(readdirSync(dir), ["member"]);

    const backend = await openBackend({
      kind: "sqlite",
      dir: join(dir, "member", "snap", "etclite", "store"),
      sync: false,
    });
    const test = await startTestServer({
      backend,
      hasWal: true,
      openWal: (metadata, from) => openWal({ dir: join(dir, "member", "wal"), metadata, sync: false }, from),
    });
    const { server } = test;
    assert.equal(server.store.revision, 6);
    assert.equal(test.get("a"), "4");
    assert.equal(test.get("b"), "2");
    assert.equal(test.get("gone"), undefined);
    assert.equal(finish(server.lessor.list()).length, 1);
    const [member, ...others] = server.cluster.members();
    assert.deepEqual(others, []);
    assert.equal(member!.name, "a", "the server publishes its own name");
    assert.deepEqual(member!.peerUrls, ["http://b:2380"]);
    assert.equal(server.isLeader, true);
    await test.put("new", "5");
    assert.equal(server.store.revision, 7);
    assert.deepEqual(test.fatal, []);
    const stopping = server.stop();
    await test.pass(200);
    await stopping;
  });

  it("derives IDs as etcd does and drops the old membership", async () => {
    const dir = newDir();
    const path = await validSnapshot();
    const { status, err } = await utl(
      ...["snapshot", "restore", path, "--data-dir", dir, ...cluster, ...members],
      ...["--initial-cluster-token", "etcd-cluster-1"],
    );
    assert.equal(status, 0, err);
    const backend = await openBackend({
      kind: "sqlite",
      dir: join(dir, "member", "snap", "etclite", "store"),
      sync: false,
    });
    const rows = backend.meta("members", undefined, 10);
    // The result of the same command with etcdutl 3.7.4.
    const expected = [
      '{"id":4432574188439790607,"peerURLs":["http://b:2380"],"name":"b"}',
      '{"id":5475618405737827493,"peerURLs":["http://c:2380"],"name":"c"}',
      '{"id":11029516273460224106,"peerURLs":["http://a:2380"],"name":"a"}',
    ];
    assert.deepEqual(rows.map(({ value }) => Buffer.from(value).toString()).sort(), expected.sort());
    assert.deepEqual(
      rows.map(({ key }) => key).sort(),
      [4432574188439790607n, 5475618405737827493n, 11029516273460224106n].map(formatId).sort(),
    );
    assert.deepEqual(backend.meta("members_removed", undefined, 10), []);
    const [confState] = backend.meta("meta", undefined, 10);
    assert.match(
      Buffer.from(confState!.value).toString(),
      /"voters":\[4432574188439790607,5475618405737827493,1/,
    );
    assert.equal(backend.position.appliedIndex, 3);
    assert.equal(backend.position.appliedTerm, 1);
    assert.equal(backend.meta("cluster", undefined, 10).length, 1);
    await backend.close();
    const log = { dir: join(dir, "member", "wal"), metadata: new Uint8Array(0), sync: false };
    const { wal, contents } = await openWal(log, 3 as RaftIndex);
    assert.equal(contents.lastIndex, 3);
    assert.equal(contents.hardState?.commit, 3);
    assert.equal(contents.snapshot?.confState.voters.length, 3);
    await wal.close();
  });

  it("warns if the old cluster would accept the restored member", async () => {
    const path = await validSnapshot();
    const warnings = async (...argv: string[]) => {
      const { status, out, err } = await utl("snapshot", "restore", path, "--data-dir", newDir(), ...argv);
      assert.deepEqual([status, out], [0, ""]);
      return err.split("\n").filter((line) => line.includes("\twarn\t"));
    };
    assert.match((await warnings(...cluster, ...members)).join(), /--initial-cluster-token/);
    assert.deepEqual(await warnings(...cluster, ...members, "--initial-cluster-token", "new"), []);
    assert.deepEqual(await warnings(), []);
  });

  it("writes the WAL to --wal-dir", async () => {
    const dir = newDir();
    const walDir = newDir();
    const { status, err } = await utl(
      "snapshot",
      "restore",
      await validSnapshot(),
      "--data-dir",
      dir,
      "--wal-dir",
      walDir,
    );
    assert.equal(status, 0, err);
    assert.deepEqual(readdirSync(join(dir, "member")).sort(), ["snap", "wal"]);
    assert.deepEqual(readdirSync(join(dir, "member", "snap", "etclite")).sort(), [
      "history.json",
      "id",
      "store",
    ]);
    assert.equal(readdirSync(walDir).filter((name) => name.endsWith(".wal")).length, 1);
  });

  it("accepts a --wal-dir inside the member directory", async () => {
    const path = await validSnapshot();
    for (const name of ["wal", "raft/log", "."]) {
      const dir = newDir();
      const walDir = join(dir, "member", name);
      const { status, err } = await utl("snapshot", "restore", path, "--data-dir", dir, "--wal-dir", walDir);
      assert.equal(status, 0, err);
      assert.equal(readdirSync(walDir).filter((file) => file.endsWith(".wal")).length, 1);

      const checked = await utl("check", "--data-dir", dir, "--wal-dir", walDir);
      assert.match(checked.out, /^start: serve/m);
    }
  });

  it("explains that a copy of etclite's member/snap/db has no data", async () => {
    const dir = newDir();
    await utl("snapshot", "restore", await validSnapshot(), "--data-dir", dir);
    const copy = join(dir, "member", "snap", "db");
    for (const args of [
      ["snapshot", "restore", copy, "--data-dir", newDir()],
      ["snapshot", "restore", copy, "--data-dir", newDir(), "--skip-hash-check"],
      ["snapshot", "status", copy],
      ["hashkv", copy],
    ]) {
      const { status, err } = await utl(...args);
      assert.notEqual(status, 0);
      assert.match(err, /a copy of it is not a backup.*etcdctl snapshot save/);
    }
  });

  it("raises the current term with --bump-revision, and writes etcdutl's log position", async () => {
    const dir = newDir();
    const bump = ["--bump-revision=1000", "--mark-compacted"];
    const { status, err } = await utl(
      "snapshot",
      "restore",
      await validSnapshot(),
      "--data-dir",
      dir,
      ...bump,
    );
    assert.equal(status, 0, err);

    const { log } = await resolveDataPaths(dir, undefined);
    const { lastIndex, lastTerm, hardState } = (await verifyWal(log)).state;
    assert.deepEqual([lastIndex, lastTerm, hardState?.term], [1, 1, 1006]);
    assert.match((await utl("check", "--data-dir", dir)).out, /no problems found/);
  });

  it("names the limit of --bump-revision", async () => {
    const { err } = await utl("snapshot", "restore", "x", "--mark-compacted", `--bump-revision=${2 ** 52}`);
    assert.equal(err, `Error: --bump-revision is too large: the limit is ${2 ** 52 - 1}\n`);
  });

  it("applies --bump-revision", async () => {
    const dir = newDir();
    const bump = ["--bump-revision", "1000", "--mark-compacted"];
    const { status, err } = await utl(
      "snapshot",
      "restore",
      await validSnapshot(),
      "--data-dir",
      dir,
      ...bump,
    );
    assert.equal(status, 0, err);
    const backend = await openBackend({
      kind: "sqlite",
      dir: join(dir, "member", "snap", "etclite", "store"),
      sync: false,
    });
    const store = new MvccStore({ backend, leases: { has: () => true } });
    assert.equal(store.revision, 1006);
    assert.equal(store.get(Buffer.from("a"))?.modRevision, 5);
    assert.throws(() => finish(store.hashByRevision(1005)), /compacted/);
    await backend.close();
    const one = await utl("snapshot", "restore", "x", "--mark-compacted");
    const other = await utl("snapshot", "restore", "x", "--bump-revision", "3");
    for (const { status: exitStatus, err: reason } of [one, other]) {
      assert.equal(exitStatus, 128);
      assert.equal(reason, "Error: --mark-compacted required if --revision-bump > 0\n");
    }
  });

  it("rejects the same input as etcdutl", async () => {
    const path = await validSnapshot();
    const bytes = readFileSync(path);
    const bare = saved(bytes.subarray(0, bytes.length - 32));
    bytes[9 * 4096]! ^= 1;
    const corrupt = saved(bytes);
    const full = newDir();
    mkdirSync(join(full, "member"), { recursive: true });
    writeFileSync(join(full, "0000000000000000-0000000000000000.wal"), "");
    const fresh = newDir();
    const to = ["--data-dir", fresh];
    const cases: [string[], string][] = [
      [[path, "--data-dir", full], `data-dir "${full}" not empty or could not be read`],
      [[path, ...to, "--wal-dir", full], `wal-dir "${full}" exists`],
      [[bare, ...to], "snapshot missing hash but --skip-hash-check=false"],
      [[corrupt, ...to], "expected sha256 ["],
      [["/nowhere", ...to], "open /nowhere: no such file or directory"],
      [[path, ...to, "--name", "x"], `couldn't find local name "x" in the initial cluster configuration`],
      [[path, ...to, "--initial-cluster", "a=b"], "URL scheme must be http, https, unix, or unixs: b"],
      [
        [path, ...to, "--initial-advertise-peer-urls", "http://localhost:99"],
        "--initial-cluster has default=http://localhost:2380 but missing from --initial-advertise-peer-urls=http://localhost:99",
      ],
    ];
    for (const [argv, message] of cases) {
      const { status, err } = await utl("snapshot", "restore", ...argv);
      assert.equal(status, 1, argv.join(" "));
      assert.ok(lastLine(err)!.startsWith(`Error: ${message}`), err);
    }
    const skipped = await utl("snapshot", "restore", bare, ...to, "--skip-hash-check");
    assert.equal(skipped.status, 0, skipped.err);
  });

  it("leaves only the marker of an incomplete directory when it fails", async () => {
    const bytes = snapshotOf(await sourceStore());
    // The last page of bucket key.
    const at = Buffer.from(bytes).indexOf("\x0a\x04gone");
    bytes[at + 1] = 0x7f;
    const dir = newDir();
    const walDir = newDir();
    const argv = ["snapshot", "restore", saved(bytes), "--data-dir", dir, "--wal-dir", walDir];
    const { status, err } = await utl(...argv, "--skip-hash-check");
    assert.equal(status, 1);
    assert.match(lastLine(err)!, /^Error: bbolt: .*: page \d+: cannot decode row \d+_0 of bucket key/);
    assert.deepEqual(readdirSync(dir), ["member.restoring"]);
    assert.deepEqual(readdirSync(join(dir, "member.restoring")), ["lock"]);
    assert.throws(() => readdirSync(walDir), /ENOENT/);
  });
});
