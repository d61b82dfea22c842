import assert from "node:assert/strict";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { after, before, describe, it } from "node:test";
import { DirectoryTarget } from "../../../backup/directory-target.ts";
import { readAll } from "../../../backup/target.ts";
import { keysFrom } from "../../../backup/testing/test-keys.ts";
import { encodeTimelineFile } from "../../../backup/timeline-file.ts";
import { encode } from "../../../codec/messages.ts";
import { requestKinds } from "../../../state/requests/all-kinds.ts";
import type { CommandCall } from "../../flags/command.ts";
import { runUtl, utlCommands } from "../main.ts";
import { drill } from "./drill.ts";
import { restore as restoreCommand } from "./restore.ts";
import { BackedUpServer } from "./testing/backed-up-server.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-backups-"));
after(() => rmSync(root, { recursive: true, force: true }));

async function utl(...argv: string[]): Promise<{ status: number; out: string; err: string }> {
  let [out, err] = ["", ""];
  const status = await runUtl(argv, {
    out: (text: string) => {
      out += text;
    },
    err: (text: string) => {
      err += text;
    },
  });
  return { status, out, err };
}

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);
const lastLine = (text: string) => text.trimEnd().split("\n").at(-1);

/** Creates a backup that puts two keys in the first two seconds and deletes all keys in the fourth. */
async function createBackups(dir: string): Promise<void> {
  const server = await BackedUpServer.start();
  const put = (key: string) =>
    server.propose(requestKinds.put, encode("PutRequest", { key: bytesOf(key), value: bytesOf("1") }));
  await server.snapshot();
  await put("a");
  server.second();
  await put("b");
  server.second();
  await server.endFile();
  server.second();
  const zero = new Uint8Array(1);
  const all = encode("DeleteRangeRequest", { key: zero, range_end: zero });
  await server.propose(requestKinds.deleteRange, all);
  server.second();
  await server.endFile();
  const target = new DirectoryTarget(dir);
  for (const { name, bytes } of await server.target.list()) {
    await target.create(name, [await readAll(server.target, name)], bytes);
  }
  const info = { clusterId: "1", memberId: "2", memberName: "m", beginMs: 0, parent: undefined };
  const metadata = encodeTimelineFile(info);
  await target.create(`${(await target.directories())[0]}/timeline.json`, [metadata], metadata.length);
}

