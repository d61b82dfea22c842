import assert from "node:assert/strict";
import { cpSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { eventually } from "../../../test/framework/report.ts";
import { readCatalog } from "../../backup/catalog.ts";
import { revisionOf } from "../../backup/compare.ts";
import { DirectoryTarget } from "../../backup/directory-target.ts";
import { Etcd } from "./index.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-image-"));
after(() => rmSync(root, { recursive: true, force: true }));

async function post({ endpoint }: Etcd, path: string, body: object): Promise<void> {
  const response = await fetch(`${endpoint}/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
  assert.ok(response.ok, await response.text());
}

/** Runs `useOffline` on an image that has lease 7 and lacks the key "late". Then starts it beside its backup, and reads that key. */
async function readAfter(useOffline: (etcd: Etcd) => Promise<unknown>, hasTarget = true) {
  const dir = mkdtempSync(join(root, "site-"));
  const [dataDir, image, backupTo] = [join(dir, "data"), join(dir, "image"), join(dir, "backup")];
  const backUp = async (etcd: Etcd, key: string) => {
    const revision = await etcd.client.kv.put(key, "kept");
    await eventually("the write is in the backup", async () => {
      const { histories } = await readCatalog(new DirectoryTarget(backupTo));
      return histories.some((history) => revisionOf(history) === revision);
    });
  };
  const backup = { backupTo, backupDelayMs: 10 };
  {
    await using etcd = await Etcd.start({ dataDir, ...backup });
    await post(etcd, "lease/grant", { ID: 7, TTL: 600 });
    await post(etcd, "kv/put", { key: btoa("leased"), lease: 7 });
    await backUp(etcd, "early");
  }
  cpSync(dataDir, image, { recursive: true });
  {
    await using etcd = await Etcd.start({ dataDir, ...backup });
    await backUp(etcd, "late");
  }
  renameSync(backupTo, join(dir, "unmounted"));
  {
    await using etcd = await Etcd.start({ dataDir: image, ...(hasTarget && backup) });
    await useOffline(etcd);
  }
  renameSync(join(dir, "unmounted"), backupTo);
  await using etcd = await Etcd.start({ dataDir: image, ...backup, backupOnEmpty: "restore" });
  return (await etcd.client.kv.get("late"))?.value;
}

describe("an old image that has run without its backup", () => {
  const timeout = 60_000;
  const diverged = /may also have writes that the backup lacks/;
  const endLease = (etcd: Etcd) => post(etcd, "lease/revoke", { ID: 7 });
  const write = (etcd: Etcd) => etcd.client.kv.put("offline", "");

  it("is restored if only a lease has ended", { timeout }, async () => {
    assert.equal(await readAfter(endLease), "kept");
  });

  it("is not replaced if a write preceded the end of the lease", { timeout }, () =>
    assert.rejects(
      readAfter((etcd) => write(etcd).then(() => endLease(etcd))),
      diverged,
    ),
  );

  it("is not replaced after a change to the roles", { timeout }, () =>
    assert.rejects(
      readAfter((etcd) => post(etcd, "auth/role/add", { name: "reader" })),
      diverged,
    ),
  );

  it("is not replaced after a write without --backup-to", { timeout }, () =>
    assert.rejects(readAfter(write, false), diverged),
  );
});
