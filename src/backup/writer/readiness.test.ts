import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { BackupKeys } from "../keys.ts";
import { decodePosition, encodePosition } from "../position.ts";
import { BackupTargetError } from "../target.ts";
import { MemoryTarget } from "../testing/memory-target.ts";
import { link, TestBackup } from "../testing/test-backup.ts";
import { TestMember } from "./testing/test-member.ts";

const problemsOf = ({ problems }: TestMember) =>
  problems!
    .list()
    .map(({ text }) => text)
    .join("; ");

/** A follower never encrypts, so only the IDs matter. */
const keysWith = (...ids: string[]) => ({ ids }) as unknown as BackupKeys;

/**
 * A follower whose cluster has written one timeline to a directory, or to a bucket if `directory` is empty.
 */
async function follower({ keyId, ...changes }: Partial<TestMember> & { keyId?: string } = {}) {
  const backup = new TestBackup();
  const written = link(backup.timeline({ keyId }, "snapshot 10"), 10);
  backup.target.files.set(".etclite-target-one", new Uint8Array(0));

  const leader = { positionText: encodePosition({ written, target: { directory: "/nas", id: "one" } }) };
  const member = Object.assign(await TestMember.start(changes.target ?? backup.target), {
    isLeaderReady: false,
    directory: "/nas",
    positionText: leader.positionText,
    peers: [{ writer: leader }],
    ...changes,
  });
  await member.startWriter();
  await member.advance(4000);
  return { backup, leader, member };
}

/** Returns every problem that the member has listed at the end of a minute. */
async function advanceMinutes(member: TestMember, minutes: number): Promise<string> {
  const seen = new Set<string>();
  for (let minute = 0; minute < minutes; minute++) {
    await member.advanceMinute();
    seen.add(problemsOf(member));
  }
  return [...seen].join("");
}

const unreachable = () => Promise.reject(new BackupTargetError("no route to host"));

describe("a follower's check of its key", () => {
  it("reports a start with another key, or with none", async () => {
    for (const keys of [keysWith("other"), undefined]) {
      const { member } = await follower({ keyId: "cluster", keys });
      await member.advance(15_000);
      assert.match(problemsOf(member), /encrypted with key cluster, which this member has not loaded/);
    }
  });

  it("accepts a new first key, and a key for a backup that is not encrypted yet", async () => {
    for (const cluster of [{ keyId: "old" }, {}]) {
      const { member } = await follower({ ...cluster, keys: keysWith("new", "old") });
      assert.equal(await advanceMinutes(member, 20), "");
    }
  });

  it("leaves time for its own restart after the leader has changed the key", async () => {
    const { backup, leader, member } = await follower({ keyId: "old", keys: keysWith("old") });
    leader.positionText = encodePosition({ written: link(backup.timeline({ keyId: "new" }), 20) });
    assert.equal(await advanceMinutes(member, 14), "");
    assert.match(await advanceMinutes(member, 3), /encrypted with key new/);
  });

  it("reports a key file that is lost or overwritten, until it is back", async () => {
    const { member } = await follower({ keyId: "old", keys: keysWith("new", "old") });
    const faults = [
      [() => Promise.reject(new Error("no such file")), /a restore would fail: no such file/],
      [async () => ["new"], /no longer has key old/],
      [async () => ["old"], /no longer has key new/],
    ] as const;
    for (const [readKeyIds, expected] of faults) {
      member.local = { readKeyIds };
      await member.advance(13_000);
      assert.match(problemsOf(member), expected);

      member.local = {};
      await member.advance(7000);
      assert.equal(problemsOf(member), "");
    }
  });

  it("ignores a key file that is missing for one check", async () => {
    const { member } = await follower({ keyId: "key", keys: keysWith("key") });
    let reads = 0;
    member.local = { readKeyIds: async () => (reads++ === 0 ? [] : ["key"]) };
    await member.advance(20_000);
    assert.ok(reads > 1);
    assert.deepEqual(member.logger.lines, []);
  });
});

