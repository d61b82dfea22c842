/** Data of builds from before the first release is rejected and left unchanged. The archive is a killed member's data directory. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { extract } from "tar";
import type { EtcdOptions } from "../../src/embed/npm/index.ts";
import { repository } from "../framework/paths.ts";
import { eventually } from "../framework/report.ts";
import { keysOf, Site, utl } from "../integration/recovery/site.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-earlier-format-"));
after(() => rmSync(root, { recursive: true, force: true }));

const limits = { timeout: 120_000 };
const rejection = /format of an earlier etclite build.*snapshot save.*snapshot restore/;

function filesIn(dir: string): Record<string, string> {
  const files = readdirSync(dir, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = files.map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(paths.map((path) => [path, readFileSync(path, "base64")]));
}

describe("a data directory of an earlier build", () => {
  async function assertRejected(use: (site: Site) => Promise<unknown>): Promise<void> {
    const site = new Site(root);
    await site.write(["in the backup"]);
    rmSync(site.dataDir, { recursive: true });
    await extract({ file: join(repository, "test/release/earlier-format.tar.gz"), cwd: site.dir, strip: 1 });
    const before = filesIn(site.dir);

    await assert.rejects(use(site), rejection);
    assert.deepEqual(filesIn(site.dir), before);
  }

  const starts: Record<string, EtcdOptions> = {
    "a member that would heal corruption from its backup": {},
    "a forced start": { forceNewCluster: true },
  };
  for (const [name, options] of Object.entries(starts)) {
    it(`is rejected by ${name}`, limits, () => assertRejected((site) => site.start(options)));
  }

  for (const command of ["check", "repair", "defrag"]) {
    it(`is rejected by utl ${command}`, limits, () =>
      assertRejected(({ dataDir }) => utl(command, "--data-dir", dataDir)),
    );
  }
});

describe("a backup of an earlier build", () => {
  async function siteWithEarlierBackup(): Promise<Site> {
    const site = new Site(root);
    await site.write(["old"]);
    for (const path of Object.keys(filesIn(site.backupTo))) {
      if (!path.endsWith("timeline.json")) continue;
      writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, "utf8")), version: 1 }));
    }
    return site;
  }

  it("is not restored, by an empty member or by an operator", limits, async () => {
    const site = await siteWithEarlierBackup();
    rmSync(site.dataDir, { recursive: true });
    const before = filesIn(site.backupTo);

    await assert.rejects(site.start(), rejection);
    await assert.rejects(utl("restore", "--from", site.backupTo, "--data-dir", site.dataDir), rejection);
    assert.deepEqual(filesIn(site.backupTo), before);
  });

  it("is not continued by a member, which serves and logs the way out", limits, async () => {
    const site = await siteWithEarlierBackup();
    const before = filesIn(site.backupTo);
    const lines: string[] = [];

    await using etcd = await site.start({ onLog: (line) => lines.push(line) });
    await etcd.client.kv.put("new", "1");
    const isFromWriter = (line: string) => line.includes("failed to back up") && rejection.test(line);
    await eventually("the writer has failed", async () => lines.some(isFromWriter));
    assert.deepEqual(await keysOf(etcd), ["new", "old"]);
    assert.deepEqual(filesIn(site.backupTo), before);
  });
});
