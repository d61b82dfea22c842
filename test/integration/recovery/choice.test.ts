/**
 * One case for each rule of the choice between copies that corruption-pairs.test.ts does not reach: a WAL
 * that starts at the first entry, other settings, and what a member or `utl repair` reports.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { Etcd, EtcdOptions } from "../../../src/embed/index.ts";
import { jumpRevisions } from "../../../src/lib/ids.ts";
import {
  corruptText,
  fillFile,
  segmentsOf,
  truncateWalAt,
  zeroTable,
} from "../../framework/corrupt-files.ts";
import { SkippingClock } from "./injected-host.ts";
import { keysOf, MemberWithBackup, utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-choice-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 120_000 };

const keys = ["k1", "k2", "k3", "k4"];
const noBackup = { backupTo: "" };

/** A stopped member whose WAL starts at the first entry, and has lost the write of the last key. */
async function withShortWal(): Promise<MemberWithBackup> {
  const site = new MemberWithBackup(root);
  await site.write(keys);
  truncateWalAt(site.dataDir, "value of k4");
  return site;
}

async function keysAfterStart(site: MemberWithBackup, options?: EtcdOptions): Promise<string[]> {
  await using etcd = await site.start(options);
  return await keysOf(etcd);
}

/** Sets environment variables until the result is disposed of. */
function withVariables(variables: Record<string, string>): Disposable {
  const before = { ...process.env };
  Object.assign(process.env, variables);

  const restore = () => {
    for (const name of Object.keys(variables)) {
      if (name in before) process.env[name] = before[name];
      else delete process.env[name];
    }
  };
  return { [Symbol.dispose]: restore };
}

/** Makes S3 accept connections and never respond, until the result is disposed of. */
async function silentS3(onConnection: () => void): Promise<Disposable> {
  const sockets: Socket[] = [];
  const silent = createServer((socket) => {
    sockets.push(socket);
    onConnection();
  });
  await once(silent.listen(0, "127.0.0.1"), "listening");
  const { port } = silent.address() as AddressInfo;

  const variables = withVariables({
    AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`,
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "secret",
  });
  const close = () => {
    variables[Symbol.dispose]();
    for (const socket of sockets) socket.destroy();
    silent.close();
  };
  return { [Symbol.dispose]: close };
}

function configFileOf({ dir, dataDir, backupTo }: MemberWithBackup, settings: object = {}): string {
  const file = join(dir, "etclite.yml");
  writeFileSync(file, JSON.stringify({ "data-dir": dataDir, "backup-to": backupTo, ...settings }));
  return file;
}

/** Runs `change` while the backup gets no upload. */
async function changeOffline(site: MemberWithBackup, change: (etcd: Etcd) => Promise<unknown>) {
  await using etcd = await site.start(noBackup);
  await change(etcd);
}

async function enableAuth(etcd: Etcd): Promise<void> {
  const calls = {
    "user/add": { name: "root", password: "secret" },
    "role/add": { name: "root" },
    "user/grant": { user: "root", role: "root" },
    enable: {},
  };
  for (const [path, body] of Object.entries(calls)) {
    const response = await fetch(`${etcd.endpoint}/v3/auth/${path}`, {
      method: "POST",
      body: JSON.stringify(body),
    });
    assert.ok(response.ok, await response.text());
  }
}

describe("a short WAL that starts at the first entry", () => {
  for (const table of ["meta", "log"]) {
    it(
      `replaces a database without the table \`${table}\`, and the member reports the loss`,
      slow,
      async () => {
        const site = await withShortWal();
        await zeroTable(site.database, table);

        await using etcd = await site.start(noBackup);
        assert.deepEqual(await keysOf(etcd), ["k1", "k2", "k3"]);

        const metrics = await (await fetch(`${etcd.endpoint}/metrics`)).text();
        assert.match(metrics, /^etclite_problems\{.*kind="data-loss"/m);
      },
    );

    it(`replaces a database without the table \`${table}\` in \`utl repair --data-dir\``, slow, async () => {
      const site = await withShortWal();
      await zeroTable(site.database, table);

      assert.match(await utl("repair", "--data-dir", site.dataDir), /lost revisions: 5 to 5/);
      assert.deepEqual(await keysAfterStart(site, noBackup), ["k1", "k2", "k3"]);
    });
  }

  it("is not used while the backup, which may have more, is unreachable", slow, async () => {
    const site = await withShortWal();
    await zeroTable(site.database, "meta");

    const remount = site.unmountBackup();
    await assert.rejects(utl("repair", "--config-file", configFileOf(site)), /repair without the backup/);
    remount();

    assert.deepEqual(await keysAfterStart(site), keys);
  });
});

