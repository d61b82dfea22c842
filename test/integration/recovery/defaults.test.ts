/** With the default settings, a single member makes every repair that loses nothing, and no other. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { names } from "../../../src/datadir/layout.ts";
import type { Etcd, EtcdOptions } from "../../../src/embed/index.ts";
import { jumpRevisions } from "../../../src/lib/ids.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { nodeDisk } from "../../../src/runtime/disk/disk.ts";
import { frameHeaderBytes } from "../../../src/storage/wal/format.ts";
import { frameStarts } from "../../../src/storage/wal/testing/small-log.ts";
import {
  corruptText,
  overwriteBytes,
  revertLeaf,
  segmentsOf,
  simulateReboot,
  truncateWalAt,
} from "../../framework/corrupt-files.ts";
import { corruptRow, quarantinesOf } from "../../framework/corrupt-rows.ts";
import { ReadErrorBurst, SkippingClock, StagedCopies } from "./injected-host.ts";
import { attemptMessage, keysOf, MemberWithBackup, stayMessage, utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-defaults-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 120_000 };

const withBackup = { recovery: "default" } as const;
const defaults = { recovery: "default", backupTo: "" } as const;

/** Starts the member, and resolves with the revision of the key that it writes. */
async function put(site: MemberWithBackup, key: string, options: EtcdOptions = defaults): Promise<number> {
  await using etcd = await site.start(options);
  return await etcd.client.kv.put(key, `value of ${key}`);
}

async function keysAfterStart(site: MemberWithBackup, options: EtcdOptions = defaults): Promise<string[]> {
  await using etcd = await site.start(options);
  return await keysOf(etcd);
}

const isListedAsRepaired = async (etcd: Etcd): Promise<boolean> =>
  /^etclite_problems\{kind="repaired".* 1$/m.test(await (await fetch(`${etcd.endpoint}/metrics`)).text());

describe("a torn database", () => {
  it("heals three times in a row, because its bumps keep the WAL", slow, async () => {
    const site = new MemberWithBackup(root);
    const revisions = [await put(site, "a")];
    const segments = segmentsOf(site.dataDir);

    for (const key of ["b", "c", "d"]) {
      site.zeroDatabaseHeader();
      revisions.push(await put(site, key));
      assert.equal(revisions.at(-1), revisions.at(-2)! + jumpRevisions + 1);
    }
    assert.deepEqual(segmentsOf(site.dataDir), segments);

    await using etcd = await site.start(defaults);
    const entries = await etcd.client.kv.list("");
    assert.deepEqual(
      entries.map(({ modRevision }) => modRevision),
      revisions,
    );
  });

  it("continues its backup across the bump in its WAL", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(["a"], withBackup);
    site.zeroDatabaseHeader();

    assert.ok((await site.write(["b"], withBackup)) > jumpRevisions);
    rmSync(site.dataDir, { recursive: true });
    assert.deepEqual(await keysAfterStart(site, { recovery: "automatic" }), ["a", "b"]);
  });

  it("repeats no revision if the WAL has lost its end too", slow, async () => {
    const site = new MemberWithBackup(root);
    await put(site, "a");
    const revision = await put(site, "b");
    truncateWalAt(site.dataDir, "value of b");
    site.zeroDatabaseHeader();

    assert.ok((await put(site, "c")) > revision);
  });

  it("rises above a bump that follows a corrupt frame, after an operator's repair", slow, async () => {
    const site = new MemberWithBackup(root);
    await put(site, "a");
    site.zeroDatabaseHeader();
    const revision = await put(site, "b");
    corruptText(segmentsOf(site.dataDir), "value of a");
    site.zeroDatabaseHeader();

    await utl("repair", "--data-dir", site.dataDir);
    assert.ok((await put(site, "c")) > revision);
  });

  it("keeps the writes before a bump if the first frame after it is corrupt", slow, async () => {
    const site = new MemberWithBackup(root);
    await put(site, "a");
    site.zeroDatabaseHeader();
    await put(site, "b");

    const segment = segmentsOf(site.dataDir).at(-1)!;
    const content = readFileSync(segment);
    const publication = content.lastIndexOf("http://", content.indexOf("value of b"));
    const [ofNewTerm] = frameStarts(content)
      .filter((start) => start < publication)
      .slice(-2);
    content[ofNewTerm! + frameHeaderBytes]! ^= 1;
    writeFileSync(segment, content);
    site.zeroDatabaseHeader();

    await utl("repair", "--data-dir", site.dataDir);
    assert.deepEqual(await keysAfterStart(site), ["a"]);
  });

  it("repairs a corrupt value from a WAL with a bump, and does not bump again", slow, async () => {
    const site = new MemberWithBackup(root);
    await put(site, "a");
    site.zeroDatabaseHeader();
    const revision = await put(site, "b");
    site.corruptValue("a");

    assert.match(await utl("repair", "--data-dir", site.dataDir), /no data was lost/);
    assert.equal(await put(site, "c"), revision + 1);
    assert.deepEqual(await keysAfterStart(site), ["a", "b", "c"]);
  });

  it(
    "is listed as repaired until the old files, which only the latest repair has, are deleted",
    slow,
    async () => {
      const site = new MemberWithBackup(root);
      for (const key of ["a", "b"]) {
        await put(site, key);
        site.zeroDatabaseHeader();
      }
      await put(site, "c");
      const [quarantine, ...others] = quarantinesOf(site);
      assert.deepEqual(others, []);

      using clock = new SkippingClock();
      await using etcd = await site.start(defaults);
      await eventually("the problem is listed", () => isListedAsRepaired(etcd));

      rmSync(quarantine!, { recursive: true });
      await eventually("the problem ends", async () => {
        clock.skip(2_000);
        return !(await isListedAsRepaired(etcd));
      });
    },
  );

  it("stays as it is with `manual` and `off`", slow, async () => {
    const site = new MemberWithBackup(root);
    await put(site, "a");
    site.zeroDatabaseHeader();

    for (const recovery of ["manual", "off"] as const)
      await assert.rejects(site.start({ ...defaults, recovery }), /store\.db/);
    assert.deepEqual(quarantinesOf(site), []);
  });

  it("stays as it is if a repair would lose writes, which only `automatic` permits", slow, async () => {
    const site = new MemberWithBackup(root);
    for (const key of ["a", "b", "c"]) await put(site, key, { ...defaults, unsafeNoFsync: false });
    corruptText(segmentsOf(site.dataDir), "value of b");
    site.zeroDatabaseHeader();

    await assert.rejects(site.start(defaults), /store\.db/);
    assert.deepEqual(quarantinesOf(site), []);
    assert.deepEqual(await keysAfterStart(site, { ...defaults, recovery: "automatic" }), ["a"]);
  });
});

