/** Tests `history` with the `--audit-log` file, which shows who changed or deleted a key. */
import assert from "node:assert/strict";
import {
  appendFileSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { gzipSync } from "node:zlib";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";
import { AuditLog } from "../../../src/server/audit/audit-log.ts";
import { auditLinesAt } from "../../../src/server/audit/search/by-revision.ts";
import { SecuredServer } from "../auth/secured-server.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-history-"));
const path = join(dir, "audit.log");
const older = join(dir, "audit-2026-01-31T12-00-00.000.log");

/** Password hashing is slow on a loaded host. */
const slow = { timeout: 120_000 };

describe("key history", () => {
  /** The file that receives records. Initially this is the rotated file. */
  let file = older;
  const audit = new AuditLog({
    write: (line) => appendFileSync(file, line),
    wallMs: () => systemClock.wallMs(),
    linesAt: (revisions) => auditLinesAt(path, revisions),
  });
  let server: SecuredServer;

  // Setup is a test rather than a hook, because some runtimes do not allow long-running hooks.
  it("starts", slow, async () => {
    writeFileSync(path, "");
    server = await SecuredServer.start({}, audit);
    await server.addUser("alice");
    await server.addRole("editor");
    await server.grant("editor", 2, "a", "b");
    await server.grantRole("alice", "editor");
    await server.enable();
  });
  after(async () => {
    await server?.stop();
    rmSync(dir, { recursive: true, force: true });
  });

  const as = (name: string, ...args: string[]) =>
    ctl([...args, "--user", name, "--password", `${name}'s`, "--endpoints", server.url]);

  it(
    "shows times, shows users to root, and reads compacted revisions from the audit log files",
    slow,
    async () => {
      await as("alice", "put", "a1", "first");
      await as("alice", "put", "a1", "second");
      await as("root", "del", "a", "--prefix");
      file = path;
      await as("alice", "put", "a1", "third");
      await as("root", "compact", "4");
      await as("root", "del", "a1");
      await as("root", "put", "a2", "other");
      await as("root", "del", "a", "--prefix");

      const time = String.raw`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`;
      const plain = await as("alice", "history", "a1");
      assert.match(plain.out, new RegExp(`^ +5 [ ~]${time}  version 1  third\n +6 [ ~]${time}  deleted\n$`));

      const from = String.raw`127\.0\.0\.1:\d+ *`;
      const known = await as("root", "history", "a1");
      assert.match(
        known.out,
        new RegExp(`^ +5  ${time}  alice ${from}  version 1  third\n.* root ${from}  deleted\n$`),
      );

      const { out } = await as("root", "history", "a1", "--audit-log", path);
      const lines = [
        `2  ${time}  alice ${from}  put \\(compacted\\)`,
        `3  ${time}  alice ${from}  put \\(compacted\\)`,
        `4  ${time}  root ${from}  deleted with a range, if it existed`,
        `5  ${time}  alice ${from}  version 1  third`,
        `6  ${time}  root ${from}  deleted`,
      ];
      assert.match(out, new RegExp(`^${lines.map((line) => ` +${line}\n`).join("")}$`));

      const limited = await as("root", "history", "a1", "--audit-log", path, "--limit", "4");
      assert.equal(limited.out, out.slice(out.indexOf("\n") + 1));

      const latest = await as("root", "history", "a1", "--audit-log", path, "--limit", "1", "-w", "json");
      const { user, call } = JSON.parse(latest.out) as Record<string, unknown>;
      assert.deepEqual([user, call], ["root", "/etcdserverpb.KV/DeleteRange"]);
    },
  );

  it("shows the version that survived compaction without waiting for the next write", slow, async () => {
    await as("alice", "put", "a3", "old");
    const put = await as("alice", "put", "a3", "kept", "-w", "json");
    const { revision } = (JSON.parse(put.out) as { header: { revision: number } }).header;
    await as("root", "put", "a4", "other");
    await as("root", "compact", String(revision + 1));
    const { status, out } = await as("alice", "history", "a3");
    assert.equal(status, 0);
    assert.match(out, new RegExp(`^ +${revision} .*  version 2  kept\n$`));
  });

  it("reads files that logrotate has renamed and compressed", slow, async () => {
    const history = () => as("root", "history", "a1", "--audit-log", path);
    const { out } = await history();
    assert.match(out, /put \(compacted\)/);
    writeFileSync(`${path}.2.gz`, gzipSync(readFileSync(older)));
    unlinkSync(older);
    renameSync(path, `${path}.1`);
    assert.deepEqual(await history(), { status: 0, out, err: "" });
    writeFileSync(`${path}.2.gz`, "no gzip");
    assert.match((await history()).err, /^Error: read .*audit\.log\.2\.gz: incorrect header check\n$/);
  });

  it("reports a missing audit log", slow, async () => {
    const { status, err } = await as("root", "history", "a1", "--audit-log", join(dir, "none.log"));
    assert.equal(status, 1);
    assert.match(err, /none\.log: no such file/);
  });
});
