import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-first-"));
after(() => rmSync(dir, { recursive: true, force: true }));
const timeout = 120_000;

describe("a member", () => {
  it("is not healthy until the authentication requested by its flags is enabled", { timeout }, async () => {
    const flags = ["--enable-authorization"];
    await using cluster = await Cluster.create({ dir: join(dir, "auth"), size: 1, flags });
    await cluster.startAll();
    await assert.rejects(cluster.members[0]!.postPut("a", "1"), /^Error: etcdserver: user name is empty$/);
  });

  it("that restarts without a quorum serves only an operator's queries", { timeout }, async () => {
    await using cluster = await Cluster.start({ dir: join(dir, "alone"), size: 3, flags: [] });
    const [first, second] = [cluster.members[0]!, cluster.members[1]!];
    await first.postPut("a", "1");
    await Promise.all(cluster.members.map((member) => member.kill()));

    await cluster.startMember(first);
    const wait = /waiting for a quorum, with no connection to n2, n3/;
    await eventually("the log names the peers", () => wait.test(first.log()));
    let isServed = false;
    const read = first.post<{ count?: string }>("kv/range", { key: btoa("a"), serializable: true });
    const served = read.finally(() => (isServed = true));

    const flags = [`--endpoints=${first.url}`, "--command-timeout=60s"];
    assert.match((await ctl([...flags, "status"])).out, wait);
    const { out } = await ctl([...flags, "endpoint", "status", "--write-out=json"]);
    assert.match(out, /"raftIndex":[1-9]\d*,"raftTerm":[1-9]/);
    assert.equal(isServed, false);

    await cluster.startMember(second);
    assert.equal((await served).count, "1");
  });

  it("that is joining serves no reads until it has caught up", { timeout }, async () => {
    await using cluster = await Cluster.start({ dir: join(dir, "join"), size: 1, flags: [] });
    const [first, second] = [cluster.members[0]!, await cluster.addMember()];
    await first.postPut("a", "1");
    await first.post("cluster/member/add", { peerURLs: [second.peerUrl] });
    await cluster.startMember(second, "existing");
    const read = { key: btoa("a"), serializable: true };
    let isReady = false;
    const ready = second.ready().then(() => {
      isReady = true;
    });
    while (!isReady) {
      const found = await second.post<{ count?: string }>("kv/range", read).catch((error: Error) => {
        if (error instanceof TypeError || "code" in error) return undefined;
        throw error;
      });
      if (found) assert.equal(found.count, "1");
      await new Promise((resolve) => setTimeout(resolve, 2));
    }
    await ready;
  });
});
