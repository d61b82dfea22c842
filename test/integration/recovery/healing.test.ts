/** A single member with `recovery: automatic` repairs unusable data, or replaces it with its own history. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { jumpRevisions } from "../../../src/lib/ids.ts";
import { surveyWalIn, tryRebase, tryRepair, withSiteIn } from "../../../src/recovery/rebuild/perform.ts";
import { lockDir } from "../../../src/runtime/files/dir-lock.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";
import { failOpen } from "../../../src/runtime/testing/failing-open.ts";
import { keysOf, MemberWithBackup } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-healing-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 120_000 };

/** Resolves with undefined if the database was replaced. */
async function repair({ dataDir }: MemberWithBackup, mayLoseLastWrites = true, walDir?: string) {
  const dirs = { dataDir, walDir };
  const result = await tryRepair(
    { action: "repair", lossMax: mayLoseLastWrites ? "last writes" : "nothing", isListedAlone: true },
    { withSite: withSiteIn(dirs), surveyWal: () => surveyWalIn(dirs), clock: systemClock },
  );
  return "kind" in result ? result : undefined;
}

describe("a repair that a failed call has ended", {
  skip: process.platform === "win32" && "needs symlinks",
}, () => {
  for (const path of ["member/lock", "member/wal/00000000000000ff-00000000000000ff.wal"]) {
    it(`is blocked, and does not call for a restore: ${path}`, slow, async () => {
      const site = new MemberWithBackup(root);
      await site.write(["a"]);
      site.zeroDatabaseHeader();

      const link = join(site.dataDir, path);
      rmSync(link, { force: true });
      symlinkSync(link, link);
      const failure = await repair(site);
      assert.equal(failure?.kind, "blocked", failure?.reason);
    });
  }
});

describe("a repair that cannot open a WAL segment", {
  skip: process.platform !== "linux" && "injects Linux's errors",
}, () => {
  const kinds = {
    EBADMSG: "no result",
    EUCLEAN: "no result",
    EMFILE: "blocked",
    EACCES: "blocked",
  } as const;

  it("requires a restore to reach the intact database", slow, async () => {
    const site = new MemberWithBackup(root);
    const revision = await site.write(["a"]);
    const dirs = { dataDir: site.dataDir, walDir: undefined };
    const rebuilder = { withSite: withSiteIn(dirs), surveyWal: () => surveyWalIn(dirs), clock: systemClock };

    using _ = failOpen(".wal", "EUCLEAN");
    const step = { action: "rebase", isSingle: true, indexMin: 0, revisionMin: 0 } as const;
    const failure = await tryRebase(step, rebuilder, (_wal, use) => use([]));
    assert.deepEqual("kind" in failure && [failure.kind, failure.loadableRevision], ["unfit", revision]);
  });

  it("calls for a restore only if the file system is corrupt", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(["a"]);
    site.zeroDatabaseHeader();

    for (const name of Object.keys(kinds) as (keyof typeof kinds)[]) {
      using _ = failOpen(".wal", name);
      const failure = await repair(site);
      assert.equal(failure?.kind, kinds[name], failure?.reason);
    }
  });
});

describe("an embedded member with unusable data", () => {
  it("rebuilds its database from the WAL, without a restore", slow, async () => {
    const site = new MemberWithBackup(root);
    const revision = await site.write(["a", "b"]);
    site.zeroDatabaseHeader();

    await using etcd = await site.start();
    assert.deepEqual(await keysOf(etcd), ["a", "b"]);
    assert.equal(await etcd.client.kv.put("c", ""), revision + jumpRevisions + 1);
  });

  it("restores its own history if nothing local is left", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(["a", "b"]);
    site.zeroDatabaseHeader();
    site.removeWalSegments();

    await using etcd = await site.start();
    assert.deepEqual(await keysOf(etcd), ["a", "b"]);
    assert.equal(site.quarantined.length, 1);
  });

  it("does not restore the history of a drill", slow, async () => {
    const site = new MemberWithBackup(root);
    const early = await site.write(["a"]);
    await site.write(["b"]);
    await site.drill(early);
    site.zeroDatabaseHeader();
    site.removeWalSegments();

    const lines: string[] = [];
    await assert.rejects(site.start({ onLog: (line) => lines.push(line) }), /store\.db/);
    assert.match(lines.join(""), /is not known to be this member's/);
    assert.deepEqual(site.quarantined, []);
  });
});

describe("the automatic repair", () => {
  it("leaves the data unchanged if it would lose a key", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(["bad", "good"]);
    site.corruptValue("bad");
    site.removeWalSegments();
    const before = readFileSync(site.database);

    assert.equal((await repair(site))?.kind, "loses keys");
    assert.deepEqual(readFileSync(site.database), before);
  });

  it("loses the last writes only if it may, and reports the revision that it would keep", slow, async () => {
    const site = new MemberWithBackup(root);
    const revision = await site.write(["a"]);
    site.removeWalSegments();

    const failure = await repair(site, false);
    assert.ok(failure?.kind === "loses last writes");
    assert.equal(failure.result.revisionMin, revision);
    assert.equal(await repair(site, true), undefined);
  });

  it("is blocked while the disk of the WAL may not be mounted", slow, async () => {
    const site = new MemberWithBackup(root);
    const walDir = join(site.dir, "wal");
    await site.write(["a"], { walDir });
    renameSync(walDir, join(site.dir, "unmounted wal"));
    mkdirSync(walDir);

    assert.match((await repair(site, true, walDir))!.reason, /may not be mounted/);
    assert.equal((await repair(site, true, walDir))?.kind, "blocked");
  });

  it("is blocked by a lock, and by a peer", slow, async () => {
    const site = new MemberWithBackup(root);
    {
      await using etcd = await site.start({ listenPeerUrls: "http://127.0.0.1:0" });
      const body = JSON.stringify({ peerURLs: ["http://127.0.0.1:1"], isLearner: true });
      const response = await fetch(`${etcd.endpoint}/v3/cluster/member/add`, { method: "POST", body });
      assert.ok(response.ok, await response.text());
    }

    const lock = await lockDir(join(site.dataDir, "member"));
    const locked = await repair(site).finally(() => lock.release());
    assert.equal(locked?.kind, "blocked");
    assert.match(locked.reason, /in use/);

    assert.equal((await repair(site))?.kind, "has peers");
  });
});
