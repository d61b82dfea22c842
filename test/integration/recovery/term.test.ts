/** Under one cluster ID, the Raft term never falls. Patroni rejects a cluster in which it has. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import type { EtcdOptions } from "../../../src/embed/index.ts";
import { MemberWithBackup, utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-term-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 120_000 };

/** Starts the member, which costs an election, and resolves with the header of a write. */
async function headerOf(site: MemberWithBackup, options?: EtcdOptions) {
  await using etcd = await site.start(options);
  const response = await fetch(`${etcd.endpoint}/v3/kv/put`, { method: "POST", body: '{"key":"YQ=="}' });
  const { header } = (await response.json()) as { header: Record<string, string> };
  if (options?.backupTo !== "") await site.uploaded(Number(header["revision"]));
  return { clusterId: header["cluster_id"], term: Number(header["raft_term"]) };
}

interface Earlier {
  readonly site: MemberWithBackup;
  readonly rollBack: () => void;
  readonly snapshot: string;
}

const noBackup = { backupTo: "", recovery: "off" } as const;

function restoreSnapshot({ site, snapshot }: Earlier, ...flags: string[]): Promise<string> {
  rmSync(site.dataDir, { recursive: true });
  return utl("snapshot", "restore", snapshot, `--data-dir=${site.dataDir}`, ...flags);
}

/** Each returns to the earlier data, and resolves with the settings of the next start. */
const recoveries: Record<string, (earlier: Earlier) => Promise<EtcdOptions>> = {
  async "an old image that is kept"({ rollBack }) {
    rollBack();
    return { recovery: "off" };
  },
  async "a forced start of an old image"({ rollBack }) {
    rollBack();
    return { ...noBackup, forceNewCluster: true };
  },
  async "a repair of an old image without its WAL"({ site, rollBack }) {
    rollBack();
    site.removeWalSegments();
    await utl("repair", `--data-dir=${site.dataDir}`);
    return noBackup;
  },
  async "a snapshot restore with a small bump"(earlier) {
    await restoreSnapshot(earlier, "--bump-revision=100", "--mark-compacted");
    return noBackup;
  },
};

async function saveEarlier(): Promise<Earlier> {
  const site = new MemberWithBackup(root);
  const snapshot = join(site.dir, "snapshot.db");
  {
    await using etcd = await site.start();
    await site.uploaded(await etcd.client.kv.put("early", ""));
    assert.equal((await ctl([`--endpoints=${etcd.endpoint}`, "snapshot", "save", snapshot])).status, 0);
  }
  return { site, snapshot, rollBack: site.saveImage() };
}

describe("the term", () => {
  for (const [name, recover] of Object.entries(recoveries)) {
    it(`rises after ${name}`, slow, async () => {
      const earlier = await saveEarlier();
      await headerOf(earlier.site);
      const before = await headerOf(earlier.site);

      const { term } = await headerOf(earlier.site, await recover(earlier));
      assert.ok(term > before.term, `${term} follows ${before.term}`);
    });
  }

  it(
    "starts again after a plain restore, but rises above an earlier jump if the revision does",
    slow,
    async () => {
      const earlier = await saveEarlier();
      await restoreSnapshot(earlier, "--bump-revision=5000000000", "--mark-compacted");
      const before = await headerOf(earlier.site);

      await restoreSnapshot(earlier);
      assert.deepEqual(await headerOf(earlier.site, noBackup), { ...before, term: 2 });

      await restoreSnapshot(earlier);
      const { term } = await headerOf(earlier.site);
      assert.ok(term > before.term, `${term} follows ${before.term}`);
    },
  );
});