it("a stale page is replaced at the first start after a reboot", slow, async () => {
  const site = new MemberWithBackup(root);
  await put(site, "first key");
  const earlier = readFileSync(site.database);
  await put(site, "second key");
  await revertLeaf(site.database, earlier, "cur", "first key");

  assert.deepEqual(await keysAfterStart(site), ["first key", "second key"]);
});

/** Collects a member's log. */
class Log {
  readonly #lines: string[] = [];
  readonly onLog = (line: string) => void this.#lines.push(line);

  count(text: string): number {
    return this.#lines.filter((line) => line.includes(text)).length;
  }

  /** Advances `clock` until `count` lines have `text`. */
  async until(clock: SkippingClock, text: string, count = 1): Promise<void> {
    await eventually(`the log has "${text}"`, () => {
      const isLogged = this.count(text) >= count;
      if (!isLogged) clock.skip(2_000);
      return isLogged;
    });
  }
}

/** Uses the gateway, because `etcd.client` would retry a request that fails. */
async function call(etcd: Etcd, path: string, body: object): Promise<string> {
  const request = new Request(`http://localhost/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
  return (await etcd.fetch(request)).text();
}

const read = (etcd: Etcd, key: string) => call(etcd, "kv/range", { key: btoa(key) });

describe("a serving member with a corrupt value that is older than its WAL", () => {
  async function withCorruptValue(): Promise<MemberWithBackup> {
    const site = await MemberWithBackup.restored(root);
    site.corruptValue("a");
    return site;
  }

  it("does not stop without a backup", slow, async () => {
    const site = await withCorruptValue();
    const log = new Log();
    using clock = new SkippingClock();
    await using etcd = await site.start({ ...defaults, onLog: log.onLog });

    assert.match(await read(etcd, "a"), /corrupt data/);
    await log.until(clock, stayMessage);
    assert.equal(log.count("neither its WAL nor a backup has the corrupt value"), 1);
    assert.equal(log.count(attemptMessage), 0);
  });

  it("stops only when its backup responds, and does not bump", slow, async () => {
    const site = await withCorruptValue();
    const remount = site.unmountBackup();
    const log = new Log();
    using clock = new SkippingClock();
    await using etcd = await site.start({ ...withBackup, onLog: log.onLog });
    const revision = await etcd.client.kv.put("c", "");

    assert.match(await read(etcd, "a"), /corrupt data/);
    await log.until(clock, "the repair may need the backup");
    assert.equal(log.count(attemptMessage), 0);

    remount();
    await log.until(clock, attemptMessage);
    assert.match(await read(etcd, "a"), /"count":"1"/);
    assert.equal(await etcd.client.kv.put("d", ""), revision + 1);
  });

  it("does not stop if its check has found that value", slow, async () => {
    const site = await withCorruptValue();
    await simulateReboot(site.database);
    const log = new Log();
    using clock = new SkippingClock();
    await using _etcd = await site.start({ ...defaults, onLog: log.onLog });

    await log.until(clock, stayMessage);
    assert.equal(log.count(attemptMessage), 0);
  });

  it("does not stop if its check has found that value among other problems", slow, async () => {
    const site = await withCorruptValue();
    site.corruptValue("b");
    await simulateReboot(site.database);
    const log = new Log();
    using clock = new SkippingClock();
    await using _etcd = await site.start({ ...defaults, onLog: log.onLog });

    await log.until(clock, "neither its WAL nor a backup has the corrupt value");
    assert.equal(log.count(attemptMessage), 0);
  });

  for (const options of [defaults, withBackup]) {
    const outcome = options === defaults ? "keeps its history" : "takes the history from its backup";
    it(`${outcome} if that value is an earlier version`, slow, async () => {
      const site = new MemberWithBackup(root);
      const revision = await site.write(["a", "b", "c"]);
      rmSync(site.dataDir, { recursive: true });
      {
        await using etcd = await site.start();
        for (const key of ["a", "b"]) await etcd.client.kv.put(key, "later");
      }
      for (const key of ["a", "b"]) site.corruptValue(key);
      await simulateReboot(site.database);

      const log = new Log();
      using clock = new SkippingClock();
      await using etcd = await site.start({ ...options, onLog: log.onLog });
      await log.until(clock, options === defaults ? "the repair has failed" : "repaired the database");

      const { header } = JSON.parse(await read(etcd, "c"));
      const earlier = { key: btoa("c"), revision: Number(header.revision) - 2 };
      assert.ok(earlier.revision >= revision);
      assert.match(await call(etcd, "kv/range", earlier), /"count":"1"/);
    });
  }

  /** The check cannot tell whether a repair would find the value of a row whose key is corrupt too. */
  async function withLostRow(): Promise<MemberWithBackup> {
    const site = await MemberWithBackup.restored(root);
    const content = readFileSync(site.database);
    const keyOffset = content.indexOf("value of a") + "value of a".length;
    overwriteBytes(site.database, keyOffset - 1, new Uint8Array(2));
    await simulateReboot(site.database);
    return site;
  }

  for (const recovery of ["default", "automatic"] as const) {
    const copies = recovery === "default" ? 1 : 2;
    it(`builds a copy that fails ${copies === 1 ? "once" : "twice before a loss"}`, slow, async () => {
      const site = await withLostRow();
      const log = new Log();
      using clock = new SkippingClock();
      using staged = new StagedCopies();
      await using _etcd = await site.start({ ...defaults, recovery, onLog: log.onLog });

      await log.until(clock, "the repair has failed");
      assert.equal(staged.count, copies);
    });
  }

  it("builds it twice if a read of the WAL has failed", slow, async () => {
    const site = await withLostRow();
    const log = new Log();
    using clock = new SkippingClock();
    using staged = new StagedCopies();
    const staging = join(site.database, "..", "..", names.repairing);
    using _burst = new ReadErrorBurst(1, () => existsSync(staging));
    await using _etcd = await site.start({ ...defaults, onLog: log.onLog });

    await log.until(clock, "the repair has failed");
    assert.equal(staged.count, 2);
  });

  it("tries once for a row that may be repairable, and again only after `alarm disarm`", slow, async () => {
    const site = await withLostRow();
    const log = new Log();
    const options = { ...defaults, onLog: log.onLog };
    using clock = new SkippingClock();
    {
      await using etcd = await site.start(options);
      await log.until(clock, "the repair has failed, so this member serves its old data");
      assert.doesNotMatch(await read(etcd, "c"), /corrupt data/);
    }

    await simulateReboot(site.database);
    await using etcd = await site.start(options);
    assert.match(await read(etcd, "a"), /corrupt data/);
    await log.until(clock, "detected corruption in the backend", 2);
    const [alarm] = JSON.parse(await call(etcd, "maintenance/alarm", { action: "GET" })).alarms;
    assert.equal(log.count(attemptMessage), 1);

    await call(etcd, "maintenance/alarm", { ...alarm, action: "DEACTIVATE" });
    await log.until(clock, attemptMessage, 2);
    assert.deepEqual(quarantinesOf(site), []);
  });
});

it("a member whose WAL is known to be short does not copy its database", slow, async () => {
  const site = await MemberWithBackup.restored(root);
  await corruptRow(site.dataDir, "member");
  truncateWalAt(site.dataDir, "value of b");

  // This row fails a copy, so the reason shows which came first.
  const log = new Log();
  await assert.rejects(site.start({ ...defaults, onLog: log.onLog }), /store\.db/);
  assert.ok(log.count("a repair may lose the last writes") > 0);
  assert.deepEqual(quarantinesOf(site), []);
});

describe("a base from the backup", () => {
  async function withKeys() {
    const site = await MemberWithBackup.restored(root);
    await site.write(["first key"]);
    const earlier = readFileSync(site.database);
    return { site, earlier, revision: await site.write(["second key"]) };
  }

  /** No repair from the member's own files can replace a row of the membership. */
  const requireBase = (site: MemberWithBackup) => corruptRow(site.dataDir, "member");

  async function hasBumped(site: MemberWithBackup, revision: number): Promise<boolean> {
    await using etcd = await site.start(withBackup);
    assert.deepEqual(await keysOf(etcd), ["a", "b", "first key", "second key"]);
    return (await etcd.client.kv.put("next", "")) > revision + jumpRevisions / 2;
  }

  it("causes no bump after a clean stop", slow, async () => {
    const { site, revision } = await withKeys();
    await requireBase(site);
    assert.equal(await hasBumped(site, revision), false);
  });

  it("causes a bump after a clean stop if a page is stale", slow, async () => {
    const { site, earlier, revision } = await withKeys();
    await requireBase(site);
    await revertLeaf(site.database, earlier, "cur", "first key");
    assert.equal(await hasBumped(site, revision), true);
  });

  it("may end with the old database, if that has a stale page and the WAL is short", slow, async () => {
    const { site, earlier, revision } = await withKeys();
    await revertLeaf(site.database, earlier, "cur", "first key");
    truncateWalAt(site.dataDir, "value of second key");
    await simulateReboot(site.database);
    assert.equal(await hasBumped(site, revision), true);
  });

  it("is what `utl check` predicts for a stale page", slow, async () => {
    const { site, earlier } = await withKeys();
    await revertLeaf(site.database, earlier, "cur", "first key");
    await assert.rejects(utl("check", "--data-dir", site.dataDir), /^start: heal: .* has a stale page/m);
  });

  it("causes a bump after a kill, although a failed start has closed the database since", slow, async () => {
    const { site, revision } = await withKeys();
    await killWithOpenDatabase(site);
    await failAfterOpeningDatabase(site);
    await requireBase(site);
    assert.equal(await hasBumped(site, revision), true);
  });
});

/** Leaves the files as they are after a transaction of a running member. */
async function killWithOpenDatabase(site: MemberWithBackup): Promise<void> {
  const etcd = await site.start(withBackup);
  await call(etcd, "maintenance/defragment", {});
  const returnToImage = site.saveImage();
  await etcd.close();
  returnToImage();
}

async function failAfterOpeningDatabase(site: MemberWithBackup): Promise<void> {
  const { open } = nodeDisk;
  const failure = new Error("the WAL cannot be opened");
  nodeDisk.open = (path, mode) => (path.endsWith(".wal") ? Promise.reject(failure) : open(path, mode));
  try {
    await assert.rejects(site.start(withBackup), /the WAL cannot be opened/);
  } finally {
    nodeDisk.open = open;
  }
}
