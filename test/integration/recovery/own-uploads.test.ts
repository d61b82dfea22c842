/** A single member takes back the writes that it has uploaded and then lost. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { decodePosition } from "../../../src/backup/position.ts";
import { names, storesDirOf } from "../../../src/datadir/layout.ts";
import type { Etcd, EtcdOptions } from "../../../src/embed/index.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { truncateWalAt } from "../../framework/corrupt-files.ts";
import { keysOf, MemberWithBackup, runPrinted, utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-own-uploads-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 120_000 };

const defaults = { recovery: "default" } as const;
const stale = /the backup has writes that .* lacks/;

/** The WAL and the database have the key "early". Its `backup-position` also has "late", at `revision`. */
async function withLostUpload() {
  const site = new MemberWithBackup(root);
  const earlyRevision = await site.write(["early"]);
  const rollBack = site.saveImage();
  const revision = await site.write(["late"]);

  const positionFile = join(storesDirOf(site.dataDir), names.backupPosition);
  const position = readFileSync(positionFile);
  rollBack();
  writeFileSync(positionFile, position);
  return { site, earlyRevision, revision };
}

async function keysAfterStart(site: MemberWithBackup, options: EtcdOptions = defaults): Promise<string[]> {
  await using etcd = await site.start(options);
  return await keysOf(etcd);
}

async function serveOffline(site: MemberWithBackup, use: (etcd: Etcd) => Promise<unknown>): Promise<void> {
  const remount = site.unmountBackup();
  const etcd = await site.start(defaults);
  await use(etcd).finally(() => etcd.close());
  remount();
}

async function assertTakesBack(site: MemberWithBackup, revision: number): Promise<void> {
  {
    await using etcd = await site.start(defaults);
    assert.deepEqual(await keysOf(etcd), ["early", "late"]);

    const next = await etcd.client.kv.put("next", "");
    assert.ok(next > revision + 1, "the WAL may have had more than the backup");
    await site.uploaded(next);
  }

  // The backup has one current history, so a lost disk needs no choice.
  rmSync(site.dataDir, { recursive: true });
  assert.deepEqual(await keysAfterStart(site, {}), ["early", "late", "next"]);
}

describe("a member that has lost its own uploads", () => {
  it("takes them back, as `utl check` predicts", slow, async () => {
    const { site, revision } = await withLostUpload();
    const file = join(site.dir, "etclite.yml");
    writeFileSync(file, JSON.stringify({ "data-dir": site.dataDir, "backup-to": site.backupTo }));
    assert.match(await utl("check", "--config-file", file).catch(String), /^start: heal: /m);

    await assertTakesBack(site, revision);
  });

  it("takes them back after the bump for a WAL that ends before its database", slow, async () => {
    const { site, revision } = await withLostUpload();
    truncateWalAt(site.dataDir, "value of early");
    await assertTakesBack(site, revision);
  });

  it("takes them back after it has served offline without a write", slow, async () => {
    const { site, revision } = await withLostUpload();
    await serveOffline(site, keysOf);
    await assertTakesBack(site, revision);
  });

  it("waits if it is an old image", slow, async () => {
    // An image of a running member has the position in the timeline that the later writes continue.
    const site = new MemberWithBackup(root);
    const etcd = await site.start();
    await site.uploaded(await etcd.client.kv.put("early", ""));
    const rollBack = site.saveImage();
    await site.uploaded(await etcd.client.kv.put("late", ""));
    await etcd.close();

    rollBack();
    await assert.rejects(site.start(defaults), stale);
  });

  it("waits after an offline write", slow, async () => {
    const { site } = await withLostUpload();
    await serveOffline(site, (etcd) => etcd.client.kv.put("offline", ""));
    await assert.rejects(site.start(defaults), stale);
  });

  it("waits after an offline change of users", slow, async () => {
    const { site } = await withLostUpload();
    await serveOffline(site, async ({ endpoint }) => {
      const response = await fetch(`${endpoint}/v3/auth/role/add`, {
        method: "POST",
        body: '{"name":"reader"}',
      });
      assert.ok(response.ok, await response.text());
    });
    await assert.rejects(site.start(defaults), stale);
  });

  it("waits with `manual`, and does not undo `keep-data`", slow, async () => {
    const { site } = await withLostUpload();
    const refusal = await site.start({ recovery: "manual" }).then(
      () => "it has started",
      (error: Error) => error.message,
    );
    assert.match(refusal, stale);

    await runPrinted(refusal, "keep-data");
    assert.deepEqual(await keysAfterStart(site), ["early"]);
  });

  it("keeps its data with `off`", slow, async () => {
    const { site } = await withLostUpload();
    assert.deepEqual(await keysAfterStart(site, { recovery: "off" }), ["early"]);
    assert.deepEqual(await keysAfterStart(site), ["early"]);
  });

  it("does not undo a restore", slow, async () => {
    const { site, earlyRevision } = await withLostUpload();
    const flags = ["--replace", `--to-revision=${earlyRevision}`];
    await utl("restore", "--from", site.backupTo, "--data-dir", site.dataDir, ...flags);
    assert.deepEqual(await keysAfterStart(site), ["early"]);
  });
});

describe("a member whose position is ahead of its backup", () => {
  /** The backup has the key "early". The running member has announced "announced", and cannot upload it. */
  async function withAnnouncedWrite() {
    const site = new MemberWithBackup(root);
    const positionFile = join(storesDirOf(site.dataDir), names.backupPosition);
    const announcedIndex = () => decodePosition(readFileSync(positionFile, "utf8")).written!.index;

    const etcd = await site.start(defaults);
    await site.uploaded(await etcd.client.kv.put("early", ""));
    const uploadedIndex = announcedIndex();

    const remount = site.unmountBackup();
    const revision = await etcd.client.kv.put("announced", "");
    await eventually("the write is announced", async () => announcedIndex() > uploadedIndex);
    return { site, etcd, revision, remount };
  }

  it("starts from an image of that time, if the backup has only that upload", slow, async () => {
    const { site, etcd, revision, remount } = await withAnnouncedWrite();
    const rollBack = site.saveImage();
    remount();
    await site.uploaded(revision);
    await etcd.close();

    rollBack();
    assert.deepEqual(await keysAfterStart(site), ["announced", "early"]);
  });

  it("waits as an image of that time, if the backup has a later upload", slow, async () => {
    const { site, etcd, remount } = await withAnnouncedWrite();
    const rollBack = site.saveImage();
    remount();
    await site.uploaded(await etcd.client.kv.put("late", ""));
    await etcd.close();

    rollBack();
    await assert.rejects(site.start(defaults), stale);
  });

  it("keeps the announced write when it repairs its database", slow, async () => {
    const { site, etcd, remount } = await withAnnouncedWrite();
    await etcd.close();
    remount();

    site.zeroDatabaseHeader();
    assert.deepEqual(await keysAfterStart(site), ["announced", "early"]);
  });

  it("bumps its revision when it has only the backup left", slow, async () => {
    const { site, etcd, revision, remount } = await withAnnouncedWrite();
    await etcd.close();
    remount();

    site.zeroDatabaseHeader();
    site.removeWalSegments();
    await using restored = await site.start({ recovery: "automatic" });
    assert.deepEqual(await keysOf(restored), ["early"]);
    assert.ok((await restored.client.kv.put("next", "")) > revision + 1);
  });
});
