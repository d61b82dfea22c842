import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { Config } from "../../config/config.ts";
import { eventually } from "../../lib/testing/eventually.ts";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { parseMembers } from "../../server/known-members.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import { MemberList } from "./member-list.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-members-"));
after(() => rmSync(root, { recursive: true, force: true }));

const configOf = (initialCluster: string, changes: Partial<Config> = {}) =>
  ({
    name: "a",
    clusterSecretFile: join(mkdtempSync(join(root, "host-")), "secret"),
    initialCluster,
    initialClusterState: "auto",
    initialClusterToken: "token",
    initialAdvertisePeerUrls: [{ href: "1" }],
    sharedLog: "",
    ...changes,
  }) as Config;

const open = (config: Config) => MemberList.open(config, recordingLogger());

/** Runs a member that sees the membership `live`, and resolves with the list of its next start. */
async function restart(config: Config, live: string, { hasRemovedMembers = false, hasLeader = true } = {}) {
  const members = parseMembers(live);
  const member = () => members.find(({ name }) => name === config.name);
  const cluster = { members: () => members, member, hasRemovedMembers } as unknown as Cluster;

  const list = await open(config);
  list.follow({ cluster, hasLeader, watchStatus: () => () => {} });
  await list.stop();
  return open(config);
}

describe("the list with which a member starts", () => {
  it("has the members that joined, and lacks those that left", async () => {
    const list = await restart(configOf("a=1,b=2"), "a=1,c=3", { hasRemovedMembers: true });
    assert.equal(list.initialCluster, "a=1,c=3");
  });

  it("keeps the members that have yet to join a restored cluster, unless it was forced", async () => {
    assert.equal((await restart(configOf("a=1,b=2"), "a=1")).initialCluster, "a=1,b=2");
    assert.equal(
      (await restart(configOf("a=1,b=2", { forceNewCluster: true }), "a=1")).initialCluster,
      "a=1",
    );
  });

  it("ignores a membership without a leader, or from before the member joined", async () => {
    assert.equal((await restart(configOf("a=1"), "a=1,b=2", { hasLeader: false })).initialCluster, "a=1");
    assert.equal(
      (await restart(configOf("b=2"), "c=3", { hasRemovedMembers: true })).initialCluster,
      "a=1,b=2",
    );
  });

  it("records a change that arrives while the file is being written", async () => {
    const config = configOf("a=1");
    let members = parseMembers("a=1,b=2");
    let onStatus = () => {};
    const cluster = { members: () => members, member: () => members[0] } as unknown as Cluster;
    const watchStatus = (listener: () => void) => {
      onStatus = listener;
      return () => {};
    };

    const list = await open(config);
    list.follow({ cluster, hasLeader: true, watchStatus });
    members = parseMembers("a=1,b=2,c=3");
    onStatus();
    await eventually(
      "the file has the change",
      async () => (await open(config)).initialCluster === "a=1,b=2,c=3",
    );
    await list.stop();
  });

  it("lists a new member only once it has joined", async () => {
    const config = configOf("b=2");
    assert.equal((await open(config)).isUnlisted, true);
    assert.equal((await restart(config, "a=1,b=2")).isUnlisted, false);
  });

  it("ignores the record of another cluster, and has none without a cluster secret", async () => {
    const config = configOf("a=1");
    await restart(config, "a=1,b=2");
    assert.equal((await open({ ...config, initialClusterToken: "other" })).initialCluster, "a=1");
    assert.equal(
      (await restart(configOf("a=1", { clusterSecretFile: "" }), "a=1,b=2")).initialCluster,
      "a=1",
    );
  });
});
