/** A backup never replaces readable data without an operator. */
import assert from "node:assert/strict";
import { mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { names, storesDirOf } from "../../../src/datadir/layout.ts";
import { lockStagingDir } from "../../../src/datadir/staging.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { nodeDisk } from "../../../src/runtime/disk/disk.ts";
import { keysOf, MemberWithBackup, runPrinted, utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-stale-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 120_000 };

/** The member has the key "early", and its backup also "late", at `revision`. */
async function oldImage() {
  const site = new MemberWithBackup(root);
  await site.write(["early"]);
  const rollBack = site.saveImage();
  const revision = await site.write(["late"]);
  rollBack();
  return { site, revision };
}

/** Resolves with the message of the error with which the start fails. */
async function refusalOf(site: MemberWithBackup): Promise<string> {
  const result = await site.start().catch((error: Error) => error);
  if (result instanceof Error) return result.message;
  await result.close();
  assert.fail("the member has started");
}

/** Resolves when a waiting member has read the ID of its data `count` times. */
async function untilPolled(site: MemberWithBackup, count: number): Promise<void> {
  const idFile = join(storesDirOf(site.dataDir), names.storeId);
  const { open } = nodeDisk;
  let reads = 0;
  const countingOpen: typeof open = (path, mode) => {
    if (path === idFile) reads++;
    return open(path, mode);
  };

  Object.assign(nodeDisk, { open: countingOpen });
  try {
    await eventually("the member polls its data directory", () => reads >= count);
  } finally {
    Object.assign(nodeDisk, { open });
  }
}

describe("a member whose backup has later writes", () => {
  it("keeps its data with the printed command, also offline, and repeats no revision", slow, async () => {
    const { site, revision } = await oldImage();
    const refusal = await refusalOf(site);
    assert.match(refusal, /continues this data/);

    const mount = site.unmountBackup();
    assert.match(await refusalOf(site), /continues this data/, "the verdict outlasts an outage");
    await runPrinted(refusal, "keep-data");
    {
      await using etcd = await site.start();
      assert.deepEqual(await keysOf(etcd), ["early"]);
      assert.ok((await etcd.client.kv.put("offline", "")) > revision + 1);
    }

    // The kept data has replaced the other history, so a lost disk needs no choice.
    mount();
    await site.write(["online"]);
    rmSync(site.dataDir, { recursive: true });
    await using etcd = await site.start();
    assert.deepEqual(await keysOf(etcd), ["early", "offline", "online"]);
  });

  it("still waits after a repair that has lost a key", slow, async () => {
    const { site } = await oldImage();
    await refusalOf(site);
    site.corruptValue("early");
    site.removeWalSegments();

    assert.match(await utl("repair", "--data-dir", site.dataDir), /lost key/);
    assert.match(await refusalOf(site), /keep-data/);
  });

  it("waits if it may, and takes the backup with the command from its log", slow, async () => {
    const { site, revision } = await oldImage();
    const lines: string[] = [];
    const starting = site.start({ signal: new AbortController().signal, onLog: (line) => lines.push(line) });

    const waitLine = () => lines.find((line) => line.includes("waiting for an operator"));
    await eventually("the member waits", () => waitLine() !== undefined);
    assert.deepEqual(site.quarantined, []);
    await runPrinted(waitLine()!, "restore");

    await using etcd = await starting;
    assert.deepEqual(await keysOf(etcd), ["early", "late"]);
    assert.ok((await etcd.client.kv.put("next", "")) > revision + 1);
    assert.equal(site.quarantined.length, 1);
  });

  it("waits for a restore that has published its data until that ends or is killed", slow, async () => {
    const { site } = await oldImage();
    const lines: string[] = [];
    const starting = site.start({ signal: new AbortController().signal, onLog: (line) => lines.push(line) });
    await eventually("the member waits", () =>
      lines.some((line) => line.includes("waiting for an operator")),
    );

    const restored = join(site.dir, "restored");
    await utl("restore", "--from", site.backupTo, "--data-dir", restored);
    const lock = await lockStagingDir(site.dataDir, "restore");
    renameSync(join(site.dataDir, "member"), join(site.dir, "old"));
    renameSync(join(restored, "member"), join(site.dataDir, "member"));

    await Promise.race([untilPolled(site, 3), starting]).finally(() => lock.release());
    await using etcd = await starting;
    assert.deepEqual(await keysOf(etcd), ["early", "late"]);
  });

  it("stops waiting when its signal is aborted", slow, async () => {
    const { site } = await oldImage();
    const cancel = new AbortController();
    const onLog = (line: string) =>
      line.includes("waiting for an operator") && cancel.abort(new Error("cancelled"));
    await assert.rejects(site.start({ signal: cancel.signal, onLog }), /cancelled/);
  });

  it("keeps its history current if it is idle while a drill uses its target", slow, async () => {
    const site = new MemberWithBackup(root);
    const early = await site.write(["early"]);
    {
      await using etcd = await site.start();
      await site.uploaded(await etcd.client.kv.put("late", ""));
      await site.drill(early);
      await eventually(
        "no history is replaced",
        async () => !(await utl("backups", "--from", site.backupTo)).includes("Replaced:"),
      );
    }

    await using etcd = await site.start();
    assert.deepEqual(await keysOf(etcd), ["early", "late"]);
  });

  it("is not replaced by a drill that has used its target", slow, async () => {
    const site = new MemberWithBackup(root);
    const early = await site.write(["early"]);
    await site.write(["late"]);
    await site.drill(early);

    const refusal = await refusalOf(site);
    assert.match(refusal, /has replaced the history of this data/);
    await runPrinted(refusal, "keep-data");

    const { dataDir, backupRevision } = JSON.parse(
      await utl("keep-data", "--data-dir", site.dataDir, "-w=json"),
    );
    assert.equal(dataDir, site.dataDir);
    assert.ok(backupRevision > early);

    await using etcd = await site.start();
    assert.deepEqual(await keysOf(etcd), ["early", "late"]);
  });

  it("stops serving when the backup returns, if it has accepted no write", slow, async () => {
    const { site } = await oldImage();
    const mount = site.unmountBackup();
    const fatal = Promise.withResolvers<Error>();
    await using etcd = await site.start({ onFatal: fatal.resolve });
    assert.deepEqual(await keysOf(etcd), ["early"]);

    mount();
    const cause = await fatal.promise;
    assert.match(cause.message, /utl keep-data/);
    await assert.rejects(keysOf(etcd));
    await assert.rejects(etcd.client.kv.put("after", "", { timeoutMs: 1_000 }), { cause });
  });

  it("also stops if a lease has ended meanwhile", slow, async () => {
    const site = new MemberWithBackup(root);
    {
      await using etcd = await site.start();
      const lease = await etcd.client.lease.grant(3);
      await site.uploaded(await etcd.client.kv.put("leased", "", { lease }));
    }
    const rollBack = site.saveImage();
    await site.write(["late", "later"]);
    rollBack();

    const mount = site.unmountBackup();
    const fatal = Promise.withResolvers<Error>();
    await using etcd = await site.start({ onFatal: fatal.resolve });
    await eventually("the lease expires", async () => (await keysOf(etcd)).length === 0);
    mount();
    assert.match((await fatal.promise).message, /utl keep-data/);
  });

  it(
    "restarts above the backup if it has accepted a write, and keeps its endpoint, client and watch",
    slow,
    async () => {
      const { site, revision } = await oldImage();
      const mount = site.unmountBackup();
      const lines: string[] = [];
      await using etcd = await site.start({ onLog: (line) => lines.push(line) });
      await etcd.client.kv.put("offline", "");
      const events = (await etcd.client.watch("next"))[Symbol.asyncIterator]();
      const event = events.next();

      mount();
      await eventually("the revision is raised", () =>
        lines.some((line) => line.includes("raised the revision")),
      );
      const next = await etcd.client.kv.put("next", "");
      assert.ok(next > revision + 1);
      assert.equal((await event).done, false);
      assert.deepEqual(await keysOf(etcd), ["early", "next", "offline"]);
      await events.return?.(undefined);
    },
  );

  it("serves the requests of `etcd.fetch` that arrive during a restart", slow, async () => {
    const { site } = await oldImage();
    const mount = site.unmountBackup();
    await using etcd = await site.start({ listenClientUrls: [] });
    const revision = await etcd.client.kv.put("offline", "");
    const post = (path: string, body: string) =>
      etcd.fetch(new Request(`http://app.example/v3/${path}`, { method: "POST", body }));
    const watch = await post("watch", '{"create_request":{"key":"YQ=="}}');

    mount();
    assert.match(await watch.text(), /server stopped/);
    const response = await post("kv/put", '{"key":"YQ=="}');
    const { header } = (await response.json()) as { header: { revision: string } };
    assert.ok(Number(header.revision) > revision + 1);
  });

  it("is compared at its next start after it has run without --backup-to", slow, async () => {
    const { site } = await oldImage();
    {
      await using etcd = await site.start({ backupTo: "", recovery: "default" });
      for (const key of ["a", "b", "c", "d", "e"]) await etcd.client.kv.put(key, "");
    }
    assert.match(await refusalOf(site), /accepted writes of its own/);
  });
});

describe("the commands of an operator", () => {
  it("change nothing on a member that runs, or that does not wait", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(["key"]);
    const restore = ["restore", "--from", site.backupTo, "--data-dir", site.dataDir];
    await assert.rejects(utl("keep-data", "--data-dir", site.dataDir), /is not waiting for an operator/);
    await assert.rejects(utl(...restore), /not empty/);

    await using etcd = await site.start();
    await assert.rejects(utl(...restore, "--replace"), /in use/);
    assert.deepEqual(await keysOf(etcd), ["key"]);
    assert.deepEqual(site.quarantined, []);
  });
});
