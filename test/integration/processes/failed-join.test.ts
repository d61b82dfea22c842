/** Tests a member under a launcher that, like k0s, takes `member/snap/db` as proof that it has joined. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { Cluster, flagsOf } from "../../framework/cluster/cluster.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-failed-join-"));
after(() => rmSync(dir, { recursive: true, force: true }));

it("a member whose first join has failed joins the same cluster after a restart", {
  timeout: 180_000,
}, async () => {
  await using cluster = await Cluster.create({ dir, size: 0 });
  const first = await cluster.addMember("first");
  const second = await cluster.addMember("second");

  const launchSecond = () => {
    const hasJoined = existsSync(join(second.dataDir, "member", "snap", "db"));
    const joinFlags = flagsOf([first, second], ["--initial-cluster-state=existing"]);
    second.start(hasJoined ? flagsOf([second]) : joinFlags);
  };
  const assertSecondHasKey = async () => {
    await second.ready();
    const request = { key: btoa("key"), serializable: true };
    const { kvs } = await second.post<{ kvs?: unknown[] }>("kv/range", request);
    assert.equal(kvs?.length, 1);
  };

  first.start(flagsOf([first]));
  await first.ready();
  await first.postPut("key", "value");
  await first.post("cluster/member/add", { peerURLs: [second.peerUrl], isLearner: true });
  await first.stop();

  launchSecond();
  assert.equal(await second.exited, 1);

  first.start(flagsOf([first]));
  await first.ready();
  launchSecond();
  await assertSecondHasKey();

  // The launcher must not try to join again.
  await second.stop();
  assert.ok(existsSync(join(second.dataDir, "member", "snap", "db")));
  launchSecond();
  await assertSecondHasKey();
});
