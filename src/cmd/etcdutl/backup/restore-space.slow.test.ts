import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { restoreStore } from "../../../backup/restore/restore-backup.ts";
import { encode } from "../../../codec/messages.ts";
import { silentLogger } from "../../../lib/testing/silent-logger.ts";
import { requestKinds } from "../../../state/requests/all-kinds.ts";
import { BackedUpServer } from "./testing/backed-up-server.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-restore-space-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** A backup with two snapshots. The second has 1 MB of history, which the last entry compacts. */
async function setUp() {
  const server = await BackedUpServer.start();
  await server.snapshot();
  const put = encode("PutRequest", { key: Uint8Array.of(1), value: new Uint8Array(50_000) });
  for (let i = 0; i < 20; i++) await server.propose(requestKinds.put, put);
  await server.snapshot();
  await server.propose(requestKinds.compaction, encode("CompactionRequest", { revision: 21n }));
  server.second();
  await server.endFile();
  const { target } = server;
  const parent = mkdtempSync(join(root, "data-"));
  const dir = join(parent, "store");
  const restore = () =>
    restoreStore({ target, goal: {}, timeline: undefined, bumpRevision: 0 }, dir, silentLogger);
  const latest = [...target.files.keys()].findLast((name) => name.includes("snapshot-"))!;
  return { target, parent, dir, restore, latest };
}

describe("the disk space of a restore", () => {
  it("holds neither the snapshot file nor compacted history", { timeout: 60_000 }, async () => {
    const { target, parent, dir, restore, latest } = await setUp();
    let afterDownload: string[] = [];
    target.read = async function* (name) {
      yield target.files.get(name)!;
      if (name === latest) afterDownload = readdirSync(parent);
    };
    await restore();
    assert.deepEqual(afterDownload, ["store"]);
    const bytes = readdirSync(dir).reduce((sum, name) => sum + statSync(join(dir, name)).size, 0);
    assert.ok(bytes < 300_000, `${bytes} bytes`);
  });

  it("is reused for an earlier snapshot if a streamed one is corrupt", { timeout: 60_000 }, async () => {
    const { target, restore, latest } = await setUp();
    target.files.get(latest)!.fill(0xff, 400_000, 500_000);
    const { snapshot, revision } = await restore();
    assert.deepEqual([snapshot.revision, revision], [1, 21]);
  });

  it("is not predicted from the size of the snapshot", { timeout: 60_000 }, async () => {
    const { target, restore, latest } = await setUp();
    const list = target.list.bind(target);
    target.list = async (prefix) =>
      (await list(prefix)).map(({ name }) => ({ name, bytes: prefix === latest ? 2 ** 60 : 0 }));
    assert.equal((await restore()).revision, 21);
  });
});
