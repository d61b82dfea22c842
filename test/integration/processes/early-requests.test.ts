import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { EtcdCluster } from "../../../src/embed/index.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { PeerNetwork } from "../../framework/cluster/peer-network.ts";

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

  it("that catches up over a slow link has a warning, and no critical problem", { timeout }, async () => {
    const network = new PeerNetwork();
    const flags = ["--snapshot-count=5", "--snapshot-catchup-entries=1"];
    await using cluster = await Cluster.start({ dir: join(dir, "slow"), size: 3, flags, network });
    const [first, late] = [cluster.members[0]!, cluster.members[2]!];
    await late.stop();
    for (let i = 0; i < 20; i++) await first.postPut(`large/${i}`, "x".repeat(500_000));

    network.throttle(late.name, 50_000);
    await cluster.startMember(late);
    const findWait = async () => {
      const { out } = await ctl([`--endpoints=${first.url}`, "status", "--write-out=json"]);
      const { members } = JSON.parse(out) as { members: { problems: { text: string }[] }[] };
      const problems = members.flatMap((member) => member.problems);
      return problems.find(({ text }) => text.includes("catching up with the cluster")) ?? false;
    };
    const wait = await eventually("the member lists its wait", findWait, { retryOnError: true });
    assert.partialDeepStrictEqual(wait, { kind: "catching-up", critical: false });
  });

  it("that has lost its solo leader gets no advice against a forced start", { timeout }, async () => {
    await using pair = await EtcdCluster.start({ members: 2, witness: true });
    const statusOf = async (url: string) => (await ctl([`--endpoints=${url}`, "status"])).out;
    const reports = (url: string, text: RegExp) =>
      eventually(
        `the status has ${text}`,
        async () => assert.match(await statusOf(url), text),
        despiteErrors,
      );
    const [solo, survivor] = pair.endpoints as [string, string];

    await reports(solo, /Any one member may stop/);
    await pair.kill("m2");
    await reports(solo, /leads alone/);
    await pair.kill("m1");
    await pair.restore("m2");

    await reports(survivor, /could not take over .* led alone .*--force-new-cluster/);
    assert.doesNotMatch(await statusOf(survivor), /stop neither/);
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