describe("a follower's check of its target", () => {
  it("reports an empty mount point until the share is back, and writes nothing there", async () => {
    const target = new MemoryTarget();
    const { backup, member } = await follower({ target });
    await member.advance(10_000);
    assert.match(problemsOf(member), /\/nas is not the directory that holds this cluster's backup/);
    assert.equal(target.files.size, 0);

    for (const [name, bytes] of backup.target.files) target.files.set(name, bytes);
    await member.advance(7000);
    assert.equal(problemsOf(member), "");
  });

  it("reports a directory that it may not write to", async () => {
    const denied = new BackupTargetError("not writable", { isMisconfigured: true });
    const { member } = await follower({ local: { requireWritable: () => Promise.reject(denied) } });
    await member.advance(10_000);
    assert.match(problemsOf(member), /^cannot back up to memory: not writable$/);
  });

  for (const directory of ["/new", ""]) {
    it(`leaves time for a rolling change to a new ${directory ? "directory" : "bucket"}`, async () => {
      const target = new MemoryTarget();
      const { leader, member } = await follower({ target, directory, keyId: "old", keys: keysWith("new") });
      assert.equal(await advanceMinutes(member, 14), "");
      assert.match(await advanceMinutes(member, 7), /does not have timeline/);

      const moved = new TestBackup(target);
      moved.timeline({});
      leader.positionText = encodePosition({ written: link(moved.timeline({ keyId: "new" }), 20) });
      await member.advance(15_000);
      assert.equal(problemsOf(member), "");
    });
  }

  it("accepts an empty target while no leader has the setting", async () => {
    const { member } = await follower({ target: new MemoryTarget(), positionText: "", peers: [] });
    assert.equal(await advanceMinutes(member, 20), "");
  });

  it("reports an outage or a hung file system only after five minutes", async () => {
    for (const has of [unreachable, () => new Promise<boolean>(() => {})]) {
      const { backup, member } = await follower();
      backup.target.has = has;
      assert.equal(await advanceMinutes(member, 4), "");
      assert.match(await advanceMinutes(member, 3), /no route to host|does not respond/);
    }
  });

  it("reads a timeline's metadata in a directory only once", async () => {
    const { backup, member } = await follower();
    let reads = 0;
    backup.target.read = async function* () {
      yield new Uint8Array(reads++);
    };
    await advanceMinutes(member, 3);
    assert.equal(reads, 0);
  });

  it("makes one request per hour to a bucket", async () => {
    const { backup, member } = await follower({ directory: "" });
    let requests = 0;
    const read = backup.target.read.bind(backup.target);
    backup.target.read = (name) => {
      requests++;
      return read(name);
    };
    Object.assign(backup.target, { has: assert.fail, scan: assert.fail, directories: assert.fail });
    assert.equal(await advanceMinutes(member, 125), "");
    assert.equal(requests, 2);
  });
});

describe("an idle leader's check of the latest history", () => {
  async function idleLeader(directory: string) {
    const backup = new TestBackup();
    const member = Object.assign(await TestMember.start(backup.target), { directory });
    await member.write(3);
    await member.startWriter();
    assert.equal(await advanceMinutes(member, 2), "");
    return { backup, member, written: decodePosition(member.positionText).written! };
  }

  for (const [directory, minutes] of [
    ["/nas", 1],
    ["", 6],
  ] as const) {
    it(`reports a drill in a ${directory ? "directory" : "bucket"} within ${minutes} min, until it is moved away`, async () => {
      const { backup, member, written } = await idleLeader(directory);
      const drill = backup.timeline({ generation: { id: "drill", replaces: [written] } }, "snapshot 50");
      assert.match(await advanceMinutes(member, minutes), /has replaced that of this cluster/);

      for (const name of backup.target.files.keys())
        if (name.startsWith(drill)) backup.target.files.delete(name);
      await advanceMinutes(member, minutes);
      assert.equal(problemsOf(member), "");
    });
  }

  it("reports a drill whose first snapshot takes long", async () => {
    const { backup, member, written } = await idleLeader("/nas");
    const drill = backup.timeline({ generation: { id: "drill", replaces: [written] } }, "snapshot 50");
    const { files } = backup.target;
    const [name, bytes] = [...files].find(([name]) => name.startsWith(`${drill}/snapshot`))!;
    files.delete(name);
    assert.equal(await advanceMinutes(member, 2), "");

    files.set(name, bytes);
    assert.match(await advanceMinutes(member, 2), /has replaced that of this cluster/);
  });

  it("reports a copy that continues its history, and leaves that history alone", async () => {
    const { backup, member, written } = await idleLeader("/nas");
    await member.writer.stop();
    await member.startWriter({ snapshotsMax: 1, retentionMs: 1000 });
    await member.advance(3000);
    backup.timeline({ parent: written }, "entries 4-9", "snapshot 9", "entries 10-12", "snapshot 12");
    const names = [...backup.target.files.keys()];
    assert.match(await advanceMinutes(member, 2), /continues this cluster's history with entries/);
    assert.deepEqual([...backup.target.files.keys()], names);
  });

  it("reports a replaced history that grows again", async () => {
    const backup = new TestBackup();
    const old = backup.timeline({ log: "b" }, "snapshot 1", "entries 2-2", "entries 3-4");
    const { files } = backup.target;
    const [name, bytes] = [...files].at(-1)!;
    files.delete(name);

    const positionText = encodePosition({ generation: { id: "restored", replaces: [link(old, 2)] } });
    const member = Object.assign(await TestMember.start(backup.target), {
      directory: "/nas",
      positionText,
    });
    await member.write(3);
    await member.startWriter();
    assert.equal(await advanceMinutes(member, 2), "");

    files.set(name, bytes);
    assert.match(await advanceMinutes(member, 2), /2 separate histories/);
  });
});