describe("etclite utl restore", () => {
  const from = join(root, "backups");
  before(() => createBackups(from));

  let dirs = 0;
  const restore = async (...argv: string[]) => {
    const dir = join(root, `data-${dirs++}`);
    return { dir, ...(await utl("restore", "--from", from, "--data-dir", dir, ...argv)) };
  };

  it("reports its progress through the snapshot and the entries, as does drill", async () => {
    const progressOf = async (name: string, run: typeof drill, ...argv: string[]) => {
      const fractions: Record<string, number[]> = {};
      const onProgress = (done: number, total: number, part = "") => {
        if (total > 0) fractions[part] = [...(fractions[part] ?? []), done / total];
      };
      const command = utlCommands.commands!.find(({ use }) => use.startsWith(name))!;
      const commands = [{ ...command, run: (call: CommandCall) => run(call, onProgress) }];
      const silent = { out() {}, err() {} };
      assert.equal(await runUtl([name, "--from", from, ...argv], silent, { ...utlCommands, commands }), 0);

      for (const steps of Object.values(fractions)) {
        assert.deepEqual(
          steps,
          steps.toSorted((a, b) => a - b),
        );
        assert.ok(steps[0]! < 1 && steps.at(-1) === 1, steps.join());
      }
      return Object.keys(fractions);
    };

    const dataDir = join(root, "with-progress");
    assert.deepEqual(await progressOf("restore", restoreCommand, "--data-dir", dataDir), [
      "snapshot",
      "entries",
    ]);
    assert.deepEqual(await progressOf("drill", drill, "--all"), ["all files", "snapshot", "entries"]);
  });

  it("prints JSON, as do drill and keygen", async () => {
    const { out, dir } = await restore("--to-revision", "3", "-w", "json");
    const point = { timeline: "20261223T120000Z-00000001", time: "2026-12-23T12:00:02.000Z", revision: 3 };
    assert.deepEqual(JSON.parse(out), {
      ...point,
      dataDir: dir,
      startRevision: 1_000_000_000_003,
      next: { time: "2026-12-23T12:00:04.000Z", request: 'delete_range:<key:"\\000" range_end:"\\000">' },
      notes: ["The revision was bumped to 1000000000003, so that watch clients resynchronize."],
    });

    const drilled = await utl("drill", "--from", from, "--all", "--to-revision", "3", "-w", "json");
    const { ok, timeline, time, revision, keys, problems } = JSON.parse(drilled.out);
    assert.deepEqual(
      { ok, timeline, time, revision, keys, problems },
      { ...point, ok: true, keys: 2, problems: [] },
    );

    const { id, key } = JSON.parse((await utl("keygen", "-w", "json")).out);
    assert.deepEqual((await keysFrom(key)).ids, [id]);
  });

  it("restores to just before a deletion and reports the first omitted request", async () => {
    const { status, out, err, dir } = await restore("--to-time", "2026-12-23T12:00:03Z");
    assert.equal(status, 0, err);
    assert.match(out, /Restored \S+ to 2026-12-23T12:00:02\.000Z, revision 3 \(timeline 20261223T120000Z-/);
    assert.match(
      out,
      /\nFirst change not restored, at 2026-12-23T12:00:04\.000Z: delete_range:<key:"\\000" range_end:"\\000">\n/,
    );
    assert.match(out, /The revision was bumped to 1000000000003/);
    const hash = JSON.parse((await utl("hashkv", dir, "-w", "json")).out);
    assert.deepEqual([hash.hashRevision, hash.compactRevision], [1_000_000_000_003, 1_000_000_000_003]);
    assert.equal((await utl("check", "--data-dir", dir)).status, 0);
  });

  it("warns if the time is in the future", async () => {
    const { out } = await restore("--to-time", "2999-12-31T12:00:00Z");
    assert.match(
      out,
      /\nThe backup contains no later changes\.\n2999-12-31T12:00:00\.000Z is in the future: /,
    );
    const { out: past } = await restore("--to-revision", "3");
    assert.doesNotMatch(past, /future/);
  });

  it("preserves revisions with --keep-revisions", async () => {
    const { status, out, err, dir } = await restore("--to-revision", "2", "--keep-revisions");
    assert.equal(status, 0, err);
    assert.match(out, /revision 2 .*\nFirst change not restored, .*: put:<key:"b" value_size:1>\n$/);
    assert.equal(JSON.parse((await utl("hashkv", dir, "-w", "json")).out).hashRevision, 2);
  });

  it("gives the members of a cluster the same data", async () => {
    const cluster = "a=http://a:2380,b=http://b:2380";
    const restoreMember = async (name: string, ...goalArgs: string[]) => {
      const member = ["--name", name, "--initial-advertise-peer-urls", `http://${name}:2380`];
      const { status, err, dir } = await restore(...member, "--initial-cluster", cluster, ...goalArgs);
      assert.equal(status, 0, err);
      return { hash: (await utl("hashkv", dir)).out, cluster: /"cluster-id": "(\w+)"/.exec(err)![1] };
    };
    const [a, b] = [await restoreMember("a"), await restoreMember("b")];
    assert.deepEqual(a, b);
    // Members restored to different recovery points must not form one cluster.
    const other = await restoreMember("b", "--to-revision", "3");
    assert.notEqual(other.cluster, a.cluster);
  });

  it("reports what is wrong, and leaves no data behind", async () => {
    const rejects = async (expected: RegExp, ...argv: string[]) => {
      const { status, err, dir } = await restore(...argv);
      assert.equal(status, 1);
      assert.match(lastLine(err)!, expected);
      const remaining = existsSync(dir) ? readdirSync(dir, { recursive: true, encoding: "utf8" }) : [];
      assert.match(remaining.sort().join(), /^(member\.restoring,member\.restoring.lock)?$/);
    };
    await rejects(/mutually exclusive/, "--to-revision", "2", "--to-time", "2026-12-23");
    await rejects(/"yesterday" is not a timestamp such as/, "--to-time", "yesterday");
    await rejects(/starts at 2026-12-23T12:00:00\.000Z/, "--to-time", "2026-12-23T11:59:59Z");
    await rejects(/revision 9 is not in the backup, which has revisions 1 to 4/, "--to-revision", "9");
    await rejects(/has no timeline x/, "--timeline", "x");
    await rejects(/couldn't find local name "c"/, "--name", "c");
    await rejects(/no recovery points|no snapshot/, "--from", join(root, "none"));
    writeFileSync(join(root, "one.db"), "");
    await rejects(/one\.db is a file: `etclite utl snapshot restore`/, "--from", join(root, "one.db"));
  });

  it("restores up to a corrupt file and names the last restorable revision", async () => {
    const timelineDir = join(from, readdirSync(from).find((name) => name.startsWith("2026"))!);
    const last = readdirSync(timelineDir)
      .filter((name) => name.startsWith("entries"))
      .sort()
      .at(-1)!;
    const path = join(timelineDir, last);
    const intact = readFileSync(path);
    writeFileSync(path, intact.subarray(0, intact.length >> 1));
    try {
      const latest = await restore();
      assert.equal(latest.status, 1);
      assert.match(
        lastLine(latest.err)!,
        /is corrupt: .*; --to-revision 3 restores the state before that point$/,
      );
      const { status, out, err } = await restore("--to-revision", "3");
      assert.equal(status, 0, err);
      assert.match(out, /T12:00:02\.000Z, revision 3 .*\nLater changes could not be read: .*corrupt/);
    } finally {
      writeFileSync(path, intact);
    }
  });

  it("reports a missing intermediate file", async () => {
    const timelineDir = join(from, readdirSync(from).find((name) => name.startsWith("2026"))!);
    const names = readdirSync(timelineDir).filter((name) => name.startsWith("entries"));
    const [first, last] = names.sort().map((name) => join(timelineDir, name)) as [string, string];
    renameSync(first, join(root, "lost"));
    try {
      const missing = `entries \\d+ to \\d+ are missing before .*/${basename(last)}`;
      const verified = await utl("drill", "--from", from, "--all");
      assert.equal(verified.status, 1);
      assert.match(verified.err, new RegExp(`^Incomplete: ${missing}\nError: files are missing\n$`));
      for (const goal of [[], ["--to-time", "2026-12-23T12:00:03Z"]]) {
        const { status, err } = await restore(...goal);
        assert.equal(status, 1);
        assert.match(lastLine(err)!, new RegExp(`${missing}; --to-revision 1 restores`));
      }
      const { status, out, err } = await restore("--to-revision", "1");
      assert.equal(status, 0, err);
      assert.match(out, new RegExp(`, revision 1 .*\nLater changes could not be read: ${missing}\n`));
    } finally {
      renameSync(join(root, "lost"), first);
    }
  });

  it("fails verification if the snapshot is gone, or if there is no backup", async () => {
    const timeline = join(from, readdirSync(from).find((name) => name.startsWith("2026"))!);
    const snapshot = join(timeline, readdirSync(timeline).find((name) => name.startsWith("snapshot"))!);
    renameSync(snapshot, join(root, "lost"));
    try {
      for (const target of [from, join(root, "none")]) {
        const { status, err } = await utl("drill", "--from", target, "--all");
        assert.equal(status, 1);
        assert.match(err, /^Incomplete: .* has no snapshot/);
      }
    } finally {
      renameSync(join(root, "lost"), snapshot);
    }
  });

  it("fails verification if a timeline's metadata is missing", async () => {
    const metadata = join(from, readdirSync(from).find((name) => name.startsWith("2026"))!, "timeline.json");
    renameSync(metadata, join(root, "lost"));
    try {
      const { status, err } = await utl("drill", "--from", from, "--all");
      assert.equal(status, 1);
      assert.match(err, /^Incomplete: .*timeline\.json is missing/);
    } finally {
      renameSync(join(root, "lost"), metadata);
    }
  });

  it("fails to list a missing directory, but not an empty one", async () => {
    const dir = join(root, "unmounted");
    const missing = await utl("backups", "--from", dir, "-w", "json");
    assert.deepEqual([missing.status, missing.out], [1, ""]);
    assert.match(missing.err, /unmounted does not exist/);

    mkdirSync(dir);
    const empty = await utl("backups", "--from", dir);
    assert.deepEqual([empty.status, empty.out], [0, `${dir} has no recovery points.\n`]);
  });

  it("fails if a timeline cannot be listed, unless another one is named", async () => {
    const [readable] = readdirSync(from).filter((name) => name.startsWith("2026"));
    const loop = join(from, "20270101T000000Z-00000001");
    symlinkSync(loop, loop);
    try {
      for (const { status, err } of [await utl("backups", "--from", from), await restore()]) {
        assert.equal(status, 1);
        assert.match(err, /is incomplete: .*could not list/);
      }
      assert.equal((await restore("--timeline", readable!)).status, 0);
    } finally {
      unlinkSync(loop);
    }
  });

  it("lists and verifies backups, and does not restore corrupt ones", async () => {
    const listed = await utl("backups", "--from", from);
    assert.equal(listed.status, 0, listed.err);
    const times = "2026-12-23T12:00:00.000Z to 2026-12-23T12:00:04.000Z";
    assert.ok(listed.out.startsWith(`${times}: revisions 1 to 4, 1 snapshot, `), listed.out);

    const drilled = await utl("drill", "--from", from, "--all");
    assert.match(drilled.err, /^All 3 files are intact\.\n/);
    assert.match(drilled.out, /the drill has passed\n$/);

    const json = JSON.parse((await utl("backups", "--from", from, "-w", "json")).out);
    assert.deepEqual([json.chains.length, json.chains[0].to.revision, json.timelines.length], [1, 4, 1]);
    assert.match((await utl("backups", "--from", from, "-w", "table")).out, / TIMELINE /);

    const timelineDir = join(from, json.timelines[0].id);
    for (const name of readdirSync(timelineDir).filter((file) => file !== "timeline.json")) {
      const path = join(timelineDir, name);
      const bytes = readFileSync(path);
      bytes[bytes.length >> 1]! ^= 1;
      writeFileSync(path, bytes);
      const verified = await utl("drill", "--from", from, "--all");
      assert.equal(verified.status, 1);
      assert.match(
        verified.err,
        new RegExp(
          `^Corrupt: .*${name}: the .* is corrupt: .*\nError: 1 of 3 files are corrupt or unreadable\n$`,
        ),
      );
      const restored = await restore();
      assert.equal(restored.status, 1);
      assert.match(lastLine(restored.err)!, new RegExp(`${name}: .* corrupt`));
      bytes[bytes.length >> 1]! ^= 1;
      writeFileSync(path, bytes);
    }
  });
});