describe("a database that is about to replace a short WAL", () => {
  it("serves its intact rows if no copy is better", slow, async () => {
    const site = await withShortWal();
    site.corruptValue("k2");
    corruptText(segmentsOf(site.dataDir), "value of k2");

    await using etcd = await site.start(noBackup);
    for (const key of ["k1", "k3", "k4"])
      assert.equal((await etcd.client.kv.get(key))?.value, `value of ${key}`);
  });

  it("is named by `utl check`, with what the start does about it", slow, async () => {
    const site = await withShortWal();
    site.corruptValue("k2");

    const checkWith = (recovery: string) => utl("check", "--config-file", configFileOf(site, { recovery }));
    await assert.rejects(checkWith("automatic"), /^start: heal: both the database and the WAL/m);
    await assert.rejects(checkWith("manual"), /^start: serve: .*`etclite utl repair` first/m);
  });

  it("serves them although the backup does not respond", slow, async () => {
    const site = await withShortWal();
    site.corruptValue("k2");

    using clock = new SkippingClock();
    const lines: string[] = [];
    const start = async () => {
      using _ = await silentS3(() => clock.skip(15_000));
      return await site.start({ backupTo: "s3://bucket/site", onLog: (line) => lines.push(line) });
    };
    const etcd = await start();
    await etcd.close();

    assert.ok(lines.some((line) => line.includes("the backup: no response within 15 s")));
  });

  it("is given up at a signal although the backup does not respond", slow, async () => {
    const [loadable, lost] = [await withShortWal(), await MemberWithBackup.restored(root)];
    loadable.corruptValue("k2");
    lost.zeroDatabaseHeader();

    for (const site of [loadable, lost]) {
      const stopping = new AbortController();
      let abortedMs = 0;
      using _ = await silentS3(() => {
        abortedMs ||= performance.now();
        stopping.abort(new Error("closed"));
      });

      await assert.rejects(site.start({ backupTo: "s3://bucket/site", signal: stopping.signal }), /closed/);
      assert.ok(performance.now() - abortedMs < 14_000, "the start has waited for a request's timeout");
    }
  });

  it("leaves the WAL unchanged if it cannot be loaded, whatever the settings", slow, async () => {
    const site = new MemberWithBackup(root);
    await changeOffline(site, enableAuth);

    // Only a user's row, and in base64 the request that adds it, hold the start of a bcrypt hash.
    const hashStart = "$2a$";
    corruptText(site.database, hashStart);
    truncateWalAt(site.dataDir, btoa(hashStart).slice(0, 4));
    const contentOfWal = () => segmentsOf(site.dataDir).map((segment) => readFileSync(segment));
    const before = contentOfWal();

    await assert.rejects(site.start({ ...noBackup, recovery: "manual" }), /store\.db/);
    assert.deepEqual(contentOfWal(), before);
  });
});

