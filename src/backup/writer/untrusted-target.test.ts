import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { createAuthOffMarker, hasAuthOffMarker } from "../auth-off-marker.ts";
import { EncryptedTarget } from "../encrypted-target.ts";
import { generateKeyFile } from "../keys.ts";
import { decodePosition, encodePosition } from "../position.ts";
import { BackupTargetError, createText } from "../target.ts";
import { MemoryTarget } from "../testing/memory-target.ts";
import { link, TestBackup } from "../testing/test-backup.ts";
import { keysFrom } from "../testing/test-keys.ts";
import { TestMember } from "./testing/test-member.ts";

async function running(target: MemoryTarget, changes: Partial<TestMember> = {}): Promise<TestMember> {
  const member = Object.assign(await TestMember.start(target), { directory: "/mnt/site" }, changes);
  await member.write(3);
  await member.startWriter({ delayMs: 1000, retentionMs: 60_000 });
  await member.advance(3000);
  return member;
}

const logOf = ({ logger }: TestMember) => JSON.stringify(logger.lines);

/** Returns the function that mounts it again. */
function unmount({ files }: MemoryTarget): () => void {
  const saved = [...files];
  files.clear();
  return () => {
    for (const [name, bytes] of saved) files.set(name, bytes);
  };
}

describe("the identity of a directory target", () => {
  for (const when of ["while running", "at a restart"]) {
    it(`keeps the backup out of a mount point that is empty ${when}`, async () => {
      const target = new MemoryTarget();
      const member = await running(target);
      let comparisons = 0;
      member.history = { beforeUpload: async () => comparisons++ < 0, clear: async () => {} };
      if (when !== "while running") await member.writer.stop();
      const mount = unmount(target);
      if (when !== "while running") await member.startWriter({ delayMs: 1000 });
      await member.write(1);
      await member.advance(6000);
      assert.deepEqual([target.files.size, comparisons, member.ageSeconds > 5], [0, 0, true]);
      mount();
      await member.advance(15_000);
      assert.deepEqual([await member.histories(), member.ageSeconds], [1, 0]);
    });
  }

  for (const remedy of ["the logged command", "another path"]) {
    it(`accepts an empty directory after ${remedy}`, async () => {
      const target = new MemoryTarget();
      const member = await running(target);
      unmount(target);
      await member.advance(4000);
      if (remedy === "another path") {
        await member.writer.stop();
        member.directory = "/mnt/new";
        await member.startWriter();
      } else target.files.set(/touch '.*?(\.etclite[^']*)'/.exec(logOf(member))![1]!, new Uint8Array(0));
      await member.advance(15_000);
      assert.deepEqual([await member.chains(), member.ageSeconds], [[[3, 3]], 0]);
    });
  }

  it("reaches a follower that mounts the share at another path", async () => {
    const target = new MemoryTarget();
    const leader = await running(target);
    const next = await running(target, {
      memberId: "2",
      directory: "/nas",
      isLeaderReady: false,
      peers: [leader],
    });
    const mount = unmount(target);
    new TestBackup(target).timeline({ clusterId: "other" }, "snapshot 1");
    Object.assign(next, { isLeaderReady: true, peers: [] });
    await next.write(1);
    await next.advance(2000);
    assert.equal(target.files.size, 2);
    target.files.clear();
    mount();
    await next.advance(6000);
    assert.deepEqual(await next.chains(), [[3, 4]]);
  });
});

describe("the writer's check of the restore's plan", () => {
  for (const cause of [
    /2 separate histories/,
    /has replaced that of this cluster/,
    /another --initial-cluster-token/,
  ]) {
    it(`reports ${cause.source} until the remedy is followed`, async () => {
      const backup = new TestBackup();
      const { files } = backup.target;
      const member = await running(backup.target);
      const replaces = cause.source.includes("separate")
        ? []
        : [decodePosition(member.positionText).written!];
      const tokenDigest = cause.source.includes("token") ? "other" : undefined;
      backup.timeline({ generation: { id: "e", replaces }, tokenDigest }, "snapshot 50");
      await member.writer.stop();
      await member.startWriter();
      await member.advance(4000);
      assert.match(logOf(member), cause);
      assert.ok(member.ageSeconds > 300);
      const named = /out of the target: ([\w-]+)"/.exec(logOf(member))![1]!;
      for (const name of [...files.keys()]) if (name.startsWith(named)) files.delete(name);
      await member.advanceMinute();
      assert.equal(member.ageSeconds, 0);
    });
  }

  it("reports a new timeline that the target does not list", async () => {
    const target = new MemoryTarget();
    const member = await running(target);
    const cached = await target.directories();
    target.directories = async () => cached;
    await member.writer.stop();
    await member.startWriter({ delayMs: 1000 });
    await member.advance(3000);
    assert.equal(member.ageSeconds, 0);
    await member.write(1);
    await member.advance(4000);
    assert.match(logOf(member), /does not list it/);
    assert.ok(member.ageSeconds > 300);
  });

  it("accepts a replaced history, never deletes it, and logs once that it takes space", async () => {
    const backup = new TestBackup();
    const replaces = [link(backup.timeline({ retentionMs: 1000 }, "snapshot 1"), 1)];
    const member = await running(backup.target, {
      positionText: encodePosition({ generation: { id: "e", replaces } }),
    });
    assert.deepEqual([await member.histories(), member.ageSeconds], [2, 0]);
    await member.clock.advance(3_600_000);
    await member.advance(2000);
    assert.deepEqual([await member.histories(), member.problems!.list()], [2, []]);
    assert.equal(logOf(member).match(/--remove-replaced/g)?.length, 1);
  });
});

describe("the auth-off marker to restore without authentication", () => {
  it("cannot be made from plaintext or from another encrypted file", async () => {
    const inner = new MemoryTarget();
    const target = new EncryptedTarget(inner, await keysFrom(await generateKeyFile()));
    await createAuthOffMarker(inner, "plain");
    await createText(target, "authentication-off-key", "other content");
    assert.equal(await hasAuthOffMarker(target), false);
    await createAuthOffMarker(target, "key");
    assert.equal(await hasAuthOffMarker(target), true);
  });

  it("does not stop the backup if it cannot be deleted", async () => {
    const target = new MemoryTarget();
    await createAuthOffMarker(target, "key");
    target.remove = () => Promise.reject(new BackupTargetError("deletion is not permitted"));
    const member = await running(target, {
      keys: await keysFrom(await generateKeyFile()),
      isAuthEnabled: true,
    });
    for (let steps = 0; (await member.chains()).length === 0; steps++) {
      assert.ok(steps < 2000, logOf(member));
      await member.advance(500);
      // Key agreement runs on the thread pool, which the fake clock does not wait for.
      await crypto.subtle.digest("SHA-256", new Uint8Array(1024));
    }
    assert.match(logOf(member), /whether authentication is enabled/);
  });
});