describe("a copy that ends before the old database", () => {
  it("does not bring back keys whose deletion is compacted", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(keys);
    await changeOffline(site, async ({ client, endpoint }) => {
      for (const key of ["k3", "k4"]) await client.kv.delete(key);
      const revision = await client.kv.put("k5", "value of k5");

      const body = JSON.stringify({ revision, physical: true });
      assert.ok((await fetch(`${endpoint}/v3/kv/compaction`, { method: "POST", body })).ok);
    });
    site.removeWalSegments();
    for (const key of ["k1", "k2"]) site.corruptValue(key);

    await utl("repair", "--config-file", configFileOf(site));
    assert.deepEqual(await keysAfterStart(site, noBackup), ["k5"]);
  });

  it("does not undo a change of users for a corrupt key", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(keys);
    await changeOffline(site, enableAuth);
    site.removeWalSegments();
    site.corruptValue("k2");

    await using etcd = await site.start();
    await assert.rejects(keysOf(etcd), /user name is empty/);
  });

  it("turns authentication off only for an operator", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(keys);
    await changeOffline(site, enableAuth);
    truncateWalAt(site.dataDir, "value of k4");
    corruptText(site.database, "clientURLs");

    await assert.rejects(site.start(), /store\.db/);
    assert.match(
      await utl("repair", "--config-file", configFileOf(site)),
      /before authentication was enabled/,
    );
    assert.deepEqual(await keysAfterStart(site), keys);
  });

  it("does not turn authentication off with a restore either", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(keys);
    await changeOffline(site, enableAuth);
    site.removeWalSegments();
    corruptText(site.database, "clientURLs");

    await assert.rejects(site.start(), /store\.db/);
    assert.deepEqual(site.quarantined, []);
  });

  it("restores a backup that has authentication enabled", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(keys);
    await changeOffline(site, enableAuth);
    await (await site.start()).close();
    site.removeWalSegments();
    corruptText(site.database, "clientURLs");

    await using etcd = await site.start();
    await assert.rejects(keysOf(etcd), /user name is empty/);
    assert.equal(site.quarantined.length, 1);
  });

  it("rises above a revision that the old database has reached by a bump", slow, async () => {
    const site = await withShortWal();
    site.corruptValue("k2");
    corruptText(segmentsOf(site.dataDir), "value of k2");

    const revisionAfterStart = async (options?: EtcdOptions) => {
      await using etcd = await site.start(options);
      return Number((await etcd.client.kv.txn({})).header!.revision);
    };
    const bumped = await revisionAfterStart({ ...noBackup, recovery: "manual" });

    assert.match(await utl("repair", "--config-file", configFileOf(site)), /from the backup/);
    assert.ok((await revisionAfterStart()) > bumped + jumpRevisions / 2);
  });
});

describe("`utl repair --config-file` beside an empty target", () => {
  /** Its repair loses writes, unless the backup has them. */
  async function corruptMember(): Promise<MemberWithBackup> {
    const site = new MemberWithBackup(root);
    await site.write(keys);
    site.zeroDatabaseHeader();
    corruptText(segmentsOf(site.dataDir), "value of k3");

    for (const name of readdirSync(site.backupTo)) rmSync(join(site.backupTo, name), { recursive: true });
    return site;
  }

  it("continues if the member has never uploaded", slow, async () => {
    const site = await corruptMember();
    rmSync(join(site.dataDir, "member/snap/etclite/backup-position"));

    await utl("repair", "--config-file", configFileOf(site));
    assert.deepEqual(await keysAfterStart(site, noBackup), ["k1", "k2"]);
  });

  it("fails otherwise, because the target may not be mounted", slow, async () => {
    const site = await corruptMember();
    await assert.rejects(utl("repair", "--config-file", configFileOf(site)), /the target is empty/);
  });
});

describe("`utl repair --config-file` without a WAL", () => {
  it("deletes no key that the backup has", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(keys);
    site.removeWalSegments();
    site.corruptValue("k2");

    assert.match(await utl("repair", "--config-file", configFileOf(site)), /from the backup/);
    assert.deepEqual(await keysAfterStart(site), keys);
  });

  it("keeps the writes of an old image, although the original has uploaded others since", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(keys);
    const rollBack = site.saveImage();
    await site.write(["other 1", "other 2"]);

    rollBack();
    await using etcd = await site.start(noBackup);
    await etcd.client.kv.put("own", "value of own");
    await etcd.close();

    site.removeWalSegments();
    site.corruptValue("k2");
    await utl("repair", "--config-file", configFileOf(site));
    assert.deepEqual(await keysAfterStart(site, noBackup), ["k1", "k3", "k4", "own"]);
  });

  it("deletes a corrupt key if the backup lacks more", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(keys);
    await using etcd = await site.start(noBackup);
    await etcd.client.kv.put("k5", "value of k5");
    await etcd.close();

    site.removeWalSegments();
    site.corruptValue("k2");
    assert.match(await utl("repair", "--config-file", configFileOf(site)), /lost key: "k2"/);
  });
});

describe("`utl repair --config-file` with an unreadable snapshot in the backup", () => {
  it("deletes no key, although that backup is of no use without the WAL", slow, async () => {
    const site = new MemberWithBackup(root);
    await site.write(keys);
    rmSync(site.dataDir, { recursive: true });
    await site.write(["k5"]);
    await using etcd = await site.start(noBackup);
    await etcd.client.kv.put("k6", "value of k6");
    await etcd.close();

    site.corruptValue("k2");
    const names = readdirSync(site.backupTo, { recursive: true, encoding: "utf8" });
    for (const name of names.filter((one) => one.includes("snapshot")))
      fillFile(join(site.backupTo, name), 0);
    await assert.rejects(utl("repair", "--config-file", configFileOf(site)), /Try again/);
  });
});
